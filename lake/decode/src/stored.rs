//! Reads values back from the columns of a table.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Decimal128Type, Float32Type, Float64Type, Int32Type, Int64Type, Time64MicrosecondType,
    TimestampMicrosecondType,
};
use arrow_array::{Array, ArrayRef};
use iceberg::spec::{NestedFieldRef, PrimitiveType, Schema, Type};

use crate::json::JsonParser;
use crate::names::{Name, Note};
use crate::time::{DAY, MICROSECOND, Temporal, TimeKind};
use crate::value::{Members, Value};

/// Whether records can have values of this type. Other programs can add columns of other types.
pub(crate) fn is_supported(column: &Type) -> bool {
    use PrimitiveType::{
        Binary, Boolean, Date, Decimal, Double, Float, Int, Long, String, Time, Timestamp, Timestamptz,
    };
    match column {
        Type::Primitive(Boolean | Int | Long | Float | Double | Decimal { .. } | String | Binary) => true,
        Type::Primitive(Date | Time | Timestamp | Timestamptz) | Type::Struct(_) | Type::List(_) => true,
        Type::Map(map) => *map.key_field.field_type == Type::Primitive(String),
        _ => false,
    }
}

/// The columns of a row or of a struct, each with its field. They have the Arrow types of `schema_to_arrow_schema`.
pub(crate) struct StoredColumns<'a>(Vec<(Arc<Name>, Stored<'a>)>);

impl<'a> StoredColumns<'a> {
    /// A column is read as JSON text also if only the schema `next` says so.
    pub(crate) fn new(
        columns: impl Iterator<Item = (&'a NestedFieldRef, &'a ArrayRef)>,
        next: &Schema,
    ) -> StoredColumns<'a> {
        let columns = columns.map(|(column, array)| {
            let is_json = next
                .field_by_id(column.id)
                .into_iter()
                .chain([column])
                .any(|of| Note::of_column(of).is_json());
            let stored = Stored::new(&column.field_type, array, is_json, next);
            (Arc::new(Name::of_column(column)), stored)
        });
        StoredColumns(columns.collect())
    }

    /// The fields that `is_wanted` selects, unless they are null.
    pub(crate) fn members(&self, row: usize, is_wanted: impl Fn(&Name) -> bool) -> Members {
        let columns = self.0.iter().filter(|(name, column)| column.array.is_valid(row) && is_wanted(name));
        columns.map(|(name, column)| (name.clone(), column.value(row))).collect()
    }
}

struct Stored<'a> {
    array: &'a ArrayRef,
    kind: Kind<'a>,
}

enum Kind<'a> {
    Scalar(&'a PrimitiveType),
    Json,
    Struct(StoredColumns<'a>),
    List(Box<Stored<'a>>),
    Map(Box<Stored<'a>>),
    Unsupported,
}

impl<'a> Stored<'a> {
    fn new(column: &'a Type, array: &'a ArrayRef, is_json: bool, next: &Schema) -> Stored<'a> {
        let item =
            |item: &'a NestedFieldRef, array| Box::new(Stored::new(&item.field_type, array, is_json, next));
        let kind = match column {
            Type::Primitive(PrimitiveType::String) if is_json => Kind::Json,
            Type::Primitive(primitive) => Kind::Scalar(primitive),
            Type::Struct(fields) => Kind::Struct(StoredColumns::new(
                fields.fields().iter().zip(array.as_struct().columns()),
                next,
            )),
            Type::List(list) => Kind::List(item(&list.element_field, array.as_list::<i32>().values())),
            Type::Map(map) if is_supported(column) => {
                Kind::Map(item(&map.value_field, array.as_map().values()))
            }
            Type::Map(_) | Type::Variant(_) => Kind::Unsupported,
        };
        Stored { array, kind }
    }

    fn value(&self, row: usize) -> Value {
        let range = |offsets: &[i32]| offsets[row] as usize..offsets[row + 1] as usize;
        match &self.kind {
            _ if self.array.is_null(row) => Value::Null,
            Kind::Scalar(primitive) => scalar(primitive, self.array, row),
            Kind::Json => {
                let text = self.array.as_string::<i32>().value(row);
                JsonParser::default().parse(text.as_bytes()).unwrap_or_else(|_| Value::Text(text.into()))
            }
            Kind::Struct(columns) => Value::Object(columns.members(row, |_| true)),
            Kind::List(elements) => Value::List(
                range(self.array.as_list::<i32>().value_offsets()).map(|at| elements.value(at)).collect(),
            ),
            Kind::Map(values) => {
                let map = self.array.as_map();
                let entry = |at| (Name::plain(map.keys().as_string::<i32>().value(at)), values.value(at));
                Value::Object(range(map.value_offsets()).map(entry).collect())
            }
            Kind::Unsupported => Value::Null,
        }
    }
}

fn scalar(column: &PrimitiveType, array: &ArrayRef, row: usize) -> Value {
    let temporal = |kind, count: i64, unit: i64| {
        Temporal::from_nanos(kind, i128::from(count) * i128::from(unit))
            .map_or(Value::Long(count), Value::Temporal)
    };
    let timestamp =
        |kind| temporal(kind, array.as_primitive::<TimestampMicrosecondType>().value(row), MICROSECOND);
    match column {
        PrimitiveType::Boolean => Value::Bool(array.as_boolean().value(row)),
        PrimitiveType::Int => Value::Long(array.as_primitive::<Int32Type>().value(row).into()),
        PrimitiveType::Long => Value::Long(array.as_primitive::<Int64Type>().value(row)),
        PrimitiveType::Float => Value::Float(array.as_primitive::<Float32Type>().value(row)),
        PrimitiveType::Double => match array.as_primitive::<Float64Type>().value(row) {
            // As a record would write it, so that it can become an integer or a time since the epoch.
            double if double.is_finite() => Value::Number(format!("{double:?}").into()),
            double => Value::Double(double),
        },
        PrimitiveType::Decimal { .. } => {
            Value::Number(array.as_primitive::<Decimal128Type>().value_as_string(row).into())
        }
        PrimitiveType::Date => {
            temporal(TimeKind::Date, array.as_primitive::<Date32Type>().value(row).into(), DAY)
        }
        PrimitiveType::Time => {
            temporal(TimeKind::Time, array.as_primitive::<Time64MicrosecondType>().value(row), MICROSECOND)
        }
        PrimitiveType::Timestamp => timestamp(TimeKind::Timestamp),
        PrimitiveType::Timestamptz => timestamp(TimeKind::Timestamptz),
        PrimitiveType::String => Value::Text(array.as_string::<i32>().value(row).into()),
        PrimitiveType::Binary => Value::Binary(array.as_binary::<i64>().value(row).into()),
        _ => Value::Null,
    }
}
