//! Compares `_rest` with the other columns of stored rows, and moves values between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::spec::{NestedField, Schema};

use super::nested::{Filling, StructColumns};
use super::rest_position;
use crate::json::JsonParser;
use crate::limits::{NAME_BYTES_MAX, cells_max};
use crate::names::Name;
use crate::source::{SourceColumn, is_source_column};
use crate::spellings::ORIGINAL_NAMES;
use crate::stored::StoredColumns;
use crate::value::{Members, Value};

/// Calls `found` for each row with the fields whose values are only in `_rest`, if it has any. Empty lists and objects do not
/// count, nor do values of which a column has an approximation. The batch has the columns of `schema`.
///
/// # Errors
/// Another program has dropped `_rest`.
pub fn find_unfit(
    batch: &RecordBatch,
    schema: &Schema,
    mut found: impl FnMut(BTreeSet<String>),
) -> iceberg::Result<()> {
    let columns = schema.as_struct().fields().iter().zip(batch.columns());
    let columns = StoredColumns::new(columns.filter(|(column, _)| !is_source_column(column)), schema);
    let mut parser = JsonParser::default();
    for (row, text) in rest_of(batch, schema)?.iter().enumerate().filter(|(_, text)| text.is_some()) {
        let mut rest = parse(&mut parser, text);
        // The source columns have approximations of the first two, and the last is no value.
        rest.retain(|(name, _)| !matches!(&*name.text, "_src_time" | "_src_headers" | ORIGINAL_NAMES));
        let rest = by_name(&rest);
        let stored = columns.members(row, |name| rest.contains_key(&*name.text));
        let mut fields = BTreeSet::new();
        compare_members(&rest, &stored, "", &mut fields);
        if !fields.is_empty() {
            found(fields);
        }
    }
    Ok(())
}

/// The value of each name, or `None` if it has several that are not empty.
type ByName<'a> = BTreeMap<&'a str, Option<&'a Value>>;

fn by_name(members: &Members) -> ByName<'_> {
    let mut values = ByName::new();
    for (name, value) in members {
        let only = values.entry(&name.text).or_insert(Some(&Value::Null));
        if only.is_some_and(Value::is_empty) {
            *only = Some(value);
        } else if !value.is_empty() {
            *only = None;
        }
    }
    values
}

fn compare_members(rest: &ByName, stored: &Members, prefix: &str, unfit: &mut BTreeSet<String>) {
    let stored = by_name(stored);
    for (name, value) in rest {
        let path = format!("{prefix}{name:.NAME_BYTES_MAX$}");
        match (value, stored.get(name)) {
            // JSON text keeps duplicate names.
            (_, Some(None)) => {}
            (Some(value), stored) => compare(value, stored.copied().flatten(), &path, unfit),
            (None, _) => _ = unfit.insert(path),
        }
    }
}

fn compare(rest: &Value, stored: Option<&Value>, path: &str, unfit: &mut BTreeSet<String>) {
    match (rest, stored) {
        (Value::Object(rest), Some(Value::Object(stored))) => {
            compare_members(&by_name(rest), stored, &format!("{path}."), unfit);
        }
        (Value::List(rest), Some(Value::List(stored))) => {
            rest.iter().zip(stored).for_each(|(rest, stored)| compare(rest, Some(stored), path, unfit));
        }
        (_, None | Some(Value::Null)) if !rest.is_empty() => _ = unfit.insert(path.to_owned()),
        _ => {}
    }
}

/// Replaces the columns of some top-level fields with those that they have in `new`. Their values, including those in `_rest`,
/// are stored as if they had just been decoded. The batch has the columns of `old`; those of the result are in no particular order.
///
/// # Errors
/// Another program has dropped `_rest`, or added a required column.
pub fn refit(
    batch: &RecordBatch,
    old: &Schema,
    new: &Schema,
    fields: &BTreeSet<String>,
) -> iceberg::Result<RecordBatch> {
    let is_refitted =
        |column: &NestedField| !is_source_column(column) && fields.contains(&*Name::of_column(column).text);
    let old_columns = || old.as_struct().fields().iter().zip(batch.columns());
    let stored = StoredColumns::new(old_columns().filter(|(column, _)| is_refitted(column)), new);
    let arrow = schema_to_arrow_schema(new)?;
    let new_columns = new.as_struct().fields().iter().cloned().zip(arrow.fields().iter().cloned());
    let (new_columns, mut arrow): (Vec<_>, Vec<_>) =
        new_columns.filter(|(column, _)| is_refitted(column)).unzip();

    let mut columns = StructColumns::new(&new_columns);
    let (mut parser, mut rest) = (JsonParser::default(), StringBuilder::new());
    for (row, text) in rest_of(batch, old)?.iter().enumerate() {
        let (exact, mut kept): (Members, Members) =
            parse(&mut parser, text).into_iter().partition(|(name, _)| fields.contains(&*name.text));
        let members = overlay_members(stored.members(row, |_| true), exact);
        let bytes = members.iter().map(|(_, value)| value.to_json().len()).sum();
        kept.extend(columns.append(
            &members,
            None,
            &mut Filling { cells_left: cells_max(bytes), ..Filling::default() },
        ));
        rest.append_option((!kept.is_empty()).then(|| Value::Object(kept).to_json()));
    }
    let rest: ArrayRef = Arc::new(rest.finish());
    let arrays =
        columns.builders.into_iter().zip(&arrow).map(|(builder, field)| builder.finish(field.data_type()));
    let mut arrays = arrays.collect::<Result<Vec<_>, _>>()?;
    for ((column, array), arrow_field) in old_columns().zip(batch.schema_ref().fields()) {
        if !is_refitted(column) {
            arrays.push(if SourceColumn::of(column) == Some(SourceColumn::Rest) {
                rest.clone()
            } else {
                array.clone()
            });
            arrow.push(arrow_field.clone());
        }
    }
    Ok(RecordBatch::try_new(Arc::new(arrow_schema::Schema::new(arrow)), arrays)?)
}

/// The original members, from those in the columns and those in `_rest`.
fn overlay_members(stored: Members, rest: Members) -> Members {
    let mut occurrences: BTreeMap<&str, usize> = BTreeMap::new();
    rest.iter().for_each(|(name, _)| *occurrences.entry(&name.text).or_default() += 1);
    let (mut members, mut partial) = (Members::new(), BTreeMap::new());
    for (name, value) in stored {
        match occurrences.get(&*name.text) {
            None => members.push((name, value)),
            Some(1) => _ = partial.insert(name.text.clone(), value),
            // `_rest` has all values of a duplicate name in full.
            Some(_) => {}
        }
    }
    for (name, value) in rest {
        let stored = partial.remove(&name.text).unwrap_or(Value::Null);
        members.push((name, overlay(stored, value)));
    }
    members
}

fn overlay(stored: Value, rest: Value) -> Value {
    match (stored, rest) {
        (Value::Object(stored), Value::Object(rest)) => Value::Object(overlay_members(stored, rest)),
        (Value::List(stored), Value::List(rest)) if stored.len() == rest.len() => {
            Value::List(stored.into_iter().zip(rest).map(|(stored, rest)| overlay(stored, rest)).collect())
        }
        // These are never approximated, and JSON does not keep their types.
        (exact @ (Value::Binary(_) | Value::Text(_)), Value::Text(_)) => exact,
        (_, rest) => rest,
    }
}

fn rest_of<'a>(batch: &'a RecordBatch, schema: &Schema) -> iceberg::Result<&'a StringArray> {
    Ok(batch.column(rest_position(schema)?).as_string())
}

/// Text that is not a JSON object, which another program may have written, is kept as a member of its own.
fn parse(parser: &mut JsonParser, text: Option<&str>) -> Members {
    let Some(text) = text else { return Vec::new() };
    match parser.parse(text.as_bytes()) {
        Ok(Value::Object(members)) => members,
        _ => vec![(Name::plain("_rest"), Value::Text(text.into()))],
    }
}
