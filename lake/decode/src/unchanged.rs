//! Fields that hold Debezium's placeholder, and so keep the value of the key's previous row.

use std::sync::Arc;

use iceberg::spec::Schema;

use crate::json::JsonParser;
use crate::names::Name;
use crate::source::is_source_column;
use crate::value::{Members, Value};

/// A top-level field whose value is that of the previous row with the same key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unchanged {
    /// The position of the row in the batch.
    pub row: usize,
    pub(crate) field: Arc<Name>,
}

impl Unchanged {
    /// The name of the field in the record.
    pub fn name(&self) -> &str {
        &self.field.text
    }

    /// Whether `earlier` is the same field, perhaps under a former name.
    pub fn follows(&self, earlier: &Unchanged) -> bool {
        self.is(&earlier.field)
    }

    /// The ids of the field's columns. It has several if its type has changed, and any of them may hold the value.
    pub fn columns(&self, schema: &Schema) -> Vec<i32> {
        let payload = schema.as_struct().fields().iter().filter(|column| !is_source_column(column));
        payload.filter(|column| self.is(&Name::of_column(column))).map(|column| column.id).collect()
    }

    /// A row's `_rest`, with this field as it is in the `_rest` of the previous row.
    pub fn carry_rest(&self, rest: Option<&str>, previous: Option<&str>) -> Option<String> {
        let kept = members(rest).into_iter().filter(|(name, _)| !self.is(name));
        let all: Members =
            kept.chain(members(previous).into_iter().filter(|(name, _)| self.is(name))).collect();
        (!all.is_empty()).then(|| Value::Object(all).to_json())
    }

    fn is(&self, other: &Name) -> bool {
        match (&self.field.tag, &other.tag) {
            (Some(tag), Some(other)) if tag.message == other.message => tag == other,
            _ => self.field.text == other.text || self.field.aliases.contains(&other.text),
        }
    }
}

fn members(rest: Option<&str>) -> Members {
    match rest.map(|rest| JsonParser::default().parse(rest.as_bytes())) {
        Some(Ok(Value::Object(members))) => members,
        _ => Members::new(),
    }
}
