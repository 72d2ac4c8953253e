//! Compares the properties of objects with open, closed and partially open content models.

use std::collections::BTreeSet;

use super::{Comparison, STEP, Written};
use crate::json_schema::document::{Kind, join};
use crate::json_schema::rules::{ANYTHING, Check, NOTHING, Rule, Types};

const ADDED_TO_OPEN_MODEL: &str = "only the reader defines the field, and the writer's open content model allows any value \
    in it; a field can be added only if the writer has \"additionalProperties\": false";

fn models<'a>(facts: &[&'a Rule]) -> Vec<&'a Rule> {
    facts.iter().copied().filter(|fact| matches!(fact.check, Check::Properties { .. })).collect()
}

impl<'a> Comparison<'a> {
    pub(super) fn properties(&mut self, rule: &'a Rule, facts: &[&'a Rule], field: &str) {
        let models = models(facts);
        let names: BTreeSet<_> = models.iter().flat_map(|model| model.names()).chain(rule.names()).collect();
        for name in names {
            if !self.budget.spend(STEP) {
                return;
            }
            let field = join(field, name);
            let written: Vec<_> =
                models.iter().flat_map(|model| model.property(name, &mut self.budget)).collect();
            let is_open = models.iter().all(|model| model.named(name).is_none())
                && written.iter().all(|id| self.writer.nodes[*id].is_empty());
            for id in rule.property(name, &mut self.budget) {
                if !is_open {
                    self.part(id, written.clone(), &field);
                } else if !self.attempt(|this| this.part(id, Vec::new(), &field)).is_empty() {
                    self.report(
                        "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                        &field,
                        ADDED_TO_OPEN_MODEL.to_owned(),
                    );
                }
            }
        }
        let field = join(field, "*");
        if !models
            .iter()
            .skip(1)
            .any(|model| self.attempt(|this| this.unnamed(rule, Some(model), &field)).is_empty())
        {
            self.unnamed(rule, models.first().copied(), &field);
        }
    }

    /// Compares the properties that neither schema names. Different patterns are assumed to overlap.
    fn unnamed(&mut self, rule: &'a Rule, model: Option<&'a Rule>, field: &str) {
        let written: Vec<_> = model.into_iter().flat_map(Rule::patterns).collect();
        let rest = model.map_or(ANYTHING, Rule::rest);
        if !self.budget.spend(STEP * written.len() * rule.patterns().count()) {
            return;
        }
        for (pattern, id) in rule.patterns() {
            match written.iter().find(|(known, _)| *known == pattern) {
                Some((_, same)) => self.part(id, vec![*same], field),
                None => written
                    .iter()
                    .map(|(_, id)| *id)
                    .chain([rest])
                    .for_each(|other| self.part(id, vec![other], field)),
            }
        }
        let dropped =
            written.iter().filter(|(known, _)| rule.patterns().all(|(pattern, _)| pattern != *known));
        dropped.map(|(_, id)| *id).chain([rest]).for_each(|other| self.part(rule.rest(), vec![other], field));
    }

    pub(super) fn required(&mut self, names: &[(Box<str>, bool)], facts: &[&'a Rule], field: &str) {
        let lists = facts.iter().filter_map(|fact| match &fact.check {
            Check::Required(names) => Some(names),
            _ => None,
        });
        let guaranteed: BTreeSet<_> = lists.flatten().map(|(name, _)| name).collect();
        for (name, _) in names.iter().filter(|(name, has_default)| !has_default && !guaranteed.contains(name))
        {
            let message = "the reader requires the field and has no default, but the writer may omit it";
            self.report("REQUIRED_ATTRIBUTE_ADDED", &join(field, name), message.to_owned());
        }
    }

    /// Compares a dependency, or the schema of property names, with its counterparts in the writer.
    pub(super) fn dependent(&mut self, rule: &'a Rule, written: &Written, facts: &[&'a Rule], field: &str) {
        let mut schemas: BTreeSet<_> =
            facts.iter().filter(|fact| fact.check == rule.check).map(|fact| fact.rest()).collect();
        let Check::Dependent(name) = &rule.check else {
            return self.schema(
                rule.rest(),
                &Written { schemas, types: Types::of_kind(Kind::String) },
                &join(field, "*"),
            );
        };
        if !models(facts).iter().any(|model| model.property(name, &mut self.budget).any(|id| id == NOTHING)) {
            schemas.extend(&written.schemas);
            self.schema(rule.rest(), &Written { schemas, types: Types::of_kind(Kind::Object) }, field);
        }
    }
}
