//! JSON Schema, drafts 4 to 2020-12: parsing, validation and compatibility (ADR 48).

mod compare;
mod compile;
mod document;
mod limits;
mod number;
mod pattern;
mod references;
mod rules;
#[cfg(test)]
mod tests;
mod validate;

use std::collections::BTreeSet;

use document::{Document, Value};
use limits::Budget;
use rules::{Check, Graph, Id, NOTHING};

use crate::error::shortened;
use crate::limits::WORK_PER_JSON_STEP;
use crate::{Allowance, Format, Incompatibility, Invalid, Reference, Row, SchemaError, json};

/// What is wrong with a schema or a payload.
struct Fault {
    /// A path such as `lines[2].price`; empty for the whole value.
    field: String,
    message: String,
}

impl Fault {
    fn new(message: impl Into<String>) -> Self {
        Self { field: String::new(), message: message.into() }
    }

    fn at(value: Value<'_>, message: impl Into<String>) -> Self {
        Self { field: value.path(), message: message.into() }
    }
}

impl From<Fault> for Invalid {
    fn from(fault: Fault) -> Self {
        fault.field.rsplit('.').fold(Self::mismatch(&fault.message), Self::in_field)
    }
}

fn excerpt(text: &str) -> String {
    shortened(text, limits::EXCERPT_CHARS_MAX)
}

/// A compiled schema, including the parts of its references that it uses.
#[derive(Debug)]
pub(crate) struct JsonSchema {
    graph: Graph,
    root: Id,
    canonical: Box<str>,
    title: Option<Box<str>>,
}

impl JsonSchema {
    pub(crate) fn parse(text: &str, references: &[Reference<'_>]) -> Result<Self, SchemaError> {
        Self::compile(text, references).map_err(|problem| SchemaError::invalid(Format::Json, problem))
    }

    fn compile(text: &str, references: &[Reference<'_>]) -> Result<Self, Invalid> {
        let canonical = json::parse_source(text)?.to_string().into();
        let mut documents = vec![("", Document::parse(text.as_bytes())?)];
        for reference in references {
            documents.push((reference.name, Document::parse(reference.text.as_bytes())?));
        }
        let (graph, root) = compile::compile(&documents)?;
        let title = documents[0].1.root().get("title").and_then(Value::as_str).map(Box::from);
        Ok(Self { graph, root, canonical, title })
    }

    /// The schema without white space.
    pub(crate) fn canonical(&self) -> String {
        self.canonical.to_string()
    }

    /// The same, with sorted keys.
    pub(crate) fn normalized(&self) -> String {
        let mut schema =
            json::parse(self.canonical.as_bytes()).expect("invariant: the schema has been parsed");
        schema.sort();
        schema.to_string()
    }

    pub(crate) fn memory(&self) -> usize {
        self.graph.bytes + self.canonical.len()
    }

    /// The record name, for subject name strategies.
    pub(crate) fn title(&self) -> Option<&str> {
        self.title.as_deref()
    }

    /// The properties of the root, and of the subschemas that always apply to it.
    pub(crate) fn row(&self) -> Row {
        let mut row = Row::default();
        let mut seen = BTreeSet::from([self.root]);
        let mut pending = vec![self.root];
        while let Some(id) = pending.pop() {
            for rule in &self.graph.nodes[id] {
                match &rule.check {
                    Check::AllOf => pending.extend(rule.schemas.iter().filter(|id| seen.insert(**id))),
                    Check::Properties { names, patterns } => {
                        row.fields.extend(names.iter().map(|name| (name.to_string(), None)));
                        row.is_closed |= patterns.is_empty() && rule.rest() == NOTHING;
                    }
                    _ => {}
                }
            }
        }
        row
    }

    /// Checks that `payload` is one JSON value that conforms to the schema.
    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), Invalid> {
        self.validate_within(payload, &Allowance::unlimited())
    }

    pub(crate) fn validate_within(&self, payload: &[u8], allowance: &Allowance) -> Result<(), Invalid> {
        let document = Document::parse(payload)?;
        let mut budget = Budget::for_payload(payload.len(), self.graph.bytes)
            .at_most(allowance.left() / WORK_PER_JSON_STEP);
        let steps = budget.left();

        let outcome = validate::validate(&self.graph, self.root, document.root(), &mut budget);
        if budget.is_exhausted() {
            allowance.exhaust();
        }
        allowance.spend((steps - budget.left()) * WORK_PER_JSON_STEP)?;
        Ok(outcome?)
    }

    /// Removes the null members of a row, and validates the rest.
    pub(crate) fn without_nulls(&self, row: &[u8]) -> Result<Vec<u8>, Invalid> {
        let mut row = json::parse(row)?;
        if let json::Json::Object(members) = &mut row {
            members.retain(|(_, value)| !matches!(value, json::Json::Null));
        }
        let bytes = row.to_string().into_bytes();
        self.validate(&bytes)?;
        Ok(bytes)
    }

    /// Lists the reasons why this schema may reject values that `writer` accepts.
    pub(crate) fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        compare::compare(self, writer)
    }
}
