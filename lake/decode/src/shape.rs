//! Declared types, from a writer's schema or from `--column`, and the conversion of values to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use iceberg::spec::PrimitiveType;

use crate::json::JsonParser;
use crate::limits::{COLUMN_DEPTH_MAX, SCHEMA_FIELDS_MAX};
use crate::names::Name;
use crate::number::{self, PRECISION_MAX};
use crate::time::{DAY_MICROS, Temporal, TimeKind};
use crate::value::{Members, Value};

/// The scale of the column for decimals that each have a scale of their own.
pub(crate) const VARIABLE_SCALE: u32 = 18;

/// A column type, together with the way in which records encode it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Shape {
    Primitive(PrimitiveType),
    /// An unscaled value in big-endian two's complement.
    Decimal {
        precision: i32,
        scale: i32,
    },
    /// A struct with an unscaled `value` and its `scale`.
    VariableDecimal,
    /// A count of units, each of this many nanoseconds.
    Temporal(TimeKind, i64),
    /// Any value, stored as JSON text.
    Json,
    Struct(Arc<Fields>),
    List(Arc<Shape>),
    /// The keys are strings.
    Map(Arc<Shape>),
}

/// The key or the value of a record.
#[derive(Debug, Default)]
pub(crate) struct Decoded {
    /// `None` for a tombstone.
    pub(crate) value: Option<Value>,
    /// The writer's schema, if there is one. The value has been converted to it.
    pub(crate) shape: Option<Shape>,
}

/// The fields of a struct.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fields {
    pub(crate) list: Vec<(Arc<Name>, Shape)>,
    positions: BTreeMap<Box<str>, usize>,
}

impl Shape {
    pub(crate) fn of_fields(list: Vec<(Arc<Name>, Shape)>) -> Shape {
        let positions = list.iter().enumerate().map(|(at, (name, _))| (name.text.clone(), at)).collect();
        Shape::Struct(Arc::new(Fields { list, positions }))
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Shape> {
        match self {
            Shape::Struct(fields) => fields.positions.get(name).map(|&at| &fields.list[at].1),
            _ => None,
        }
    }

    /// The element of a list, or the value of a map.
    pub(crate) fn item(&self) -> Option<&Shape> {
        match self {
            Shape::List(item) | Shape::Map(item) => Some(item),
            _ => None,
        }
    }

    /// `None` for a struct, a list or a map.
    pub(crate) fn column_type(&self) -> Option<PrimitiveType> {
        Some(match self {
            Shape::Primitive(primitive) => primitive.clone(),
            Shape::Decimal { precision, scale } => {
                let digits = precision.saturating_sub(*scale.min(&0)).max(*scale).unsigned_abs();
                match digits {
                    1..=PRECISION_MAX => {
                        PrimitiveType::Decimal { precision: digits, scale: scale.max(&0).unsigned_abs() }
                    }
                    _ => PrimitiveType::String,
                }
            }
            Shape::VariableDecimal => {
                PrimitiveType::Decimal { precision: PRECISION_MAX, scale: VARIABLE_SCALE }
            }
            Shape::Temporal(kind, _) => kind.column_type(),
            Shape::Json => PrimitiveType::String,
            Shape::Struct(_) | Shape::List(_) | Shape::Map(_) => return None,
        })
    }

    /// Converts a value to the form that its column accepts. A part that cannot be converted exactly stays as it is.
    pub(crate) fn convert(&self, value: &mut Value) {
        match (self, value) {
            (_, Value::Null) => {}
            (Shape::Struct(_), Value::Object(members)) => self.convert_members(members),
            (Shape::List(shape), Value::List(elements)) => elements.iter_mut().for_each(|e| shape.convert(e)),
            (Shape::Map(shape), Value::Object(members)) => {
                members.iter_mut().for_each(|(_, m)| shape.convert(m))
            }
            (_, value) => {
                if let Some(converted) = self.converted(value) {
                    *value = converted;
                }
            }
        }
    }

    fn convert_members(&self, members: &mut Members) {
        for (name, member) in members {
            if let Some(shape) = self.field(&name.text) {
                shape.convert(member);
            }
        }
    }

    pub(crate) fn converted(&self, value: &Value) -> Option<Value> {
        match (self, value) {
            (Shape::Primitive(primitive), _) => coerced(primitive, value),
            (Shape::Json, _) => Some(Value::Text(value.to_json().into())),
            (Shape::Decimal { scale, .. }, _) => {
                let number = decimal(value, *scale).unwrap_or_else(|| value.clone());
                let is_text = self.column_type() == Some(PrimitiveType::String);
                if is_text { coerced(&PrimitiveType::String, &number) } else { Some(number) }
            }
            (Shape::VariableDecimal, Value::Object(members)) => {
                let is_known = |name: &Name| matches!(&*name.text, "value" | "scale" | "precision");
                let number = decimal(value.get("value")?, value.integer("scale")?);
                number.filter(|_| members.iter().all(|(name, _)| is_known(name)))
            }
            (Shape::Temporal(kind, unit), Value::Long(count)) => {
                Temporal::from_nanos(*kind, i128::from(*count) * i128::from(*unit)).map(Value::Temporal)
            }
            (Shape::Temporal(kind, unit), Value::Number(count)) => {
                let nanos = number::unscaled(count, PRECISION_MAX, unit.ilog10());
                let nanos = nanos.filter(|_| *kind != TimeKind::Date)?;
                Temporal::from_nanos(*kind, nanos).map(Value::Temporal)
            }
            _ => None,
        }
    }
}

/// Expands the named types of a writer's schema, which can be recursive, into a finite shape.
#[derive(Default)]
pub(crate) struct Expansion {
    /// The structs that are being expanded.
    path: Vec<usize>,
    depth: usize,
    fields: usize,
}

impl Expansion {
    /// The struct for the type `id`. It is JSON text if it contains itself, has no fields, or exceeds a limit.
    pub(crate) fn of_struct<T>(
        &mut self,
        id: usize,
        fields: &[(Arc<Name>, T)],
        shape: impl Fn(&T, &mut Expansion) -> Shape,
    ) -> Shape {
        if fields.is_empty() || self.fields > SCHEMA_FIELDS_MAX || self.path.contains(&id) {
            return Shape::Json;
        }
        self.fields += fields.len();
        self.path.push(id);
        let expanded = self.nested(|expansion| {
            Shape::of_fields(
                fields.iter().map(|(name, field)| (name.clone(), shape(field, expansion))).collect(),
            )
        });
        self.path.pop();
        expanded
    }

    /// Expands one level deeper. What would be too deep for a column is JSON text.
    pub(crate) fn nested(&mut self, expand: impl FnOnce(&mut Expansion) -> Shape) -> Shape {
        if self.depth == COLUMN_DEPTH_MAX {
            return Shape::Json;
        }
        self.depth += 1;
        let expanded = expand(self);
        self.depth -= 1;
        expanded
    }
}

fn decimal(unscaled: &Value, scale: i32) -> Option<Value> {
    let text = match unscaled {
        Value::Binary(bytes) => number::from_unscaled(bytes, scale),
        Value::Text(base64) => number::from_unscaled(&BASE64_STANDARD.decode(&**base64).ok()?, scale),
        _ => None,
    };
    text.map(|text| Value::Number(text.into()))
}

/// Converts between strings and other scalars, and between dates and timestamps, taking UTC for a missing offset.
pub(crate) fn coerced(column: &PrimitiveType, value: &Value) -> Option<Value> {
    use PrimitiveType::{Binary, Boolean, Decimal, Double, Float, Int, Long, String, Timestamp, Timestamptz};
    match (column, value) {
        (String, Value::Bool(_) | Value::Long(_) | Value::Float(_) | Value::Double(_) | Value::Number(_)) => {
            Some(Value::Text(value.to_json().trim_matches('"').into()))
        }
        (String, Value::Temporal(temporal)) => Some(Value::Text(temporal.to_string().into())),
        (Timestamp | Timestamptz, Value::Temporal(temporal)) if temporal.kind != TimeKind::Time => {
            let kind = if *column == Timestamp { TimeKind::Timestamp } else { TimeKind::Timestamptz };
            Some(Value::Temporal(Temporal { kind, ..*temporal }))
        }
        (PrimitiveType::Date, Value::Temporal(temporal)) if temporal.kind != TimeKind::Time => {
            let is_midnight = temporal.micros % DAY_MICROS == 0 && temporal.nanos == 0;
            is_midnight.then_some(Value::Temporal(Temporal { kind: TimeKind::Date, ..*temporal }))
        }
        (Binary, Value::Text(text)) => Some(Value::Binary(BASE64_STANDARD.decode(&**text).ok()?.into())),
        (Boolean, Value::Text(text)) => text.parse().ok().map(Value::Bool),
        (Float | Double, Value::Text(text)) if matches!(&**text, "NaN" | "Infinity" | "-Infinity") => {
            text.parse().ok().map(Value::Float)
        }
        (Int | Long | Float | Double | Decimal { .. }, Value::Text(text)) => {
            let number = JsonParser::default().parse(text.as_bytes()).ok();
            number.filter(|number| matches!(number, Value::Long(_) | Value::Number(_)))
        }
        _ => None,
    }
}
