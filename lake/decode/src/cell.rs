//! What a column of a primitive type stores for a value.

use iceberg::spec::PrimitiveType::{
    self, Binary, Boolean, Date, Decimal, Double, Float, Int, Long, Time, Timestamp, Timestamptz,
};

use crate::number::{self, PRECISION_MAX};
use crate::shape::{VARIABLE_SCALE, coerced};
use crate::time::{Temporal, TimeKind};
use crate::value::Value;

/// A double holds every decimal number with at most this many digits.
pub(crate) const DOUBLE_DIGITS: usize = 15;

/// What Debezium sends for PostgreSQL's timestamps `infinity` and `-infinity`, in any unit.
const INFINITY: i64 = 9_223_372_036_825_200_000;
const MINUS_INFINITY: i64 = -9_223_372_036_832_400_000;

/// What a column stores for a value, and whether that is exactly the value.
type Cell<T> = Option<(T, bool)>;

/// Whether the column has a cell for the value.
pub(crate) fn holds(column: &PrimitiveType, value: &Value) -> bool {
    match *column {
        Boolean => matches!(value, Value::Bool(_)),
        PrimitiveType::String => matches!(value, Value::Text(_)),
        Binary => matches!(value, Value::Binary(_)),
        Int => integer::<i32>(value).is_some(),
        Long => integer::<i64>(value).is_some(),
        Float => float(value).is_some(),
        Double => double(value).is_some(),
        Decimal { precision, scale } => decimal(value, precision, scale).is_some(),
        Date => micros(value, TimeKind::Date).is_some(),
        Time => micros(value, TimeKind::Time).is_some(),
        Timestamp => micros(value, TimeKind::Timestamp).is_some(),
        Timestamptz => micros(value, TimeKind::Timestamptz).is_some(),
        _ => false,
    }
}

/// What the column stores in place of a value that it does not hold.
pub(crate) fn substitute(column: &PrimitiveType, value: &Value) -> Option<Value> {
    let substitute = match (column, value) {
        (Decimal { precision: PRECISION_MAX, scale: VARIABLE_SCALE }, Value::Number(text)) => {
            number::rounded(text, VARIABLE_SCALE).map(|text| Value::Number(text.into()))
        }
        (Date, _) => bound(TimeKind::Date, value),
        (Timestamp, _) => bound(TimeKind::Timestamp, value),
        (Timestamptz, _) => bound(TimeKind::Timestamptz, value),
        // Many words are valid Base64.
        (Binary, _) => None,
        _ => coerced(column, value),
    };
    substitute.filter(|substitute| holds(column, substitute))
}

/// What a declared column stores in place of a value that it does not hold. A decimal drops only floating-point errors.
pub(crate) fn declared_substitute(column: &PrimitiveType, value: &Value) -> Option<Value> {
    let Decimal { scale, .. } = *column else { return substitute(column, value) };
    let text = match coerced(column, value).as_ref().unwrap_or(value) {
        Value::Number(text) => number::without_noise(text, scale),
        Value::Double(double) if double.is_finite() => number::without_noise(&value.to_json(), scale),
        _ => None,
    };
    text.map(|text| Value::Number(text.into()))
}

/// The latest or the earliest time for an infinite one, so that comparisons keep their results.
fn bound(kind: TimeKind, value: &Value) -> Option<Value> {
    let is_latest = match value {
        Value::Long(count @ (INFINITY | MINUS_INFINITY)) => *count > 0,
        Value::Text(text) if matches!(&**text, "infinity" | "-infinity") => !text.starts_with('-'),
        _ => return None,
    };
    Some(Value::Temporal(Temporal::bound(kind, is_latest)))
}

pub(crate) fn integer<T: TryFrom<i64>>(value: &Value) -> Cell<T> {
    let long = match value {
        Value::Long(long) => *long,
        Value::Number(text) => number::long(text)?,
        _ => return None,
    };
    Some((T::try_from(long).ok()?, true))
}

pub(crate) fn double(value: &Value) -> Cell<f64> {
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

pub(crate) fn float(value: &Value) -> Cell<f32> {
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

pub(crate) fn decimal(value: &Value, precision: u32, scale: u32) -> Cell<i128> {
    let unscaled = match value {
        Value::Number(text) => number::unscaled(text, precision, scale),
        Value::Long(_) => number::unscaled(&value.to_json(), precision, scale),
        Value::Float(float) if float.is_finite() => number::unscaled(&value.to_json(), precision, scale),
        Value::Double(double) if double.is_finite() => number::unscaled(&value.to_json(), precision, scale),
        _ => None,
    };
    Some((unscaled?, true))
}

pub(crate) fn micros(value: &Value, kind: TimeKind) -> Cell<i64> {
    let temporal = match value {
        Value::Temporal(temporal) if temporal.kind == kind => *temporal,
        Value::Text(text) => Temporal::parse(kind, text)?,
        _ => return None,
    };
    Some((temporal.micros, temporal.nanos == 0))
}
