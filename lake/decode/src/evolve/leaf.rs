//! Chooses the type of a primitive column.

use iceberg::spec::PrimitiveType::{self, Binary, Boolean, Decimal, Double, Float, Int, Long, Timestamptz};

use crate::number::{self, PRECISION_MAX};
use crate::time::{Temporal, TimeKind};
use crate::value::Value;

/// The type of integers beyond the range of a long.
const BIG_INTEGER: PrimitiveType = Decimal { precision: PRECISION_MAX, scale: 0 };

/// A double holds every integer up to this magnitude.
const DOUBLE_INTEGER_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

/// What has determined a type. A lower authority cannot change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Authority {
    Values,
    Writer,
    User,
}

pub(super) struct Leaf {
    /// The type in the table, unless the column is new.
    existing: Option<PrimitiveType>,
    current: PrimitiveType,
    authority: Authority,
    /// The type that a long column needs for some of the values.
    wanted: Option<PrimitiveType>,
    /// Whether a double would round one of the values.
    has_wide_integer: bool,
}

impl Leaf {
    pub(super) fn new(current: PrimitiveType) -> Leaf {
        Leaf { existing: None, current, authority: Authority::Values, wanted: None, has_wide_integer: false }
    }

    pub(super) fn existing(primitive: &PrimitiveType) -> Leaf {
        Leaf { existing: Some(primitive.clone()), ..Leaf::new(primitive.clone()) }
    }

    pub(super) fn declare(&mut self, declared: &PrimitiveType, authority: Authority, may_rewrite: bool) {
        if authority >= self.authority {
            self.authority = authority;
            if let Some(wider) = widened(&self.current, declared) {
                self.change(wider, may_rewrite);
            }
        }
    }

    pub(super) fn observe(&mut self, value: &Value) {
        let is_new = self.existing.is_none();
        match (&self.current, value) {
            _ if self.authority > Authority::Values => {}
            (Long, Value::Long(long)) => self.has_wide_integer |= long.unsigned_abs() > DOUBLE_INTEGER_MAX,
            (Long, Value::Number(text)) if number::is_integer(text) => {
                self.has_wide_integer = true;
                if is_new && infer(value) == Some(BIG_INTEGER) {
                    self.wanted = Some(BIG_INTEGER);
                }
            }
            // `12.0` makes a new column a double, but is no reason to rewrite a table.
            (Long, Value::Number(text))
                if infer(value).is_some() && (is_new || number::long(text).is_none()) =>
            {
                self.wanted.get_or_insert(Double);
            }
            (Timestamptz, Value::Text(_)) if is_new => self.current = infer(value).unwrap_or(Timestamptz),
            _ => {}
        }
    }

    /// The final type, and whether the column needs a new id and a rewrite.
    pub(super) fn finish(mut self, may_rewrite: bool) -> (PrimitiveType, bool) {
        if let Some(wanted) = self.wanted.take().filter(|wanted| *wanted != Double || !self.has_wide_integer)
        {
            self.change(wanted, may_rewrite);
        }
        let needs_rewrite = self.needs_rewrite(&self.current);
        (self.current, needs_rewrite)
    }

    fn change(&mut self, to: PrimitiveType, may_rewrite: bool) {
        if may_rewrite || !self.needs_rewrite(&to) {
            self.current = to;
        }
    }

    /// Whether Iceberg has no promotion from the existing type to the wider type `to`.
    fn needs_rewrite(&self, to: &PrimitiveType) -> bool {
        match (&self.existing, to) {
            (None, _) | (Some(Int), Long) | (Some(Float), Double) => false,
            (Some(Decimal { scale: old, .. }), Decimal { scale: new, .. }) => old != new,
            (Some(existing), _) => existing != to,
        }
    }
}

/// The type of a new column for a scalar.
pub(super) fn infer(value: &Value) -> Option<PrimitiveType> {
    Some(match value {
        Value::Bool(_) => Boolean,
        Value::Long(_) => Long,
        Value::Float(_) => Float,
        Value::Double(_) => Double,
        Value::Number(text)
            if number::is_integer(text) && number::unscaled(text, PRECISION_MAX, 0).is_some() =>
        {
            BIG_INTEGER
        }
        Value::Number(text) if text.parse().is_ok_and(f64::is_finite) => Double,
        Value::Text(text) if Temporal::parse(TimeKind::Timestamptz, text).is_some() => Timestamptz,
        Value::Text(_) => PrimitiveType::String,
        Value::Binary(_) => Binary,
        Value::Temporal(temporal) => temporal.kind.column_type(),
        Value::Null | Value::Number(_) | Value::List(_) | Value::Object(_) => return None,
    })
}

/// The type that a column takes when its field is declared with another type, if there is one that serves both.
pub(crate) fn widened(current: &PrimitiveType, declared: &PrimitiveType) -> Option<PrimitiveType> {
    let digits = |primitive: &PrimitiveType| match *primitive {
        Decimal { precision, scale } => Some((precision.saturating_sub(scale), scale)),
        _ => None,
    };
    match (current, declared) {
        (Int, Long) => Some(Long),
        (Int | Long, Float | Double) | (Float, Double) => Some(Double),
        _ => {
            let (current, declared) = digits(current).zip(digits(declared))?;
            let scale = current.1.max(declared.1);
            let precision = current.0.max(declared.0) + scale;
            (precision <= PRECISION_MAX).then_some(Decimal { precision, scale })
        }
    }
}
