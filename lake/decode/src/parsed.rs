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
use crate::spellings::{Learn, Merge, Spellings};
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

#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) source: Source,
    pub(crate) members: Members,
    /// The position of the writer's schema in [`Parsed::shapes`].
    pub(crate) shape: Option<usize>,
    /// The size of the record's value.
    pub(crate) bytes: usize,
    /// The fields that hold Debezium's placeholder.
    pub(crate) unchanged: Vec<Arc<Name>>,
    pub(crate) merges: Vec<Merge>,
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
    /// Whether [`Parsed::postpone_ambiguous`] has removed a declaration.
    pub has_postponed: bool,
}

impl Parsed {
    /// The number of rows in the batch. Deletions and dead letters have none.
    pub fn row_count(&self) -> usize {
        self.rows.len()
    }

    /// Whether a field holds Debezium's placeholder.
    pub fn has_unchanged(&self) -> bool {
        self.rows.iter().any(|row| !row.unchanged.is_empty())
    }

    /// The same rows with the spellings of a table's columns.
    fn respelled(&self, schema: &Schema, learn: Learn) -> Parsed {
        let (shapes, rows) = Spellings::of(schema).respell(&self.shapes, &self.rows, learn);
        Parsed { shapes, rows, ..Parsed::default() }
    }

    /// Each writer's schema once, and no rows.
    fn only_shapes(&self) -> Parsed {
        let shapes = self.shapes.iter().enumerate().filter(|(at, shape)| !self.shapes[..*at].contains(shape));
        Parsed { shapes: shapes.map(|(_, shape)| shape.clone()).collect(), ..Parsed::default() }
    }

    /// The names in a table and in these records.
    fn spellings(&self, schema: &Schema) -> Spellings {
        let mut spellings = Spellings::of(schema);
        if !self.declared.is_empty() {
            spellings.respell(&self.shapes, &self.rows, Learn::All);
        }
        spellings
    }

    fn declarations(&self, schema: &Schema) -> Vec<Column> {
        self.spellings(schema).resolve(&self.declared)
    }

    /// Removes the declarations that only records can explain: `a.b` may be a nested field, or a name with a dot.
    pub fn postpone_ambiguous(&mut self, schema: &Schema) {
        let spellings = self.spellings(schema);
        let is_ambiguous =
            |column: &mut Column| column.path.len() > 1 && spellings.find(&column.path).is_none();
        for column in self.declared.extract_if(.., is_ambiguous) {
            tracing::info!("the declaration of '{}' is applied when the next row arrives", column.name());
            self.has_postponed = true;
        }
    }

    /// A warning for each declaration that matches no field of these records, or of the table before it was applied.
    pub fn unmatched_declarations(&self, schema: &Schema) -> Vec<String> {
        self.spellings(schema).unmatched(&self.declared, !self.rows.is_empty())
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
        self.declarations(schema)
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
        let respelled = match evidence {
            Evidence::Declarations => Parsed { declared: self.declarations(schema), ..Parsed::default() },
            Evidence::Schemas if self.shapes.is_empty() => return None,
            Evidence::Schemas => self.only_shapes().respelled(schema, Learn::WithValues),
            Evidence::Values => self.respelled(schema, Learn::WithValues),
        };
        evolve::evolve(&respelled, evidence, schema, constraints)
    }

    /// The rows in the columns of `schema`, with the Arrow types and field ids of `iceberg::arrow::schema_to_arrow_schema`.
    ///
    /// # Errors
    /// No record causes an error. It fails only if another program has changed a source column, or added a required column.
    pub fn to_batch(&self, schema: &Schema) -> iceberg::Result<Rows> {
        if let Some(rows) = batch::build(self, schema, false)? {
            return Ok(rows);
        }
        let rows = batch::build(&self.respelled(schema, Learn::Nothing), schema, true)?;
        Ok(rows.expect("invariant: respelled rows are always built"))
    }
}
