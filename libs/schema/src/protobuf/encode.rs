//! Converts JSON to Protobuf. A field has its name in the schema, or its JSON name.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use prost::encoding::{WireType, encode_key, encode_varint};

use super::{Field, Kind, Label, Message, MessageId, Protobuf, UNKNOWN_FIELDS, WellKnown};
use crate::binary::put_zigzag;
use crate::decimal::Decimal;
use crate::error::alternatives;
use crate::json::{self, Json};
use crate::limits::DEPTH_MAX;
use crate::scalar::{INT32, INT64};
use crate::time::{SECOND, Temporal};
use crate::{Allowance, Encoded, Invalid, Payload, Problem};

impl Protobuf {
    pub(crate) fn encode(
        &self,
        document: &[u8],
        message: Option<&str>,
        coerce: bool,
        allowance: &Allowance,
    ) -> Result<Encoded, Invalid> {
        let (id, message_indexes) = self.find(message)?;
        let mut encoder = Encoder { schema: self, out: Vec::new(), coerce };
        encoder.message(id, &json::parse(document)?, 0)?;
        // This finds missing required fields, and checks the bytes of unknown ones.
        let payload = Payload { message_indexes: Some(&message_indexes), bytes: &encoder.out };
        self.validate_within(payload, allowance)?;
        Ok(Encoded { message_indexes, bytes: encoder.out })
    }
}

struct Encoder<'a> {
    schema: &'a Protobuf,
    out: Vec<u8>,
    coerce: bool,
}

impl Encoder<'_> {
    fn message(&mut self, id: MessageId, value: &Json<'_>, depth: usize) -> Result<(), Invalid> {
        let message = &self.schema.messages[id];
        match (message.well_known, &message.fields[..], value) {
            _ if depth > DEPTH_MAX => Err(Problem::TooDeep.into()),
            (Some(WellKnown::Wrapper | WellKnown::JsonContainer), [only], _) => {
                self.field(only, value, depth)
            }
            (Some(WellKnown::JsonValue), [null, number, string, boolean, object, array], _) => {
                let (field, value) = match value {
                    Json::Null => (null, &Json::Number("0")),
                    Json::Number(_) => (number, value),
                    Json::String(_) => (string, value),
                    Json::Bool(_) => (boolean, value),
                    Json::Object(_) => (object, value),
                    Json::Array(_) => (array, value),
                };
                self.field(field, value, depth)
            }
            (_, _, Json::Object(members)) => {
                let (values, unknown) = self.assign(message, members)?;
                for (at, (name, value)) in values {
                    self.field(&message.fields[at], value, depth).map_err(|error| error.in_field(name))?;
                }
                self.out.extend(unknown);
                Ok(())
            }
            (well_known, fields, _) => {
                for (field, part) in fields.iter().zip(parts(well_known, value, self.coerce)?) {
                    self.field(field, &Json::String(part.into()), depth)?;
                }
                Ok(())
            }
        }
    }

    /// The members by the position of their field, and the bytes of unknown fields.
    fn assign<'v>(
        &self,
        message: &Message,
        members: &'v [Member<'v>],
    ) -> Result<(Assigned<'v>, Vec<u8>), Invalid> {
        let (mut values, mut oneofs, mut unknown) = (Assigned::new(), Assigned::new(), Vec::new());
        for member @ (name, value) in members {
            let at = match message.positions.get(&**name) {
                Some(at) => *at,
                None if name == UNKNOWN_FIELDS => {
                    unknown.extend(bytes(value, false).map_err(|error| error.in_field(name))?);
                    continue;
                }
                None => return Err(Invalid::unknown_field(&message.name, name)),
            };
            let field = &message.fields[at];
            let is_json = |id: MessageId| self.schema.messages[id].well_known == Some(WellKnown::JsonValue);
            if *value == Json::Null
                && !matches!(field.kind, Kind::Message(id) if is_json(id) && !field.is_repeated())
            {
                continue;
            }
            if values.insert(at, member).is_some() {
                return Err(Invalid::repeated_field(name));
            }
            if let Some((other, _)) = field.oneof.and_then(|oneof| oneofs.insert(oneof, member)) {
                return Err(
                    Invalid::mismatch(format_args!("`{other}` of the same oneof is also set")).in_field(name)
                );
            }
        }
        Ok((values, unknown))
    }

    fn field(&mut self, field: &Field, value: &Json<'_>, depth: usize) -> Result<(), Invalid> {
        match (field.label, field.kind, value) {
            (Label::List, _, Json::Array(items)) if field.is_packed && !items.is_empty() => {
                let start = self.begin(field, WireType::LengthDelimited);
                for (at, item) in items.iter().enumerate() {
                    self.scalar(field.kind, item).map_err(|error| error.in_item(at))?;
                }
                self.insert_length(start);
            }
            (Label::List, _, Json::Array(items)) => {
                for (at, item) in items.iter().enumerate() {
                    self.item(field, item, depth).map_err(|error| error.in_item(at))?;
                }
            }
            (Label::Map, Kind::Message(entry), Json::Object(members)) => {
                for member in members {
                    let start = self.begin(field, WireType::LengthDelimited);
                    self.entry(entry, member, depth + 1).map_err(|error| error.in_field(&member.0))?;
                    self.insert_length(start);
                }
            }
            (Label::List, ..) => return Err(value.unexpected("an array")),
            (Label::Map, ..) => return Err(value.unexpected("an object")),
            (label, ..) => {
                let before = self.out.len();
                let start = self.item(field, value, depth)?;
                // Other encoders omit defaults too, and equal keys must have equal bytes.
                if label == Label::Implicit && self.out[start..].iter().all(|byte| *byte == 0) {
                    self.out.truncate(before);
                }
            }
        }
        Ok(())
    }

    fn entry(&mut self, id: MessageId, (key, value): &Member<'_>, depth: usize) -> Result<(), Invalid> {
        let (fields, key) = (&self.schema.messages[id].fields, Json::String((&**key).into()));
        let key = if fields[0].kind == Kind::Bool { Json::Bool(key.to_bool(true)?) } else { key };
        self.item(&fields[0], &key, depth)?;
        self.item(&fields[1], value, depth).map(drop)
    }

    /// Writes one value with its tag. Returns the position after the tag.
    fn item(&mut self, field: &Field, value: &Json<'_>, depth: usize) -> Result<usize, Invalid> {
        let start = self.begin(field, field.wire_type);
        match field.kind {
            Kind::Message(id) => self.message(id, value, depth + 1)?,
            kind => self.scalar(kind, value)?,
        }
        match field.wire_type {
            WireType::LengthDelimited => self.insert_length(start),
            WireType::StartGroup => encode_key(field.number, WireType::EndGroup, &mut self.out),
            _ => {}
        }
        Ok(start)
    }

    fn begin(&mut self, field: &Field, wire_type: WireType) -> usize {
        encode_key(field.number, wire_type, &mut self.out);
        self.out.len()
    }

    fn insert_length(&mut self, start: usize) {
        let length = self.out.len() - start;
        encode_varint(length as u64, &mut self.out);
        self.out[start..].rotate_left(length);
    }

    /// As in Protobuf's JSON format, any number may be written as a string.
    fn scalar(&mut self, kind: Kind, value: &Json<'_>) -> Result<(), Invalid> {
        let range = match kind {
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => INT64,
            Kind::Uint32 | Kind::Fixed32 => 0..=u32::MAX.into(),
            Kind::Uint64 | Kind::Fixed64 => 0..=u64::MAX.into(),
            _ => INT32,
        };
        let (out, integer) = (&mut self.out, || value.to_integer(range, true));
        match kind {
            Kind::Bool => out.push(value.to_bool(self.coerce)?.into()),
            Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 => encode_varint(integer()? as u64, out),
            Kind::Sint32 | Kind::Sint64 => put_zigzag(integer()? as i64, out),
            Kind::Fixed32 | Kind::Sfixed32 => out.extend((integer()? as u32).to_le_bytes()),
            Kind::Fixed64 | Kind::Sfixed64 => out.extend((integer()? as u64).to_le_bytes()),
            Kind::Float => out.extend(value.to_float(true)?.to_le_bytes()),
            Kind::Double => out.extend(value.to_double(true)?.to_le_bytes()),
            Kind::String => out.extend(value.to_text(self.coerce)?.as_bytes()),
            Kind::Bytes | Kind::Message(_) => out.extend(bytes(value, self.coerce)?),
            Kind::Enum(id) => {
                let known = &self.schema.enums[id];
                let named = value.as_str().and_then(|symbol| known.numbers.get(symbol));
                let unknown =
                    |_| value.unexpected(&alternatives(&mut known.symbols.values().map(|symbol| &**symbol)));
                encode_varint(
                    named.map_or_else(integer, |number| Ok((*number).into())).map_err(unknown)? as u64,
                    out,
                );
            }
        }
        Ok(())
    }
}

type Member<'a> = (std::borrow::Cow<'a, str>, Json<'a>);
type Assigned<'a> = BTreeMap<usize, &'a Member<'a>>;

/// The fields of a timestamp, a duration or a decimal that is written as one value.
fn parts(well_known: Option<WellKnown>, value: &Json<'_>, coerce: bool) -> Result<Vec<String>, Invalid> {
    Ok(match well_known {
        Some(WellKnown::Timestamp) => {
            let nanos = value.as_str().and_then(|text| Temporal::Timestamp.parse(text, coerce));
            let nanos = nanos.ok_or_else(|| value.unexpected(Temporal::Timestamp.example()))?;
            vec![nanos.div_euclid(SECOND).to_string(), nanos.rem_euclid(SECOND).to_string()]
        }
        Some(WellKnown::Duration) => {
            let nanos =
                value.as_str().and_then(|text| Decimal::parse(text.strip_suffix('s')?)?.to_integer(9));
            let nanos = nanos.ok_or_else(|| value.unexpected("a duration such as \"1.5s\""))?;
            vec![(nanos / SECOND).to_string(), (nanos % SECOND).to_string()]
        }
        Some(WellKnown::Decimal) => {
            let number =
                value.numeral().and_then(Decimal::parse).ok_or_else(|| value.unexpected("a decimal"))?;
            vec![
                BASE64_STANDARD.encode(number.to_bytes()),
                number.precision().max(1).to_string(),
                number.scale.to_string(),
            ]
        }
        _ => return Err(value.unexpected("an object")),
    })
}

/// Either alphabet of Base64, with or without padding, or an array of numbers.
fn bytes(value: &Json<'_>, coerce: bool) -> Result<Vec<u8>, Invalid> {
    if let Json::Array(bytes) = value {
        return bytes.iter().map(|byte| Ok(byte.to_integer(0..=255, false)? as u8)).collect();
    }
    let text = value.to_text(coerce)?.trim_end_matches('=').replace('-', "+").replace('_', "/");
    BASE64_STANDARD_NO_PAD.decode(text).map_err(|_| value.unexpected("bytes in Base64"))
}
