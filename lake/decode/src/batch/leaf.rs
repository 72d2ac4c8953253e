//! Builds a column of a primitive type, and decides whether it holds a value exactly.

use std::sync::Arc;

use arrow_array::builder::{
    BooleanBuilder, Date32Builder, Decimal128Builder, Float32Builder, Float64Builder, Int32Builder,
    Int64Builder, LargeBinaryBuilder, StringBuilder, Time64MicrosecondBuilder, TimestampMicrosecondBuilder,
};
use arrow_array::{ArrayRef, new_null_array};
use arrow_schema::DataType;
use iceberg::spec::PrimitiveType;

use crate::number;
use crate::time::{DAY_MICROS, Temporal, TimeKind};
use crate::value::Value;

/// A double holds every decimal number with at most this many digits.
const DOUBLE_DIGITS: usize = 15;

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

/// What a column stores for a value, and whether that is exactly the value.
type Cell<T> = Option<(T, bool)>;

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

    /// Appends the value, an approximation of it, or null. Returns whether the column holds the value exactly.
    pub(super) fn append(&mut self, value: &Value) -> bool {
        macro_rules! store {
            ($builder:expr, $cell:expr) => {{
                let cell = $cell;
                $builder.append_option(cell.map(|(stored, _)| stored));
                cell.is_some_and(|(_, is_exact)| is_exact)
            }};
        }
        let is_exact = match (self, value) {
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
                *nulls += 1;
                false
            }
        };
        is_exact || matches!(value, Value::Null)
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

fn integer<T: TryFrom<i64>>(value: &Value) -> Cell<T> {
    let long = match value {
        Value::Long(long) => *long,
        Value::Number(text) => number::long(text)?,
        _ => return None,
    };
    Some((T::try_from(long).ok()?, true))
}

fn double(value: &Value) -> Cell<f64> {
    match value {
        Value::Double(double) => Some((*double, true)),
        Value::Float(float) => Some((f64::from(*float), true)),
        Value::Long(long) => Some((*long as f64, *long as f64 as i128 == i128::from(*long))),
        Value::Number(text) => {
            let double = text.parse::<f64>().ok().filter(|double| double.is_finite())?;
            let is_short = text.len() <= DOUBLE_DIGITS && double.is_normal();
            Some((double, is_short || number::round_trips(text, double)))
        }
        _ => None,
    }
}

fn float(value: &Value) -> Cell<f32> {
    match value {
        Value::Float(float) => Some((*float, true)),
        Value::Double(double) => {
            Some((*double as f32, double.is_nan() || f64::from(*double as f32) == *double))
        }
        Value::Long(long) => Some((*long as f32, *long as f32 as i128 == i128::from(*long))),
        Value::Number(text) => {
            let float = text.parse::<f32>().ok().filter(|float| float.is_finite())?;
            Some((float, number::round_trips(text, float)))
        }
        _ => None,
    }
}

/// A decimal is never rounded.
fn decimal(value: &Value, precision: u32, scale: u32) -> Cell<i128> {
    let unscaled = match value {
        Value::Number(text) => number::unscaled(text, precision, scale),
        Value::Long(_) => number::unscaled(&value.to_json(), precision, scale),
        Value::Float(float) if float.is_finite() => number::unscaled(&value.to_json(), precision, scale),
        Value::Double(double) if double.is_finite() => number::unscaled(&value.to_json(), precision, scale),
        _ => None,
    };
    Some((unscaled?, true))
}

fn micros(value: &Value, kind: TimeKind) -> Cell<i64> {
    let temporal = match value {
        Value::Temporal(temporal) if temporal.kind == kind => *temporal,
        Value::Text(text) => Temporal::parse(kind, text)?,
        _ => return None,
    };
    Some((temporal.micros, temporal.nanos == 0))
}
