//! Builds the Arrow batch of decoded rows.

mod leaf;
mod nested;
mod rest;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::builder::StringBuilder;
use arrow_array::{Array, ArrayRef, RecordBatch};
use iceberg::ErrorKind;
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::spec::Schema;

use crate::limits::cells_max;
use crate::names::Name;
use crate::parsed::Parsed;
use crate::source::{self, Source, SourceColumn, is_source_column};
use crate::spellings::{Merge, ORIGINAL_NAMES};
use crate::unchanged::Unchanged;
use crate::value::Value;
use nested::{Filling, StructColumns};
pub use rest::{find_unfit, refit};

/// Rows in the columns of a schema.
#[derive(Debug)]
pub struct Rows {
    /// One row for each record that is neither a deletion nor a dead letter, in order.
    pub batch: RecordBatch,
    /// Unless this is set, [`find_unfit`] finds nothing.
    pub has_unfit: bool,
    /// Whether another schema might hold the values better.
    pub needs_columns: bool,
    /// The number of rows with a value in `_rest`.
    pub rest_rows: usize,
    /// The fields that hold Debezium's placeholder, ordered by row.
    pub unchanged: Vec<Unchanged>,
    /// For each name that is stored under another, a field that it has been merged with.
    pub merged: BTreeMap<Box<str>, String>,
}

/// Returns `None` as soon as a name differs from that of a column only in case, unless the rows have been respelled.
pub(crate) fn build(parsed: &Parsed, schema: &Schema, is_respelled: bool) -> iceberg::Result<Option<Rows>> {
    rest_position(schema)?;
    let (rows, all, mut filling) = (&parsed.rows, schema.as_struct().fields(), Filling::default());
    let payload: Vec<_> = all.iter().filter(|column| !is_source_column(column)).cloned().collect();
    let mut columns = StructColumns::new(&payload);
    let mut rest = StringBuilder::with_capacity(0, 0);
    let mut merged = BTreeMap::new();
    for row in rows {
        filling.cells_left = cells_max(row.bytes);
        let mut inexact = columns.append(&row.members, parsed.shape_of(row), &mut filling);
        if filling.has_other_case && !is_respelled {
            return Ok(None);
        }
        row.source.add_inexact(&mut inexact);
        let mut originals = Vec::new();
        for Merge { path, original } in &row.merges {
            originals.push((Name::plain(path), Value::Text((**original).into())));
            merged.entry(original.clone()).or_insert_with(|| path.clone());
        }
        if !originals.is_empty() {
            inexact.push((Name::plain(ORIGINAL_NAMES), Value::Object(originals)));
        }
        rest.append_option((!inexact.is_empty()).then(|| Value::Object(inexact).to_json()));
    }
    let rest: ArrayRef = Arc::new(rest.finish());
    let sources: Vec<&Source> = rows.iter().map(|row| &row.source).collect();
    let arrow = Arc::new(schema_to_arrow_schema(schema)?);
    let mut builders = columns.builders.into_iter();
    let arrays = all.iter().zip(arrow.fields()).map(|(column, arrow)| match SourceColumn::of(column) {
        Some(SourceColumn::Rest) => Ok(rest.clone()),
        Some(of) => source::column(of, arrow.data_type(), &sources),
        None => {
            builders.next().expect("invariant: a builder for each payload column").finish(arrow.data_type())
        }
    });
    let batch = RecordBatch::try_new(arrow.clone(), arrays.collect::<Result<_, _>>()?)?;
    let Filling { has_unfit, needs_columns, .. } = filling;
    let unchanged = rows
        .iter()
        .enumerate()
        .flat_map(|(row, of)| of.unchanged.iter().map(move |field| Unchanged { row, field: field.clone() }));
    let rest_rows = rest.len() - rest.null_count();
    Ok(Some(Rows { batch, has_unfit, needs_columns, rest_rows, unchanged: unchanged.collect(), merged }))
}

fn rest_position(schema: &Schema) -> iceberg::Result<usize> {
    let id = SourceColumn::Rest.id(schema);
    let position = schema.as_struct().fields().iter().position(|column| column.id == id);
    position.ok_or_else(|| iceberg::Error::new(ErrorKind::DataInvalid, "the column _rest has been dropped"))
}
