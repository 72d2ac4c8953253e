//! Computes the schema that decoded rows need. Columns are added and widened, but never dropped or renamed.

mod draft;
mod leaf;

use std::collections::BTreeMap;

use iceberg::spec::{NestedFieldRef, Schema, Type};

use crate::limits::COLUMNS_MAX;
use crate::parsed::Parsed;
use crate::source::is_source_column;
use draft::{Group, Place};
use leaf::Authority;
pub(crate) use leaf::widened;

/// A change of a table's schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evolution {
    /// The new schema. It still has the id of the old one.
    pub schema: Schema,
    /// The highest field id that the table has used, including those of the new schema.
    pub last_column_id: i32,
    /// Set if the table's files must be rewritten in the commit that changes the schema.
    pub rewrite: Option<Rewrite>,
}

/// Old files cannot be read with the new schema. Either a type has changed in a way that Iceberg does not allow, or a struct
/// within a list or a map has gained a field, which DuckDB cannot read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rewrite {
    /// For each primitive field that has a new id and type, its old id. Its values must be cast exactly.
    pub old_ids: BTreeMap<i32, i32>,
}

/// What an evolution may still do, and what it has done.
struct Progress {
    columns_left: usize,
    may_rewrite: bool,
    last_column_id: i32,
    rewrite: Option<Rewrite>,
}

impl Progress {
    fn next_id(&mut self) -> i32 {
        self.last_column_id += 1;
        self.last_column_id
    }
}

pub(crate) fn evolve(
    parsed: &Parsed,
    schema: &Schema,
    last_column_id: i32,
    may_rewrite: bool,
) -> Option<Evolution> {
    let (source, payload): (Vec<_>, Vec<_>) =
        schema.as_struct().fields().iter().cloned().partition(|column| is_source_column(column));
    let mut progress = Progress {
        columns_left: COLUMNS_MAX.saturating_sub(leaves(&payload)),
        may_rewrite,
        last_column_id: last_column_id.max(schema.highest_field_id()),
        rewrite: None,
    };
    let mut row = Group::of_row(&payload, &source);
    for column in &parsed.declared {
        row.declare_row(&column.row, Authority::User, &mut progress);
    }
    for shape in &parsed.shapes {
        row.declare_row(shape, Authority::Writer, &mut progress);
    }
    for parsed in &parsed.rows {
        row.observe(&parsed.members, Place::ROW, &mut progress);
    }
    let columns = row.finish(&mut progress);
    if columns == payload {
        return None;
    }
    // The payload comes first, where `SELECT *` shows it.
    let builder =
        Schema::builder().with_schema_id(schema.schema_id()).with_fields(columns).with_fields(source);
    // This fails only if another program has added a name with a dot that collides with a new one. `_rest` takes the values.
    let schema = builder.build().ok()?;
    Some(Evolution { schema, last_column_id: progress.last_column_id, rewrite: progress.rewrite })
}

fn leaves(columns: &[NestedFieldRef]) -> usize {
    let count = |column: &NestedFieldRef| match &*column.field_type {
        Type::Struct(fields) => leaves(fields.fields()),
        Type::List(list) => leaves(std::slice::from_ref(&list.element_field)),
        Type::Map(map) => leaves(std::slice::from_ref(&map.value_field)),
        Type::Primitive(_) | Type::Variant(_) => 1,
    };
    columns.iter().map(count).sum()
}
