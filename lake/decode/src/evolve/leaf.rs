//! Chooses the type of a primitive column.

use std::borrow::Cow;

use iceberg::spec::PrimitiveType::{self, Binary, Boolean, Decimal, Double, Float, Int, Long, Timestamptz};

use crate::cell::{self, DOUBLE_DIGITS};
use crate::number::{self, PRECISION_MAX};
use crate::shape::coerced;
use crate::value::Value;

/// The type of integers beyond the range of a long.
const BIG_INTEGER: PrimitiveType = Decimal { precision: PRECISION_MAX, scale: 0 };

/// A double holds every integer up to this magnitude.
const DOUBLE_INTEGER_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

/// The type of a new column: that of more than half of the scalars, or of all if `needs_all` is set, and otherwise a string.
pub(super) fn infer(scalars: &[&Value], needs_all: bool) -> PrimitiveType {
    let mut counts: Vec<(PrimitiveType, usize)> = Vec::new();
    for kind in scalars.iter().map(|scalar| kind(scalar)) {
        match counts.iter_mut().find(|(other, _)| *other == kind) {
            Some((_, count)) => *count += 1,
            None => counts.push((kind, 1)),
        }
    }
    let needed = if needs_all { scalars.len() } else { scalars.len() / 2 + 1 };
    let is_timestamp = |scalar: &&Value| cell::holds(&Timestamptz, scalar);
    match counts.into_iter().find(|(_, count)| *count >= needed) {
        Some((Double, _)) => number_type(scalars.iter().copied().filter(|scalar| kind(scalar) == Double)),
        Some((PrimitiveType::String, _)) if scalars.iter().all(is_timestamp) => Timestamptz,
        Some((kind, _)) => kind,
        None => PrimitiveType::String,
    }
}

/// The type of a scalar, with `Double` for all numbers.
fn kind(scalar: &Value) -> PrimitiveType {
    match scalar {
        Value::Bool(_) => Boolean,
        Value::Binary(_) => Binary,
        Value::Temporal(temporal) => temporal.kind.column_type(),
        _ if cell::holds(&Double, scalar) => Double,
        _ => PrimitiveType::String,
    }
}

/// Integers that a double would round take precedence over fractions, which then need a sibling.
fn number_type<'a>(numbers: impl Iterator<Item = &'a Value>) -> PrimitiveType {
    let (mut has_fraction, mut has_wide_integer) = (false, false);
    for value in numbers {
        match value {
            Value::Long(long) => has_wide_integer |= long.unsigned_abs() > DOUBLE_INTEGER_MAX,
            Value::Number(text) if number::is_integer(text) && cell::holds(&BIG_INTEGER, value) => {
                return BIG_INTEGER;
            }
            _ => has_fraction = true,
        }
    }
    if has_fraction && !has_wide_integer { Double } else { Long }
}

/// The type that a column of integers needs, if it cannot hold all the numbers. `12.0` is no reason to rewrite a table.
pub(super) fn wanted<'a>(
    current: &PrimitiveType,
    values: impl Iterator<Item = &'a Value>,
) -> Option<PrimitiveType> {
    if !matches!(current, Int | Long) {
        return None;
    }
    let unquoted = values.map(|value| coerced(&Long, value).map_or(Cow::Borrowed(value), Cow::Owned));
    let numbers: Vec<Cow<Value>> = unquoted.filter(|value| kind(value) == Double).collect();
    let has_misfit = numbers.iter().any(|number| !cell::holds(current, number));
    has_misfit.then(|| number_type(numbers.iter().map(|number| &**number)))
}

/// The type that a column takes to hold the values of another type too, if there is one.
pub(crate) fn widened(current: &PrimitiveType, other: &PrimitiveType) -> Option<PrimitiveType> {
    let digits = |primitive: &PrimitiveType| match *primitive {
        Int => Some((i32::MAX.ilog10() + 1, 0)),
        Long => Some((i64::MAX.ilog10() + 1, 0)),
        Decimal { precision, scale } => Some((precision.saturating_sub(scale), scale)),
        _ => None,
    };
    match (current, other) {
        _ if current == other => Some(current.clone()),
        (Int | Long, Int | Long) => Some(Long),
        (Int | Long | Float | Double, Float | Double) | (Float | Double, Int | Long | Decimal { .. }) => {
            Some(Double)
        }
        (Decimal { precision, .. }, Float | Double) if *precision as usize <= DOUBLE_DIGITS => Some(Double),
        _ => {
            let (current, other) = digits(current).zip(digits(other))?;
            let scale = current.1.max(other.1);
            let precision = current.0.max(other.0) + scale;
            (precision <= PRECISION_MAX).then_some(Decimal { precision, scale })
        }
    }
}

/// Whether Iceberg reads files of the one type as the other.
pub(super) fn is_promotion(from: &PrimitiveType, to: &PrimitiveType) -> bool {
    match (from, to) {
        (Int, Long) | (Float, Double) => true,
        (Decimal { precision, scale }, Decimal { precision: wider, scale: same }) => {
            precision <= wider && scale == same
        }
        _ => from == to,
    }
}
