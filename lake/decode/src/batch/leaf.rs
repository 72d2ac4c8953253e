//! Builds a column of a primitive type.

use std::sync::Arc;

use arrow_array::builder::{
    BooleanBuilder, Date32Builder, Decimal128Builder, Float32Builder, Float64Builder, Int32Builder,
    Int64Builder, LargeBinaryBuilder, StringBuilder, Time64MicrosecondBuilder, TimestampMicrosecondBuilder,
};
use arrow_array::{ArrayRef, new_null_array};
use arrow_schema::DataType;
use iceberg::spec::PrimitiveType;

use crate::cell::{decimal, double, float, integer, micros};
use crate::time::{DAY_MICROS, TimeKind};
use crate::value::Value;

pub(super) enum Leaf {
    Boolean(BooleanBuilder),
    Int(Int32Builder),
    Long(Int64Builder),
    Float(Float32Builder),
    Double(Float64Builder),
    Decimal {
        builder: Decimal128Builder,
        precision: u32,
        scale: u32,
    },
    Date(Date32Builder),
    Time(Time64MicrosecondBuilder),
    Timestamp(TimestampMicrosecondBuilder, TimeKind),
    String(StringBuilder),
    Binary(LargeBinaryBuilder),
    /// A column that another program has added, with a type that no record has. It counts its nulls.
    Unsupported(usize),
}

impl Leaf {
    /// Nothing is reserved, because an array keeps its capacity while it waits for a commit, even if it has one row.
    pub(super) fn new(primitive: &PrimitiveType) -> Leaf {
        let timestamp = |kind| Leaf::Timestamp(TimestampMicrosecondBuilder::with_capacity(0), kind);
        match *primitive {
            PrimitiveType::Boolean => Leaf::Boolean(BooleanBuilder::with_capacity(0)),
            PrimitiveType::Int => Leaf::Int(Int32Builder::with_capacity(0)),
            PrimitiveType::Long => Leaf::Long(Int64Builder::with_capacity(0)),
            PrimitiveType::Float => Leaf::Float(Float32Builder::with_capacity(0)),
            PrimitiveType::Double => Leaf::Double(Float64Builder::with_capacity(0)),
            PrimitiveType::Decimal { precision, scale } => {
                Leaf::Decimal { builder: Decimal128Builder::with_capacity(0), precision, scale }
            }
            PrimitiveType::Date => Leaf::Date(Date32Builder::with_capacity(0)),
            PrimitiveType::Time => Leaf::Time(Time64MicrosecondBuilder::with_capacity(0)),
            PrimitiveType::Timestamp => timestamp(TimeKind::Timestamp),
            PrimitiveType::Timestamptz => timestamp(TimeKind::Timestamptz),
            PrimitiveType::String => Leaf::String(StringBuilder::with_capacity(0, 0)),
            PrimitiveType::Binary => Leaf::Binary(LargeBinaryBuilder::with_capacity(0, 0)),
            _ => Leaf::Unsupported(0),
        }
    }

    /// Appends the value or an approximation, and returns whether it is exact. Appends nothing if the column cannot hold it.
    pub(super) fn append(&mut self, value: &Value) -> Option<bool> {
        let is_null = matches!(value, Value::Null);
        macro_rules! store {
            ($builder:expr, $cell:expr) => {
                match $cell {
                    Some((stored, is_exact)) => {
                        $builder.append_value(stored);
                        Some(is_exact)
                    }
                    None if is_null => {
                        $builder.append_null();
                        Some(true)
                    }
                    None => None,
                }
            };
        }
        match (self, value) {
            (Leaf::Boolean(builder), Value::Bool(value)) => store!(builder, Some((*value, true))),
            (Leaf::Boolean(builder), _) => store!(builder, None::<(bool, bool)>),
            (Leaf::String(builder), Value::Text(text)) => store!(builder, Some((text, true))),
            (Leaf::String(builder), _) => store!(builder, None::<(&str, bool)>),
            (Leaf::Binary(builder), Value::Binary(bytes)) => store!(builder, Some((bytes, true))),
            (Leaf::Binary(builder), _) => store!(builder, None::<(&[u8], bool)>),
            (Leaf::Int(builder), _) => store!(builder, integer(value)),
            (Leaf::Long(builder), _) => store!(builder, integer(value)),
            (Leaf::Float(builder), _) => store!(builder, float(value)),
            (Leaf::Double(builder), _) => store!(builder, double(value)),
            (Leaf::Decimal { builder, precision, scale }, _) => {
                store!(builder, decimal(value, *precision, *scale))
            }
            (Leaf::Date(builder), _) => {
                let date = micros(value, TimeKind::Date);
                store!(builder, date.map(|(micros, is_exact)| ((micros / DAY_MICROS) as i32, is_exact)))
            }
            (Leaf::Time(builder), _) => store!(builder, micros(value, TimeKind::Time)),
            (Leaf::Timestamp(builder, kind), _) => store!(builder, micros(value, *kind)),
            (Leaf::Unsupported(nulls), _) => {
                *nulls += usize::from(is_null);
                is_null.then_some(true)
            }
        }
    }

    pub(super) fn finish(self, data_type: &DataType) -> ArrayRef {
        match self {
            Leaf::Boolean(mut builder) => Arc::new(builder.finish()),
            Leaf::Int(mut builder) => Arc::new(builder.finish()),
            Leaf::Long(mut builder) => Arc::new(builder.finish()),
            Leaf::Float(mut builder) => Arc::new(builder.finish()),
            Leaf::Double(mut builder) => Arc::new(builder.finish()),
            Leaf::Decimal { mut builder, .. } => Arc::new(builder.finish().with_data_type(data_type.clone())),
            Leaf::Date(mut builder) => Arc::new(builder.finish()),
            Leaf::Time(mut builder) => Arc::new(builder.finish()),
            Leaf::Timestamp(mut builder, _) => Arc::new(builder.finish().with_data_type(data_type.clone())),
            Leaf::String(mut builder) => Arc::new(builder.finish()),
            Leaf::Binary(mut builder) => Arc::new(builder.finish()),
            Leaf::Unsupported(nulls) => new_null_array(data_type, nulls),
        }
    }
}
