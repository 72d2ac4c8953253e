//! Reads the values of a message field by field, whatever their order on the wire.

use prost::encoding::WireType;
use prost_reflect::Value;

use super::wire::{content, key};
use super::{Field, Kind, MessageId, Protobuf};
use crate::binary::{Budget, Reader};
use crate::{Invalid, Payload, Scalar};

/// The encoding of the default value of every numeric type.
const ZEROS: [u8; 8] = [0; 8];

/// The encoded values of a message.
#[derive(Debug)]
pub struct Occurrences<'a> {
    /// Those of each declared field.
    pub fields: Vec<Vec<Reader<'a>>>,
    /// The others, in their wire format.
    pub unknown: Vec<u8>,
}

/// Reads one payload, and bounds the depth and the memory of what the caller builds from it.
#[derive(Debug)]
pub struct Decoder<'a> {
    schema: &'a Protobuf,
    budget: Budget,
}

impl<'a> Decoder<'a> {
    /// A decoder for the message that [`Protobuf::select`] finds in the payload.
    pub fn new(schema: &'a Protobuf, payload: Payload<'_>) -> Decoder<'a> {
        Decoder { schema, budget: Budget::of_memory(payload.bytes.len()) }
    }

    /// Splits a message into fields. One that occurs in several parts is their concatenation.
    pub fn occurrences(
        &mut self,
        id: MessageId,
        parts: &[Reader<'a>],
        depth: usize,
    ) -> Result<Occurrences<'a>, Invalid> {
        let message = &self.schema.messages[id];
        let mut found = Occurrences { fields: vec![Vec::new(); message.fields.len()], unknown: Vec::new() };
        // The member of each `oneof` that has occurred last. It replaces the others.
        let mut chosen = vec![None; message.oneofs.len()];
        for mut part in parts.iter().copied() {
            while !part.rest.is_empty() {
                let start = part.rest;
                let (number, wire_type) = key(&mut part)?;
                self.budget.value(depth)?;
                let mut value = content(&mut part, None, wire_type, depth)?;
                match message.position(number).map(|at| (&message.fields[at], at)) {
                    Some((field, at)) if wire_type == field.wire_type => {
                        let previous = field.oneof.and_then(|oneof| chosen[oneof].replace(at));
                        if let Some(other) = previous.filter(|other| *other != at) {
                            found.fields[other].clear();
                        }
                        found.fields[at].push(value);
                    }
                    Some((field, at)) if field.is_packed_as(wire_type) => {
                        while !value.rest.is_empty() {
                            self.budget.value(depth)?;
                            found.fields[at].push(content(&mut value, None, field.wire_type, depth)?);
                        }
                    }
                    _ => found.unknown.extend_from_slice(&start[..start.len() - part.rest.len()]),
                }
            }
        }
        Ok(found)
    }

    /// Accounts for a field. Call it for every field of a message, even an absent one.
    pub fn enter(&mut self, field: &Field, depth: usize) -> Result<(), Invalid> {
        self.budget.value(depth)?;
        self.budget.spend(field.name.len())
    }

    /// The default that a proto2 field declares, or else null. In a `oneof`, a default would hide which member is set.
    pub fn absent(&mut self, field: &'a Field) -> Result<Scalar<'a>, Invalid> {
        Ok(match field.default.as_deref().filter(|_| field.oneof.is_none()) {
            Some(&Value::Bool(value)) => Scalar::Bool(value),
            Some(&Value::I32(value)) => Scalar::Long(value.into()),
            Some(&Value::I64(value)) => Scalar::Long(value),
            Some(&Value::U32(value)) => Scalar::Unsigned(value.into()),
            Some(&Value::U64(value)) => Scalar::Unsigned(value),
            Some(&Value::F32(value)) => Scalar::Float(value),
            Some(&Value::F64(value)) => Scalar::Double(value),
            Some(Value::String(text)) => self.budget.spend(text.len()).map(|()| Scalar::Text(text))?,
            Some(Value::Bytes(bytes)) => self.budget.spend(bytes.len()).map(|()| Scalar::Bytes(bytes))?,
            _ => Scalar::Null,
        })
    }

    /// The last occurrence, or the type's default. Integers are not truncated to 32 bits, an enum value without a symbol is a
    /// number, and a message is its bytes.
    pub fn scalar(&mut self, field: &Field, found: &[Reader<'a>]) -> Result<Scalar<'a>, Invalid> {
        let default = if field.wire_type == WireType::LengthDelimited { &[] } else { &ZEROS[..] };
        let mut last = found.last().copied().unwrap_or(Reader::new(default));
        Ok(match field.kind {
            Kind::Enum(id) => {
                let number = last.varint()? as i32;
                match self.schema.enums[id].symbols.get(&number) {
                    Some(symbol) => self.budget.spend(symbol.len()).map(|()| Scalar::Text(symbol))?,
                    None => Scalar::Long(number.into()),
                }
            }
            Kind::Bool => Scalar::Bool(last.varint()? != 0),
            // Some encoders write a negative int32 in five bytes instead of ten.
            Kind::Int32 => Scalar::Long(
                last.varint()
                    .map(|n| u32::try_from(n).map_or(n.cast_signed(), |n| n.cast_signed().into()))?,
            ),
            Kind::Int64 => Scalar::Long(last.varint()?.cast_signed()),
            Kind::Uint32 | Kind::Uint64 => Scalar::Unsigned(last.varint()?),
            Kind::Sint32 | Kind::Sint64 => Scalar::Long(last.zigzag()?),
            Kind::Fixed32 => Scalar::Unsigned(u32::from_le_bytes(last.array()?).into()),
            Kind::Sfixed32 => Scalar::Long(i32::from_le_bytes(last.array()?).into()),
            Kind::Fixed64 => Scalar::Unsigned(u64::from_le_bytes(last.array()?)),
            Kind::Sfixed64 => Scalar::Long(i64::from_le_bytes(last.array()?)),
            Kind::Float => Scalar::Float(f32::from_le_bytes(last.array()?)),
            Kind::Double => Scalar::Double(f64::from_le_bytes(last.array()?)),
            Kind::String => Scalar::Text(last.text()?),
            Kind::Bytes | Kind::Message(_) => Scalar::Bytes(last.rest),
        })
    }
}
