//! The columns that every table has: where a row came from, and `_rest`.

use std::sync::Arc;

use arrow_array::builder::{LargeBinaryBuilder, StringBuilder};
use arrow_array::{ArrayRef, Int32Array, Int64Array, ListArray, StructArray, TimestampMicrosecondArray};
use arrow_buffer::OffsetBuffer;
use arrow_schema::{ArrowError, DataType};
use bytes::Bytes;
use caudal_client::Header;
use iceberg::spec::{ListType, NestedField, PrimitiveType, Schema, StructType, Type};

use crate::names::Name;
use crate::time::READABLE_MICROS;
use crate::value::{Members, Value};

/// A column that every table has. Its number is the field id that Iceberg's libraries assign to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceColumn {
    /// `_src_partition`, an int.
    Partition = 1,
    /// `_src_offset`, a long.
    Offset,
    /// `_src_time`, the record's timestamp, limited to the years 1 to 9999.
    Time,
    /// `_src_key`, binary. In an upsert table its decoded value identifies the row.
    Key,
    /// `_src_headers`, a list of keys and values.
    Headers,
    /// `_rest`, a JSON object with everything that the other columns do not hold exactly.
    Rest,
}

impl SourceColumn {
    pub(crate) const ALL: [SourceColumn; 6] =
        [Self::Partition, Self::Offset, Self::Time, Self::Key, Self::Headers, Self::Rest];

    /// The name in a new table.
    pub fn name(self) -> &'static str {
        ["_src_partition", "_src_offset", "_src_time", "_src_key", "_src_headers", "_rest"][self as usize - 1]
    }

    /// The name decides, because a catalog may assign other ids. The id finds a column that another engine has renamed; no
    /// payload column has such a low one.
    pub(crate) fn of(column: &NestedField) -> Option<SourceColumn> {
        let named = Self::ALL.into_iter().find(|source| source.name() == column.name);
        named.or_else(|| Self::ALL.into_iter().find(|source| *source as i32 == column.id))
    }

    /// The field id in a table. If the column has been dropped, no column has this id.
    pub fn id(self, schema: &Schema) -> i32 {
        let mut columns = schema.as_struct().fields().iter();
        columns.find(|column| Self::of(column) == Some(self)).map_or(-1, |column| column.id)
    }
}

/// The schema of a new table. Its field ids are those that Iceberg assigns when it creates a table.
pub fn initial_schema() -> Schema {
    let header = StructType::new(vec![
        NestedField::optional(8, "key", PrimitiveType::String.into()).into(),
        NestedField::optional(9, "value", PrimitiveType::Binary.into()).into(),
    ]);
    let headers = ListType::new(NestedField::list_element(7, Type::Struct(header), false).into());
    let column = |source: SourceColumn, of: Type, is_required| {
        NestedField::new(source as i32, source.name(), of, is_required)
    };
    let columns = [
        column(SourceColumn::Partition, PrimitiveType::Int.into(), true),
        column(SourceColumn::Offset, PrimitiveType::Long.into(), true),
        column(SourceColumn::Time, PrimitiveType::Timestamptz.into(), true),
        column(SourceColumn::Key, PrimitiveType::Binary.into(), false),
        column(SourceColumn::Headers, Type::List(headers), false),
        column(SourceColumn::Rest, PrimitiveType::String.into(), false),
    ];
    Schema::builder()
        .with_fields(columns.map(Arc::new))
        .build()
        .expect("invariant: the names and ids are unique")
}

pub(crate) fn is_source_column(column: &NestedField) -> bool {
    SourceColumn::of(column).is_some()
}

/// Where a row came from.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<Bytes>,
    pub(crate) headers: Vec<Header>,
}

impl Source {
    fn micros(&self) -> i64 {
        self.timestamp_ms.saturating_mul(1_000).clamp(*READABLE_MICROS.start(), *READABLE_MICROS.end())
    }

    /// Adds what the source columns cannot hold exactly: a timestamp out of range, and header keys that are not UTF-8.
    pub(crate) fn add_inexact(&self, rest: &mut Members) {
        if self.timestamp_ms.checked_mul(1_000) != Some(self.micros()) {
            rest.push((Name::plain("_src_time"), Value::Long(self.timestamp_ms)));
        }
        if self.headers.iter().any(|header| str::from_utf8(&header.key).is_err()) {
            let keys = self.headers.iter().map(|header| Value::Binary(header.key[..].into()));
            rest.push((Name::plain("_src_headers"), Value::List(keys.collect())));
        }
    }
}

/// A source column other than `_rest`.
pub(crate) fn column(
    of: SourceColumn,
    data_type: &DataType,
    sources: &[&Source],
) -> Result<ArrayRef, ArrowError> {
    let rows = sources.iter();
    Ok(match of {
        SourceColumn::Partition => Arc::new(Int32Array::from_iter_values(rows.map(|row| row.partition))),
        SourceColumn::Offset => Arc::new(Int64Array::from_iter_values(rows.map(|row| row.offset))),
        SourceColumn::Time => Arc::new(
            TimestampMicrosecondArray::from_iter_values(rows.map(|row| row.micros())).with_timezone_utc(),
        ),
        SourceColumn::Key => {
            let mut keys = LargeBinaryBuilder::with_capacity(sources.len(), 0);
            keys.extend(rows.map(|row| row.key.as_ref()));
            Arc::new(keys.finish())
        }
        _ => Arc::new(headers(data_type, sources)?),
    })
}

fn headers(data_type: &DataType, sources: &[&Source]) -> Result<ListArray, ArrowError> {
    let changed =
        || ArrowError::SchemaError("the type of the column _src_headers has been changed".to_owned());
    let DataType::List(element) = data_type else { return Err(changed()) };
    let DataType::Struct(fields) = element.data_type() else { return Err(changed()) };
    let (mut keys, mut values) =
        (StringBuilder::with_capacity(0, 0), LargeBinaryBuilder::with_capacity(0, 0));
    for header in sources.iter().flat_map(|source| &source.headers) {
        keys.append_value(String::from_utf8_lossy(&header.key));
        values.append_option(header.value.as_ref());
    }
    let pairs =
        StructArray::try_new(fields.clone(), vec![Arc::new(keys.finish()), Arc::new(values.finish())], None)?;
    let offsets = OffsetBuffer::from_lengths(sources.iter().map(|source| source.headers.len()));
    ListArray::try_new(element.clone(), offsets, Arc::new(pairs), None)
}
