//! Reads Protobuf's wire format.
//!
//! `DynamicMessage` is not used, because it can take hundreds of times the size of a record before any limit applies.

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
        let mut occurrences = vec![Vec::new(); message.fields.len()];
        let mut unknown = Vec::new();
        for mut part in parts.iter().copied() {
            while !part.rest.is_empty() {
                let start = part.rest;
                let (number, wire_type) = key(&mut part)?;
                let content = self.content(&mut part, wire_type, depth)?;
                match message.positions.get(&number).map(|&at| (&message.fields[at].1, &mut occurrences[at]))
                {
                    Some((field, found)) if wire_type == wire_type_of(field) => found.push(content),
                    Some((field, found))
                        if wire_type == WireType::LengthDelimited && field.is_list() && !field.is_group() =>
                    {
                        let mut packed = content;
                        while !packed.rest.is_empty() {
                            found.push(self.content(&mut packed, wire_type_of(field), depth)?);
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
            (Some(WellKnown::Wrapper), [(_, only)]) => Some(std::mem::replace(only, Value::Null)),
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
            return if is_absent { Ok(Value::Null) } else { self.item(field, found, depth) };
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

    /// Decodes a single value. As Protobuf specifies, the last occurrence of a scalar counts.
    fn item(
        &mut self,
        field: &FieldDescriptor,
        found: &[Reader],
        depth: usize,
    ) -> Result<Value, Undecodable> {
        let default = if wire_type_of(field) == WireType::LengthDelimited { &[] } else { &ZEROS[..] };
        let mut last = found.last().copied().unwrap_or(Reader::new(default));
        let unsigned =
            |n: u64| i64::try_from(n).map_or_else(|_| Value::Number(n.to_string().into()), Value::Long);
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

fn key(reader: &mut Reader) -> Result<(u32, WireType), Undecodable> {
    let key = reader.varint()?;
    let number = u32::try_from(key >> 3).ok().filter(|number| *number > 0);
    number.zip(WireType::try_from(key & 7).ok()).ok_or_else(|| reader.mismatch("an invalid field tag"))
}

fn wire_type_of(field: &FieldDescriptor) -> WireType {
    if field.is_group() { WireType::StartGroup } else { field.kind().wire_type() }
}
