//! Decides whether a reader schema accepts every value that a writer schema accepts. What cannot be shown is incompatible.
//!
//! As in Confluent's registry, a required field with a default may be added, and `oneOf` may gain any alternative.

mod objects;

use std::collections::BTreeSet;

use super::document::{Document, Kind};
use super::limits::{Budget, COMPARISON_DEPTH_MAX};
use super::number::Number;
use super::rules::{ANYTHING, Check, Graph, Id, Rule, Types};
use super::validate::validate;
use super::{JsonSchema, excerpt};
use crate::Incompatibility;
use crate::limits::INCOMPATIBILITIES_MAX;

/// The cost of a step that allocates. It also bounds the memory of a comparison.
const STEP: usize = 32;

pub(super) fn compare(reader: &JsonSchema, writer: &JsonSchema) -> Vec<Incompatibility> {
    let (assumed, history, problems) = Default::default();
    let budget = Budget::for_comparison();
    let mut comparison = Comparison {
        reader: &reader.graph,
        writer: &writer.graph,
        budget,
        depth: 0,
        assumed,
        history,
        problems,
    };
    if !comparison.identical(&[reader.root], &[writer.root]) {
        comparison.part(reader.root, vec![writer.root], "");
    }
    if comparison.budget.is_exhausted() {
        return vec![Incompatibility::too_complex()];
    }
    comparison.problems
}

/// The values that have one of these types and conform to all of these subschemas of the writer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Written {
    schemas: BTreeSet<Id>,
    types: Types,
}

struct Comparison<'a> {
    reader: &'a Graph,
    writer: &'a Graph,
    budget: Budget,
    depth: usize,
    /// The pairs that have been or are being compared. Skipping them ends the recursion of recursive schemas.
    assumed: BTreeSet<(Id, Written)>,
    /// The same pairs in order, so that a failed attempt can withdraw its assumptions.
    history: Vec<(Id, Written)>,
    problems: Vec<Incompatibility>,
}

impl<'a> Comparison<'a> {
    fn report(&mut self, rule: &'static str, field: &str, message: String) {
        self.budget.spend(4 * STEP);
        let problem = Incompatibility::new(rule, field, message);
        if self.problems.len() < INCOMPATIBILITIES_MAX && !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Returns the problems of `work` instead of reporting them.
    fn attempt(&mut self, work: impl FnOnce(&mut Self)) -> Vec<Incompatibility> {
        let (earlier, mark) = (std::mem::take(&mut self.problems), self.history.len());
        work(self);
        if !self.problems.is_empty() {
            for pair in self.history.drain(mark..) {
                self.assumed.remove(&pair);
            }
        }
        std::mem::replace(&mut self.problems, earlier)
    }

    /// Whether the subschemas are pairwise the same, apart from annotations.
    fn identical(&mut self, reader: &[Id], writer: &[Id]) -> bool {
        let (mut pending, mut seen) = (vec![(reader, writer)], BTreeSet::new());
        while let Some((reader, writer)) = pending.pop() {
            if reader.len() != writer.len() || !self.budget.spend(1 + reader.len()) {
                return false;
            }
            for (&ours, &theirs) in reader.iter().zip(writer).filter(|pair| seen.insert(*pair)) {
                // An absent keyword differs from `true` in what it leaves unevaluated.
                if self.reader.has_unevaluated && (ours == ANYTHING) != (theirs == ANYTHING) {
                    return false;
                }
                let (ours, theirs) = (&self.reader.nodes[ours], &self.writer.nodes[theirs]);
                if !self.budget.spend(STEP + weight(ours))
                    || !ours.iter().map(|rule| &rule.check).eq(theirs.iter().map(|rule| &rule.check))
                {
                    return false;
                }
                pending
                    .extend(ours.iter().zip(theirs).map(|(ours, theirs)| (&*ours.schemas, &*theirs.schemas)));
            }
        }
        true
    }

    /// Follows `allOf` and `$ref`, and returns every rule that the written values satisfy.
    fn expand(&mut self, written: &mut Written) -> Vec<&'a Rule> {
        let (mut pending, mut facts) = (Vec::from_iter(written.schemas.iter().copied()), Vec::new());
        while let Some(id) = pending.pop() {
            self.budget.spend(STEP + weight(&self.writer.nodes[id]));
            for rule in &self.writer.nodes[id] {
                match rule.check {
                    Check::AllOf => {
                        pending.extend(rule.schemas.iter().filter(|id| written.schemas.insert(**id)))
                    }
                    Check::Type { types, .. } => written.types = written.types.intersection(types),
                    _ => facts.push(rule),
                }
            }
        }
        facts
    }

    fn part(&mut self, reader: Id, writer: Vec<Id>, field: &str) {
        self.schema(reader, &Written { schemas: writer.into_iter().collect(), types: Types::ALL }, field);
    }

    fn schema(&mut self, reader: Id, written: &Written, field: &str) {
        if self.depth == COMPARISON_DEPTH_MAX {
            self.budget.exhaust();
        }
        let rules = &self.reader.nodes[reader];
        if !self.budget.spend(8 * STEP + weight(rules)) || rules.is_empty() {
            return;
        }
        let mut written = written.clone();
        let facts = self.expand(&mut written);
        if written.types == Types::NONE || self.assumed.contains(&(reader, written.clone())) {
            return;
        }
        self.assumed.insert((reader, written.clone()));
        self.history.push((reader, written.clone()));
        self.depth += 1;
        self.cases(reader, &written, &facts, field);
        self.depth -= 1;
    }

    /// Splits the written values into the writer's constants or alternatives, if it has any.
    fn cases(&mut self, reader: Id, written: &Written, facts: &[&'a Rule], field: &str) {
        let constants = facts.iter().find_map(|fact| match &fact.check {
            Check::Enum(values) => Some(values),
            _ => None,
        });
        if let Some(values) = constants {
            return values.iter().for_each(|text| self.constant(reader, written, text, field));
        }
        if Types::of_kind(Kind::Null).union(Types::of_kind(Kind::Boolean)).includes(written.types) {
            return ["null", "true", "false"]
                .iter()
                .for_each(|text| self.constant(reader, written, text, field));
        }
        let undecided = facts.iter().find(|fact| {
            matches!(fact.check, Check::AnyOf | Check::OneOf)
                && !fact.schemas.iter().any(|id| written.schemas.contains(id))
        });
        if let Some(union) = undecided {
            let mut case = written.clone();
            for id in &union.schemas {
                case.schemas.insert(*id);
                self.schema(reader, &case, field);
                case.schemas.remove(id);
            }
            return;
        }
        for rule in &self.reader.nodes[reader] {
            if rule.check.applies_to().overlaps(written.types) && self.budget.spend(facts.len()) {
                self.rule(reader, rule, written, facts, field);
            }
        }
    }

    fn constant(&mut self, reader: Id, written: &Written, text: &str, field: &str) {
        let Ok(document) = Document::parse(text.as_bytes()) else { return self.budget.exhaust() };
        let value = document.root();
        if self.budget.spend(STEP + text.len())
            && written.types.includes(Types::of(value, false))
            && validate(self.reader, reader, value, &mut self.budget).is_err()
            && written.schemas.iter().all(|id| validate(self.writer, *id, value, &mut self.budget).is_ok())
        {
            self.report(
                "ENUM_ARRAY_NARROWED",
                field,
                format!("the writer allows the value {}, but the reader does not", excerpt(text)),
            );
        }
    }

    fn rule(&mut self, reader: Id, rule: &'a Rule, written: &Written, facts: &[&'a Rule], field: &str) {
        let holds = match &rule.check {
            Check::Type { types, .. } if types.includes(written.types) => true,
            Check::Type { types: Types::NONE, .. } => {
                return self.report(
                    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                    field,
                    "the writer allows it, but the reader's closed content model does not".to_owned(),
                );
            }
            Check::Type { types, .. } => {
                return self.report(
                    "TYPE_CHANGED",
                    field,
                    format!("the reader expects {types}, but the writer allows {}", written.types),
                );
            }
            Check::AllOf => return rule.schemas.iter().for_each(|id| self.schema(*id, written, field)),
            Check::AnyOf | Check::OneOf => {
                return written
                    .types
                    .each()
                    .for_each(|types| self.union(rule, &Written { types, ..written.clone() }, field));
            }
            Check::Properties { .. } => return self.properties(rule, facts, field),
            Check::Required(names) => return self.required(names, facts, field),
            Check::PropertyNames | Check::Dependent(_) => return self.dependent(rule, written, facts, field),
            Check::Items => return self.items(rule, facts, field),
            Check::MinLength(_, 0) => true,
            Check::MultipleOf(divisor)
                if !written.types.includes(Types::FRACTION) && Number::new("1").is_multiple_of(divisor) =>
            {
                true
            }
            // Its meaning depends on all the keywords around it.
            Check::Unevaluated(_) => written.schemas.iter().any(|id| self.identical(&[reader], &[*id])),
            check => facts
                .iter()
                .any(|fact| implies(&fact.check, check) && self.identical(&rule.schemas, &fact.schemas)),
        };
        if !holds {
            self.report(
                "CONSTRAINT_NARROWED",
                field,
                format!("the reader expects {}, which the writer does not guarantee", rule.check),
            );
        }
    }

    /// Finds an alternative that accepts the written values, or reports the problems of the closest one.
    fn union(&mut self, rule: &'a Rule, written: &Written, field: &str) {
        // Most changes keep the order of the alternatives, so begin at the writer's position.
        let unions = written
            .schemas
            .iter()
            .flat_map(|id| &self.writer.nodes[*id])
            .filter(|fact| fact.check == rule.check);
        let position =
            unions.filter_map(|fact| fact.schemas.iter().position(|id| written.schemas.contains(id))).max();
        let distance = |problems: &[Incompatibility]| {
            (problems.iter().any(|problem| problem.path == field), problems.len())
        };
        let mut closest = Vec::new();
        for id in rule.schemas.iter().cycle().skip(position.unwrap_or(0)).take(rule.schemas.len()) {
            let problems = self.attempt(|this| this.schema(*id, written, field));
            if problems.is_empty() {
                return;
            }
            if closest.is_empty() || distance(&problems) < distance(&closest) {
                closest = problems;
            }
        }
        closest.into_iter().for_each(|problem| self.report(problem.rule, &problem.path, problem.problem));
    }

    fn items(&mut self, rule: &'a Rule, facts: &[&'a Rule], field: &str) {
        let lists: Vec<_> = facts.iter().filter(|fact| fact.check == Check::Items).collect();
        let positions = lists.iter().map(|list| list.schemas.len()).fold(rule.schemas.len(), usize::max);
        let reachable = facts.iter().fold(positions, |count, fact| match fact.check {
            Check::MaxLength(Kind::Array, max) => count.min(max),
            _ => count,
        });
        for position in 0..reachable {
            if !self.budget.spend(lists.len()) {
                return;
            }
            let field =
                if position + 1 == positions { format!("{field}[]") } else { format!("{field}[{position}]") };
            self.part(rule.item(position), lists.iter().map(|list| list.item(position)).collect(), &field);
        }
    }
}

/// The cost of one pass over the rules.
fn weight(rules: &[Rule]) -> usize {
    let entries = |rule: &Rule| match &rule.check {
        Check::Enum(values) => values.len(),
        Check::Required(names) => names.len(),
        _ => rule.schemas.len(),
    };
    rules.iter().map(|rule| 1 + entries(rule)).sum()
}

/// Whether every value that passes `fact` passes `check`, given the same subschemas.
fn implies(fact: &Check, check: &Check) -> bool {
    match (fact, check) {
        (
            Check::Bound { limit: known, side: known_side, exclusive: strict },
            Check::Bound { limit, side, exclusive },
        ) => {
            known_side == side
                && (known.compare(limit) == *side || (known == limit && (*strict || !exclusive)))
        }
        (Check::MultipleOf(known), Check::MultipleOf(divisor)) => known.is_multiple_of(divisor),
        (Check::MinLength(of, known), Check::MinLength(kind, min)) => of == kind && known >= min,
        (Check::MaxLength(of, known), Check::MaxLength(kind, max)) => of == kind && known <= max,
        (Check::Contains { min: least, max: most }, Check::Contains { min, max }) => {
            least >= min && most <= max
        }
        _ => fact == check,
    }
}
