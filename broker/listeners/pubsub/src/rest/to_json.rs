//! Converts Protobuf to JSON, for the types of fields that responses have.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost::encoding::{decode_key, decode_varint};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{Duration, FieldDescriptorProto, Timestamp};
use serde_json::{Map, Value};

use super::schema::{self, DURATION, TIMESTAMP};
use crate::wire;

/// Both encodings omit the fields that have their default values.
pub(super) fn message(type_name: &str, mut bytes: &[u8]) -> Option<Value> {
    let (fields, mut object) = (schema::fields(type_name), Map::new());
    while !bytes.is_empty() {
        let (tag, _) = decode_key(&mut bytes).ok()?;
        let field = fields.iter().find(|field| field.number().unsigned_abs() == tag)?;
        let (value, entry) = (single(field, &mut bytes)?, object.entry(field.json_name()));
        if field.label() != Label::Repeated {
            entry.or_insert(value);
        } else if schema::is_map(field) {
            let [key, value] = ["key", "value"].map(|part| value[part].as_str().unwrap_or_default());
            entry.or_insert(Value::Null)[key] = value.into();
        } else {
            entry.or_insert(Value::Array(Vec::new())).as_array_mut()?.push(value);
        }
    }
    Some(object.into())
}

fn single(field: &FieldDescriptorProto, bytes: &mut &[u8]) -> Option<Value> {
    // The value itself, or its length.
    let number = decode_varint(bytes).ok()?;
    let content = match field.r#type() {
        Type::Bool => return Some((number != 0).into()),
        Type::Int32 => return Some((number as i32).into()),
        Type::Enum => return Some(wire::State::try_from(number as i32).ok()?.as_str_name().into()),
        _ => bytes.split_off(..usize::try_from(number).ok()?)?,
    };
    Some(match (field.r#type(), field.type_name()) {
        (Type::String, _) => str::from_utf8(content).ok()?.into(),
        (Type::Bytes, _) => STANDARD.encode(content).into(),
        (_, DURATION) => Duration::decode(content).ok()?.to_string().into(),
        (_, TIMESTAMP) => Timestamp::decode(content).ok()?.to_string().into(),
        (_, type_name) => message(type_name, content)?,
    })
}
