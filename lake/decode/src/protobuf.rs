//! Converts Protobuf records to values, and their message types to shapes.

use std::sync::{Arc, OnceLock};

use caudal_schema::protobuf::{
    self, Decoder, Field, Kind, Label, Message, MessageId, Reader, UNKNOWN_FIELDS, WellKnown,
};
use caudal_schema::{Invalid, Payload, Reference, Scalar, SchemaError};
use iceberg::spec::PrimitiveType;

use crate::names::{Name, Tag};
use crate::shape::{Decoded, Expansion, Shape};
use crate::time::{SECOND, Temporal, TimeKind};
use crate::undecodable::Undecodable;
use crate::value::{Members, Value};

/// What a message type means for a table.
#[derive(Debug)]
struct Mapping {
    /// The name and the position of each field.
    members: Vec<(Arc<Name>, usize)>,
    shape: OnceLock<Shape>,
}

impl Mapping {
    fn new(message: &Message) -> Mapping {
        let name = |field: &Field| Name {
            text: (*field.name).into(),
            aliases: Vec::new(),
            tag: Some(Tag { message: (*message.name).into(), number: field.number }),
        };
        Mapping {
            members: message.fields.iter().map(name).map(Arc::new).zip(0..).collect(),
            shape: OnceLock::new(),
        }
    }
}

/// A compiled `.proto` file.
#[derive(Debug)]
pub(crate) struct Protobuf {
    schema: protobuf::Protobuf,
    /// One for each message type of the schema.
    mappings: Vec<Mapping>,
}

impl Protobuf {
    pub(crate) fn compile(text: &str, references: &[Reference]) -> Result<Protobuf, SchemaError> {
        let schema = protobuf::Protobuf::parse_registered(text, references)?;
        Ok(Protobuf { mappings: schema.messages().iter().map(Mapping::new).collect(), schema })
    }

    pub(crate) fn validate(&self, payload: Payload) -> Result<(), Undecodable> {
        Ok(self.schema.validate(payload)?)
    }

    pub(crate) fn decode(&self, payload: Payload) -> Result<Decoded, Undecodable> {
        let (id, message) = self.schema.select(payload)?;
        let mut value = Builder { file: self, decoder: Decoder::new(&self.schema, payload) }.message(
            id,
            &[message],
            0,
        )?;
        let shape = self.mappings[id].shape.get_or_init(|| self.shape(id, &mut Expansion::default()));
        shape.convert(&mut value);
        Ok(Decoded { value: Some(value), shape: Some(shape.clone()) })
    }

    fn shape(&self, id: MessageId, expansion: &mut Expansion) -> Shape {
        let message = &self.schema.messages()[id];
        match (message.well_known, &message.fields[..]) {
            (Some(WellKnown::Timestamp), _) => Shape::Primitive(PrimitiveType::Timestamptz),
            (Some(WellKnown::Decimal), _) => Shape::VariableDecimal,
            (Some(WellKnown::JsonContainer | WellKnown::JsonValue), _) => Shape::Json,
            (Some(WellKnown::Wrapper), [only]) => self.item_shape(only, expansion),
            (_, fields) => expansion.of_struct(id, &self.mappings[id].members, |at, expansion| {
                self.field_shape(&fields[*at], expansion)
            }),
        }
    }

    fn field_shape(&self, field: &Field, expansion: &mut Expansion) -> Shape {
        match (field.label, field.kind) {
            (Label::Map, Kind::Message(entry))
                if let Some(value) = self.schema.messages()[entry].field(2) =>
            {
                expansion.nested(|expansion| Shape::Map(self.item_shape(value, expansion).into()))
            }
            (Label::List, _) => {
                expansion.nested(|expansion| Shape::List(self.item_shape(field, expansion).into()))
            }
            _ => self.item_shape(field, expansion),
        }
    }

    fn item_shape(&self, field: &Field, expansion: &mut Expansion) -> Shape {
        Shape::Primitive(match field.kind {
            Kind::Message(id) => return self.shape(id, expansion),
            Kind::Bool => PrimitiveType::Boolean,
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => PrimitiveType::Int,
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => PrimitiveType::Long,
            Kind::Uint64 | Kind::Fixed64 => PrimitiveType::Decimal { precision: 20, scale: 0 },
            Kind::Float => PrimitiveType::Float,
            Kind::Double => PrimitiveType::Double,
            Kind::String | Kind::Enum(_) => PrimitiveType::String,
            Kind::Bytes => PrimitiveType::Binary,
        })
    }
}

struct Builder<'a> {
    file: &'a Protobuf,
    decoder: Decoder<'a>,
}

impl<'a> Builder<'a> {
    fn message(&mut self, id: MessageId, parts: &[Reader<'a>], depth: usize) -> Result<Value, Invalid> {
        let (message, found) =
            (&self.file.schema.messages()[id], self.decoder.occurrences(id, parts, depth)?);
        let mut members = Vec::with_capacity(message.fields.len());
        for (name, at) in &self.file.mappings[id].members {
            self.decoder.enter(&message.fields[*at], depth)?;
            members.push((name.clone(), self.field(&message.fields[*at], &found.fields[*at], depth + 1)?));
        }
        if !found.unknown.is_empty() {
            members.push((Name::plain(UNKNOWN_FIELDS), Value::Binary(found.unknown.into())));
            return Ok(Value::Object(members));
        }
        Ok(message.well_known.and_then(|kind| single(kind, &mut members)).unwrap_or(Value::Object(members)))
    }

    fn field(&mut self, field: &'a Field, found: &[Reader<'a>], depth: usize) -> Result<Value, Invalid> {
        let each = found.chunks(1);
        Ok(match field.label {
            Label::List => {
                Value::List(each.map(|one| self.item(field, one, depth + 1)).collect::<Result<_, _>>()?)
            }
            Label::Map => {
                Value::Object(each.map(|one| self.entry(field, one, depth + 1)).collect::<Result<_, _>>()?)
            }
            Label::Optional | Label::Required if found.is_empty() => self.decoder.absent(field)?.into(),
            _ => self.item(field, found, depth)?,
        })
    }

    fn entry(
        &mut self,
        field: &Field,
        one: &[Reader<'a>],
        depth: usize,
    ) -> Result<(Arc<Name>, Value), Invalid> {
        let pair = if let Value::Object(members) = self.item(field, one, depth)? {
            <[_; 2]>::try_from(members).ok()
        } else {
            None
        };
        Ok(match pair.ok_or_else(|| one[0].malformed("an invalid map entry"))? {
            [(_, Value::Text(key)), (_, value)] => (Name::plain(&key), value),
            [(_, key), (_, value)] => (Name::plain(&key.to_json()), value),
        })
    }

    fn item(&mut self, field: &Field, found: &[Reader<'a>], depth: usize) -> Result<Value, Invalid> {
        if let Kind::Message(id) = field.kind {
            return self.message(id, found, depth);
        }
        Ok(match (field.kind, self.decoder.scalar(field, found)?) {
            (Kind::Enum(_), Scalar::Long(number)) => Value::Text(number.to_string().into()),
            (_, value) => value.into(),
        })
    }
}

/// The value that a well-known message stands for.
fn single(kind: WellKnown, members: &mut Members) -> Option<Value> {
    match (kind, &mut members[..]) {
        (WellKnown::Wrapper | WellKnown::JsonContainer, [(_, only)]) => {
            Some(std::mem::replace(only, Value::Null))
        }
        (WellKnown::JsonValue, [_null, kinds @ ..]) => {
            let set = kinds.iter_mut().map(|(_, value)| value).find(|value| **value != Value::Null);
            Some(set.map_or(Value::Null, |value| json_value(std::mem::replace(value, Value::Null))))
        }
        (WellKnown::Timestamp, [(_, Value::Long(seconds)), (_, Value::Long(nanos))]) => {
            let nanos = i128::from(*seconds) * i128::from(SECOND) + i128::from(*nanos);
            Temporal::from_nanos(TimeKind::Timestamptz, nanos).map(Value::Temporal)
        }
        _ => None,
    }
}

/// A `Struct` stores all numbers as doubles. As in Protobuf's JSON format, an integer has no fraction.
fn json_value(value: Value) -> Value {
    match value {
        Value::Double(number) if number.fract() == 0.0 && number.abs() <= 2f64.powi(53) => {
            Value::Long(number as i64)
        }
        other => other,
    }
}
