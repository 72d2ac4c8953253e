//! The decoded records of one chunk.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use caudal_client::Record;
use iceberg::spec::Schema;

use crate::batch::{self, Rows};
use crate::column::Column;
use crate::declarations::{self, DeclarationError};
use crate::evolve::{self, Constraints, Evidence, Evolution};
use crate::key::Key;
use crate::names::Name;
use crate::shape::Shape;
use crate::source::Source;
use crate::unchanged::Unchanged;
use crate::undecodable::Cause;
use crate::value::Members;

/// A record that cannot be decoded.
#[derive(Debug, Clone)]
pub struct DeadLetter {
    /// The record, unchanged.
    pub record: Record,
    /// What is wrong with it.
    pub reason: String,
    /// Whether the setup may be at fault.
    pub cause: Cause,
}

/// What one record does to an upsert table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The row's `_src_key`.
    pub key: Bytes,
    /// Identifies the row.
    pub decoded: Key,
    /// The offset of the record.
    pub offset: i64,
    /// The timestamp of the record.
    pub timestamp_ms: i64,
    /// The position of the new row in the batch, or `None` for a deletion.
    pub row: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) source: Source,
    pub(crate) members: Members,
    /// The position of the writer's schema in [`Parsed::shapes`].
    pub(crate) shape: Option<usize>,
    /// The size of the record's value.
    pub(crate) bytes: usize,
    /// The fields that hold Debezium's placeholder.
    pub(crate) unchanged: Vec<Arc<Name>>,
}

/// Decoded records. They do not depend on a table's schema.
#[derive(Debug, Default)]
pub struct Parsed {
    /// The records that cannot be decoded, in order.
    pub dead_letters: Vec<DeadLetter>,
    /// The upserts and deletions, in order. It is empty in append mode.
    pub changes: Vec<Change>,
    /// The offset of a Debezium truncate event. That record and those after it have not been decoded.
    pub truncated_at: Option<i64>,
    pub(crate) rows: Vec<Row>,
    /// The writers' schemas of the rows.
    pub(crate) shapes: Vec<Shape>,
    pub(crate) declared: Vec<Column>,
}

impl Parsed {
    /// The number of rows in the batch. Deletions and dead letters have none.
    pub fn row_count(&self) -> usize {
        self.rows.len()
    }

    /// The fields that hold Debezium's placeholder, ordered by row.
    pub fn unchanged(&self) -> Vec<Unchanged> {
        let rows = self.rows.iter().enumerate();
        rows.flat_map(|(row, of)| {
            of.unchanged.iter().map(move |field| Unchanged { row, field: field.clone() })
        })
        .collect()
    }

    pub(crate) fn shape_of(&self, row: &Row) -> Option<&Shape> {
        self.shapes.get(row.shape?)
    }

    /// Checks the declarations against a table. `partitioning` has the ids of the columns that partition it, and `is_all_null`
    /// tells whether a field's column is known to be null in every row.
    ///
    /// # Errors
    /// See [`DeclarationError`].
    pub fn check_declarations(
        &self,
        schema: &Schema,
        partitioning: &BTreeSet<i32>,
        is_all_null: impl Fn(&str) -> bool,
    ) -> Result<(), DeclarationError> {
        self.declared
            .iter()
            .try_for_each(|column| declarations::check(column, schema, partitioning, &is_all_null))
    }

    /// The schema that the evidence calls for, or `None` if `schema` is as good as it can be.
    pub fn evolve(
        &self,
        evidence: Evidence,
        schema: &Schema,
        constraints: &Constraints,
    ) -> Option<Evolution> {
        evolve::evolve(self, evidence, schema, constraints)
    }

    /// The rows in the columns of `schema`, with the Arrow types and field ids of `iceberg::arrow::schema_to_arrow_schema`.
    ///
    /// # Errors
    /// No record causes an error. It fails only if another program has changed a source column, or added a required column.
    pub fn to_batch(&self, schema: &Schema) -> iceberg::Result<Rows> {
        batch::build(self, schema)
    }
}
