//! Reads Protobuf's wire format.
//!
//! `DynamicMessage` is not used, because it can take hundreds of times the size of a record before any limit applies.

use std::collections::BTreeMap;

use prost::encoding::WireType;
use prost_reflect::{FieldDescriptor, Kind};

use super::{Message, Protobuf, WellKnown};
use crate::binary::{Budget, Reader};
use crate::names::Name;
use crate::time::{SECOND, Temporal, TimeKind};
use crate::undecodable::Undecodable;
use crate::value::Value;

/// The member that keeps, in their wire format, the fields that the schema does not declare.
const UNKNOWN_FIELDS: &str = "_unknown_fields";

/// The encoding of the default value of every scalar type.
const ZEROS: [u8; 8] = [0; 8];

pub(super) struct Decoder<'a> {
    pub(super) schema: &'a Protobuf,
    pub(super) budget: Budget,
}

impl Decoder<'_> {
    /// Decodes a message. One that occurs in several parts is their concatenation.
    pub(super) fn message(
        &mut self,
        message: &Message,
        parts: &[Reader],
        depth: usize,
    ) -> Result<Value, Undecodable> {
        let mut occurrences = vec![Vec::<Reader>::new(); message.fields.len()];
        let mut unknown = Vec::new();
        // The member of each `oneof` that has occurred last. It replaces the others.
        let mut chosen = BTreeMap::new();
        for mut part in parts.iter().copied() {
            while !part.rest.is_empty() {
                let start = part.rest;
                let (number, wire_type) = key(&mut part)?;
                let content = self.content(&mut part, wire_type, depth)?;
                match message.positions.get(&number).map(|&at| (&message.fields[at].1, at)) {
                    Some((field, at)) if wire_type == wire_type_of(field) => {
                        let previous = message.oneofs[at].and_then(|oneof| chosen.insert(oneof, at));
                        if let Some(other) = previous.filter(|other| *other != at) {
                            occurrences[other].clear();
                        }
                        occurrences[at].push(content);
                    }
                    Some((field, at))
                        if wire_type == WireType::LengthDelimited && field.is_list() && !field.is_group() =>
                    {
                        let mut packed = content;
                        while !packed.rest.is_empty() {
                            occurrences[at].push(self.content(&mut packed, wire_type_of(field), depth)?);
                        }
                    }
                    _ => unknown.extend_from_slice(&start[..start.len() - part.rest.len()]),
                }
            }
        }
        let mut members = Vec::with_capacity(message.fields.len());
        for ((name, field), found) in message.fields.iter().zip(&occurrences) {
            self.budget.value(depth)?;
            self.budget.spend(name.text.len())?;
            members.push((name.clone(), self.field(field, found, depth + 1)?));
        }
        if !unknown.is_empty() {
            members.push((Name::plain(UNKNOWN_FIELDS), Value::Binary(unknown.into())));
            return Ok(Value::Object(members));
        }
        let single = match (message.well_known, &mut members[..]) {
            (Some(WellKnown::Wrapper | WellKnown::JsonContainer), [(_, only)]) => {
                Some(std::mem::replace(only, Value::Null))
            }
            (Some(WellKnown::JsonValue), [_null, kinds @ ..]) => {
                let set = kinds.iter_mut().map(|(_, value)| value).find(|value| **value != Value::Null);
                Some(set.map_or(Value::Null, |value| json_value(std::mem::replace(value, Value::Null))))
            }
            (Some(WellKnown::Timestamp), [(_, Value::Long(seconds)), (_, Value::Long(nanos))]) => {
                let nanos = i128::from(*seconds) * i128::from(SECOND) + i128::from(*nanos);
                Temporal::from_nanos(TimeKind::Timestamptz, nanos).map(Value::Temporal)
            }
            _ => None,
        };
        Ok(single.unwrap_or(Value::Object(members)))
    }

    /// Takes the bytes of one value, without a length or the end of a group.
    fn content<'a>(
        &mut self,
        reader: &mut Reader<'a>,
        wire_type: WireType,
        depth: usize,
    ) -> Result<Reader<'a>, Undecodable> {
        self.budget.value(depth)?;
        let mut start = *reader;
        match wire_type {
            WireType::ThirtyTwoBit => reader.take(4),
            WireType::SixtyFourBit => reader.take(8),
            WireType::LengthDelimited => reader.varint().and_then(|length| reader.take(length)),
            WireType::Varint => {
                reader.varint().and_then(|_| start.take(start.rest.len() - reader.rest.len()))
            }
            WireType::StartGroup => loop {
                let length = start.rest.len() - reader.rest.len();
                match key(reader)? {
                    (_, WireType::EndGroup) => return start.take(length),
                    (_, inner) => self.content(reader, inner, depth + 1)?,
                };
            },
            WireType::EndGroup => Err(reader.mismatch("the end of a group that did not begin")),
        }
    }

    fn field(
        &mut self,
        field: &FieldDescriptor,
        found: &[Reader],
        depth: usize,
    ) -> Result<Value, Undecodable> {
        if !field.is_list() && !field.is_map() {
            // The key and the value of a map entry always have a default.
            let is_absent =
                found.is_empty() && field.supports_presence() && !field.parent_message().is_map_entry();
            return if is_absent { self.absent(field) } else { self.item(field, found, depth) };
        }
        let items = found.chunks(1).map(|one| self.item(field, one, depth + 1));
        if field.is_list() {
            return items.collect::<Result<_, _>>().map(Value::List);
        }
        let entries = items.zip(found).map(|(entry, bytes)| {
            let pair =
                if let Value::Object(members) = entry? { <[_; 2]>::try_from(members).ok() } else { None };
            Ok(match pair.ok_or_else(|| bytes.mismatch("an invalid map entry"))? {
                [(_, Value::Text(key)), (_, value)] => (Name::plain(&key), value),
                [(_, key), (_, value)] => (Name::plain(&key.to_json()), value),
            })
        });
        entries.collect::<Result<_, _>>().map(Value::Object)
    }

    /// The default that a proto2 field declares, or else null. In a `oneof`, a default would hide which member is set.
    fn absent(&mut self, field: &FieldDescriptor) -> Result<Value, Undecodable> {
        use prost_reflect::Value as Declared;
        let declared = field.field_descriptor_proto().default_value.as_deref();
        let Some(text) = declared.filter(|_| field.containing_oneof().is_none()) else {
            return Ok(Value::Null);
        };
        self.budget.spend(text.len())?;
        Ok(match field.default_value() {
            Declared::Bool(value) => Value::Bool(value),
            Declared::I32(value) => Value::Long(value.into()),
            Declared::I64(value) => Value::Long(value),
            Declared::U32(value) => Value::Long(value.into()),
            Declared::U64(value) => unsigned(value),
            Declared::F32(value) => Value::Float(value),
            Declared::F64(value) => Value::Double(value),
            Declared::String(value) => Value::Text(value.into()),
            Declared::Bytes(value) => Value::Binary(value[..].into()),
            Declared::EnumNumber(_) => Value::Text(text.into()),
            Declared::Message(_) | Declared::List(_) | Declared::Map(_) => Value::Null,
        })
    }

    /// Decodes a single value. As Protobuf specifies, the last occurrence of a scalar counts.
    fn item(
        &mut self,
        field: &FieldDescriptor,
        found: &[Reader],
        depth: usize,
    ) -> Result<Value, Undecodable> {
        let default = if wire_type_of(field) == WireType::LengthDelimited { &[] } else { &ZEROS[..] };
        let mut last = found.last().copied().unwrap_or(Reader::new(default));
        Ok(match field.kind() {
            Kind::Message(message) => self.message(self.schema.message(&message), found, depth)?,
            Kind::Enum(symbols) => {
                let number = last.varint()? as i32;
                let symbol = symbols
                    .get_value(number)
                    .map_or_else(|| number.to_string(), |symbol| symbol.name().to_owned());
                self.budget.spend(symbol.len())?;
                Value::Text(symbol.into())
            }
            Kind::Bool => Value::Bool(last.varint()? != 0),
            // Some encoders write a negative int32 in five bytes instead of ten.
            Kind::Int32 => Value::Long(
                last.varint()
                    .map(|n| u32::try_from(n).map_or(n.cast_signed(), |n| n.cast_signed().into()))?,
            ),
            Kind::Int64 => Value::Long(last.varint()?.cast_signed()),
            Kind::Uint32 | Kind::Uint64 => unsigned(last.varint()?),
            Kind::Sint32 | Kind::Sint64 => Value::Long(last.zigzag()?),
            Kind::Fixed32 => Value::Long(u32::from_le_bytes(last.array()?).into()),
            Kind::Sfixed32 => Value::Long(i32::from_le_bytes(last.array()?).into()),
            Kind::Fixed64 => unsigned(u64::from_le_bytes(last.array()?)),
            Kind::Sfixed64 => Value::Long(i64::from_le_bytes(last.array()?)),
            Kind::Float => Value::Float(f32::from_le_bytes(last.array()?)),
            Kind::Double => Value::Double(f64::from_le_bytes(last.array()?)),
            Kind::String => Value::Text(last.text()?.into()),
            Kind::Bytes => Value::Binary(last.rest.into()),
        })
    }
}

fn unsigned(number: u64) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Long)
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

fn key(reader: &mut Reader) -> Result<(u32, WireType), Undecodable> {
    let key = reader.varint()?;
    let number = u32::try_from(key >> 3).ok().filter(|number| *number > 0);
    number.zip(WireType::try_from(key & 7).ok()).ok_or_else(|| reader.mismatch("an invalid field tag"))
}

fn wire_type_of(field: &FieldDescriptor) -> WireType {
    if field.is_group() { WireType::StartGroup } else { field.kind().wire_type() }
}
