//! Checks a value against compiled rules.

use std::collections::BTreeSet;

use super::Fault;
use super::document::{Kind, Value, join};
use super::limits::{Budget, VALIDATION_DEPTH_MAX};
use super::number::Number;
use super::rules::{ANYTHING, Check, Graph, Id, Rule, Types};
use crate::limits::JSON_VALUES_MAX;

pub(super) fn validate(graph: &Graph, root: Id, value: Value<'_>, budget: &mut Budget) -> Result<(), Fault> {
    let outcome = Validator { graph, budget, depth: 0, evaluated: Vec::new() }.schema(root, value);
    if budget.is_exhausted() {
        return Err(Fault::new(
            "validation exceeds the work limit; simplify the schema or send smaller values",
        ));
    }
    outcome.map_err(Failure::explain)
}

/// Cheap to create, because unions discard most failures.
#[derive(Clone, Copy)]
struct Failure<'a> {
    value: Value<'a>,
    cause: Cause<'a>,
}

#[derive(Clone, Copy)]
enum Cause<'a> {
    Type(Types),
    Missing(&'a str),
    Check(&'a Check),
}

type Outcome<'a> = Result<(), Failure<'a>>;

impl Failure<'_> {
    /// Never quotes the value, because errors end up in logs.
    fn explain(self) -> Fault {
        let Self { value, cause } = self;
        match cause {
            Cause::Type(Types::NONE) => Fault::at(value, "not allowed by the schema"),
            Cause::Type(types) => {
                Fault::at(value, format!("expected {types}, found {}", Types::of(value, true)))
            }
            Cause::Missing(name) => Fault {
                field: join(&value.path(), name),
                message: "the required field is missing".to_owned(),
            },
            Cause::Check(check) => Fault::at(value, format!("expected {check}")),
        }
    }

    /// Of two alternatives that reject `value`, chooses the one that the producer more likely meant.
    fn closer(self, other: Self, value: Value<'_>) -> Self {
        let rank = |failure: Self| match failure.cause {
            Cause::Type(_) if failure.value.index == value.index => (0, 0),
            // A constant is usually the tag of another alternative.
            Cause::Check(Check::Enum(values)) if values.len() == 1 => (1, failure.value.index),
            _ => (2, failure.value.index),
        };
        match (self.cause, other.cause) {
            (Cause::Type(first), Cause::Type(second)) if self.value.index == other.value.index => {
                Self { cause: Cause::Type(first.union(second)), ..self }
            }
            _ if rank(other) > rank(self) => other,
            _ => self,
        }
    }
}

fn require<'a>(holds: bool, rule: &'a Rule, value: Value<'a>) -> Outcome<'a> {
    if holds { Ok(()) } else { Err(Failure { value, cause: Cause::Check(&rule.check) }) }
}

struct Validator<'a, 'b> {
    graph: &'a Graph,
    budget: &'b mut Budget,
    depth: usize,
    /// The items and properties that successful subschemas have covered, if the schema needs to know.
    evaluated: Vec<usize>,
}

impl<'a> Validator<'a, '_> {
    fn schema(&mut self, id: Id, value: Value<'a>) -> Outcome<'a> {
        if self.depth == VALIDATION_DEPTH_MAX || self.evaluated.len() > JSON_VALUES_MAX {
            self.budget.exhaust();
        }
        let rules = &self.graph.nodes[id];
        if !self.budget.spend(1 + rules.len()) {
            return Err(Failure { value, cause: Cause::Type(Types::NONE) });
        }
        let (mark, types, mut outcome) = (self.evaluated.len(), Types::of_kind(value.kind()), Ok(()));
        self.depth += 1;
        for rule in rules.iter().filter(|rule| rule.check.applies_to().includes(types)) {
            outcome = self.rule(rule, value, mark);
            if outcome.is_err() || self.budget.is_exhausted() {
                self.evaluated.truncate(mark);
                break;
            }
        }
        self.depth -= 1;
        outcome
    }

    fn child(&mut self, id: Id, child: Value<'a>) -> Outcome<'a> {
        let mark = self.evaluated.len();
        self.schema(id, child)?;
        if self.graph.has_unevaluated && id != ANYTHING {
            self.evaluated.truncate(mark);
            self.evaluated.push(child.index);
        }
        Ok(())
    }

    fn rule(&mut self, rule: &'a Rule, value: Value<'a>, mark: usize) -> Outcome<'a> {
        match &rule.check {
            Check::Properties { .. } => self.properties(rule, value),
            Check::Required(names) => self.required(names, value),
            Check::PropertyNames => {
                value.children().try_for_each(|child| self.schema(rule.rest(), child.key()))
            }
            Check::Items => {
                value.children().enumerate().try_for_each(|(at, item)| self.child(rule.item(at), item))
            }
            Check::Contains { min, max } => {
                let count = value.children().filter(|item| self.child(rule.rest(), *item).is_ok()).count();
                require((*min..=*max).contains(&count), rule, value)
            }
            Check::Dependent(name) => {
                self.budget.spend(value.length() * (1 + name.len() / 64));
                self.schema(if value.get(name).is_some() { rule.rest() } else { ANYTHING }, value)
            }
            Check::AllOf => rule.schemas.iter().try_for_each(|id| self.schema(*id, value)),
            Check::AnyOf | Check::OneOf => self.union(rule, value),
            Check::Not => require(self.schema(rule.rest(), value).is_err(), rule, value),
            Check::Conditional => {
                let branch = if self.schema(rule.schemas[0], value).is_ok() { 1 } else { 2 };
                self.schema(rule.schemas[branch], value)
            }
            Check::Unevaluated(_) => self.unevaluated(rule, value, mark),
            Check::Type { types, draft4 } => {
                if types.includes(Types::of_kind(value.kind()))
                    || types.includes(Types::of(self.read(value), *draft4))
                {
                    return Ok(());
                }
                Err(Failure { value, cause: Cause::Type(*types) })
            }
            Check::Enum(values) => require(values.binary_search(&self.canonical(value)).is_ok(), rule, value),
            Check::Bound { limit, side, exclusive } => {
                let order = Number::new(self.read(value).text()).compare(limit);
                require(order == *side || (order.is_eq() && !exclusive), rule, value)
            }
            Check::MultipleOf(divisor) => {
                require(Number::new(self.read(value).text()).is_multiple_of(divisor), rule, value)
            }
            Check::MinLength(_, min) => require(self.read(value).length() >= *min, rule, value),
            Check::MaxLength(_, max) => require(self.read(value).length() <= *max, rule, value),
            Check::Pattern(pattern) => require(pattern.matches(value.text(), self.budget), rule, value),
            Check::Unique => {
                let mut seen = BTreeSet::new();
                value.children().try_for_each(|item| require(seen.insert(self.canonical(item)), rule, item))
            }
        }
    }

    /// Charges for one pass over a scalar.
    fn read(&mut self, value: Value<'a>) -> Value<'a> {
        let bytes = value.text().len();
        self.budget.spend(if value.kind() == Kind::Number { 4 + bytes } else { bytes / 64 });
        value
    }

    fn canonical(&mut self, value: Value<'a>) -> Box<str> {
        self.budget.spend(value.weight());
        value.canonical().into()
    }

    fn properties(&mut self, rule: &'a Rule, object: Value<'a>) -> Outcome<'a> {
        for (name, child) in object.members() {
            for id in rule.property(name, self.budget) {
                self.child(id, child)?;
            }
        }
        Ok(())
    }

    fn required(&mut self, names: &'a [(Box<str>, bool)], value: Value<'a>) -> Outcome<'a> {
        let mut present = vec![false; names.len()];
        self.budget.spend(names.len() / 16);
        for (key, _) in value.members() {
            self.budget.spend(2 + key.len() / 16);
            if let Ok(index) = names.binary_search_by(|(name, _)| (**name).cmp(key)) {
                present[index] = true;
            }
        }
        let missing = present.iter().position(|present| !present);
        missing.map_or(Ok(()), |index| Err(Failure { value, cause: Cause::Missing(&names[index].0) }))
    }

    fn union(&mut self, rule: &'a Rule, value: Value<'a>) -> Outcome<'a> {
        let is_any = matches!(rule.check, Check::AnyOf);
        let (mut matches, mut closest) = (0, None::<Failure<'a>>);
        for id in &rule.schemas {
            match self.schema(*id, value) {
                Ok(()) if is_any && !self.graph.has_unevaluated => return Ok(()),
                Ok(()) => matches += 1,
                Err(failure) => {
                    closest = Some(closest.map_or(failure, |closest| closest.closer(failure, value)))
                }
            }
            if self.budget.is_exhausted() {
                break;
            }
        }
        match closest {
            Some(failure) if matches == 0 => Err(failure),
            _ => require(is_any || matches == 1, rule, value),
        }
    }

    fn unevaluated(&mut self, rule: &'a Rule, value: Value<'a>, mark: usize) -> Outcome<'a> {
        self.budget.spend(4 * (self.evaluated.len() - mark));
        let covered: BTreeSet<_> = self.evaluated[mark..].iter().copied().collect();
        value
            .children()
            .filter(|child| !covered.contains(&child.index))
            .try_for_each(|child| self.child(rule.rest(), child))
    }
}
