//! The declarations that a table stores, and new ones that its rows cannot follow.

use std::collections::BTreeSet;

use iceberg::spec::PrimitiveType::{Date, Timestamp, Timestamptz};
use iceberg::spec::{NestedField, Schema};

use crate::column::{Column, Declared};
use crate::evolve::children;
use crate::names::{Name, Note};
use crate::shape::Shape;
use crate::source::is_source_column;

/// Why a table cannot take a declaration.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum DeclarationError {
    // Converting back would corrupt the times that did not arrive as numbers, and nothing tells them apart.
    #[error(
        "cannot declare {column:?} as {new}: its numbers have already been converted to times as {old}; if those times are \
         wrong, delete the table to load the topic again; to keep them, first run once with timestamptz in place of the \
         epoch type"
    )]
    Epoch { column: String, old: String, new: String },
    #[error(
        "cannot declare {column:?} as {new}: the table has partitions by this column, so it must remain {old}; omit the \
         declaration, or delete the table to load the topic again"
    )]
    Partition { column: String, old: String, new: String },
}

/// The payload columns at all levels, each with the path of its field in a record.
fn columns(schema: &Schema) -> Vec<(Vec<Box<str>>, &NestedField)> {
    let payload = schema.as_struct().fields().iter().filter(|column| !is_source_column(column));
    let mut pending: Vec<_> = payload.map(|column| (vec![Name::of_column(column).text], &**column)).collect();
    let mut found = Vec::new();
    while let Some((path, column)) = pending.pop() {
        for child in children(&column.field_type) {
            let mut path = path.clone();
            path.extend(column.field_type.is_struct().then(|| Name::of_column(child).text));
            pending.push((path, &**child));
        }
        found.push((path, column));
    }
    found
}

/// The full names of the fields that have a declared type, and of their columns.
pub fn declared_names(schema: &Schema) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (path, column) in columns(schema) {
        if matches!(Note::of_column(column), Note::Declared(_)) {
            names.insert(path.join("."));
            names.extend(schema.name_by_field_id(column.id).map(str::to_owned));
        }
    }
    names
}

/// The id of the oldest column for the field with this full name, in any case.
pub fn column_of_field(schema: &Schema, name: &str) -> Option<i32> {
    let name = name.to_lowercase();
    let matching = columns(schema).into_iter().filter(|(path, _)| path.join(".").to_lowercase() == name);
    matching.map(|(_, column)| column.id).min()
}

fn innermost(declared: &Declared) -> &Shape {
    std::iter::successors(Some(&declared.shape), |shape| shape.item()).last().unwrap_or(&declared.shape)
}

pub(crate) fn check(
    wanted: &Column,
    schema: &Schema,
    partitioning: &BTreeSet<i32>,
    is_all_null: &impl Fn(&str) -> bool,
) -> Result<(), DeclarationError> {
    for (path, stored) in columns(schema) {
        if !path.iter().eq(wanted.path.iter().map(|name| &name.text)) {
            continue;
        }
        let (column, new) = (wanted.name().to_owned(), wanted.declared.text.clone());
        let is_partition = partitioning.contains(&stored.id);
        if is_partition
            && let Some(old @ (Date | Timestamp | Timestamptz)) = stored.field_type.as_primitive_type()
            && wanted.declared.shape.column_type().as_ref() != Some(old)
        {
            return Err(DeclarationError::Partition { column, old: old.to_string(), new });
        }
        // A row counts as null if any element of its list is.
        let is_single = schema.accessor_by_field_id(stored.id).is_some();
        let is_recoverable = is_single && !is_partition && is_all_null(&path.join("."));
        if let Note::Declared(old) = Note::of_column(stored)
            && matches!(innermost(&old), Shape::Temporal(..))
            && innermost(&old) != innermost(&wanted.declared)
            && !matches!(innermost(&wanted.declared), Shape::Primitive(Timestamp | Timestamptz))
            && !is_recoverable
        {
            return Err(DeclarationError::Epoch { column, old: old.text, new });
        }
    }
    Ok(())
}
