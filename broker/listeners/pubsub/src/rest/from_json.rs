//! Converts JSON to Protobuf, for the types of fields that `pubsub.proto` has.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use caudal_broker_api::errors::{check_count, shown};
use prost::Message;
use prost::encoding::{bytes, int32, string};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{Duration, FieldDescriptorProto, FieldMask, Timestamp};
use serde_json::{Map, Value};
use tonic::Status;

use super::schema::{self, DURATION, FIELD_MASK, TIMESTAMP};
use crate::limits::{JSON_CONTAINERS_MAX, JSON_VALUES_MAX};
use crate::status::{failed, invalid};

/// Pub/Sub's fields that are output only, or that select the default.
const IGNORED: [&str; 4] = ["state", "satisfies_pzs", "analytics_hub_subscription_info", "pubsub_wrapper"];

/// An empty body is an empty object.
pub(super) fn parse(json: &[u8]) -> Result<Map<String, Value>, Status> {
    check_size(json)?;
    match serde_json::from_slice(json) {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(Value::Null) => Ok(Map::new()),
        Ok(_) => Err(invalid("request", "expected a JSON object")),
        Err(_) if json.trim_ascii().is_empty() => Ok(Map::new()),
        Err(error) => Err(invalid("request", format!("it is not valid JSON: {error}"))),
    }
}

/// Counts the values before they are parsed, when each takes many times its bytes.
fn check_size(json: &[u8]) -> Result<(), Status> {
    let (mut commas, mut containers, mut is_text, mut is_escaped) = (0, 0, false, false);
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'"' => is_text = !is_text,
            _ if is_text => is_escaped = *byte == b'\\',
            b',' => commas += 1,
            b'{' | b'[' => containers += 1,
            _ => {}
        }
    }
    check_count("JSON objects and arrays", containers, JSON_CONTAINERS_MAX).map_err(failed)?;
    check_count("JSON values", commas + containers, JSON_VALUES_MAX).map_err(failed)
}

pub(super) fn message(type_name: &str, fields: &Map<String, Value>) -> Result<Vec<u8>, Status> {
    let mut out = Vec::new();
    for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        match schema::field(type_name, name).filter(|field| !IGNORED.contains(&field.name())) {
            Some(field) if schema::is_map(field) => map(field, value, &mut out)?,
            Some(field) if field.label() == Label::Repeated => {
                for item in value.as_array().ok_or_else(|| invalid(field.name(), "expected an array"))? {
                    single(field, item, &mut out)?;
                }
            }
            Some(field) => single(field, value, &mut out)?,
            None if IGNORED.contains(&snake_case(name).as_str()) => {}
            None => {
                let message = type_name.trim_start_matches('.');
                return Err(invalid("request", format!("{message} has no field {:?}", shown(name))));
            }
        }
    }
    Ok(out)
}

fn map(field: &FieldDescriptorProto, value: &Value, out: &mut Vec<u8>) -> Result<(), Status> {
    let wrong = || invalid(field.name(), "expected an object whose values are strings");
    for (key, value) in value.as_object().ok_or_else(wrong)? {
        let Value::String(value) = value else { return Err(wrong()) };
        let mut entry = Vec::new();
        string::encode(1, key, &mut entry);
        string::encode(2, value, &mut entry);
        bytes::encode(field.number().unsigned_abs(), &entry, out);
    }
    Ok(())
}

fn single(field: &FieldDescriptorProto, value: &Value, out: &mut Vec<u8>) -> Result<(), Status> {
    let expected = |what: &str| invalid(field.name(), format!("expected {what}"));
    let (tag, text) = (field.number().unsigned_abs(), value.as_str());
    let content = match (field.r#type(), field.type_name()) {
        (Type::Bool, _) => {
            let flag = value.as_bool().or_else(|| text?.parse().ok());
            int32::encode(tag, &i32::from(flag.ok_or_else(|| expected("true or false"))?), out);
            return Ok(());
        }
        (Type::Int32, _) => {
            let number =
                value.as_f64().or_else(|| text?.parse().ok()).filter(|it| f64::from(*it as i32) == *it);
            int32::encode(tag, &(number.ok_or_else(|| expected("a 32-bit integer"))? as i32), out);
            return Ok(());
        }
        (Type::String, _) => text.map(Vec::from).ok_or("a string"),
        (Type::Bytes, _) if field.name() == "data" => text.and_then(binary).ok_or("a string in base64"),
        // An unsupported message, which its handler rejects unless it is empty.
        (Type::Bytes, _) => value.as_object().map(|fields| vec![0; fields.len()]).ok_or("an object"),
        (_, DURATION) => text.and_then(duration).ok_or("a duration such as \"600s\""),
        (_, TIMESTAMP) => text.and_then(timestamp).ok_or("a time such as \"2026-01-31T23:59:59Z\""),
        (_, FIELD_MASK) if text.is_some() => text.and_then(mask).ok_or("fewer fields"),
        (_, type_name) => Ok(message(type_name, value.as_object().ok_or_else(|| expected("an object"))?)?),
    };
    bytes::encode(tag, &content.map_err(expected)?, out);
    Ok(())
}

fn binary(text: &str) -> Option<Vec<u8>> {
    let text = text.trim_end_matches('=');
    STANDARD_NO_PAD.decode(text).or_else(|_| URL_SAFE_NO_PAD.decode(text)).ok()
}

fn duration(text: &str) -> Option<Vec<u8>> {
    Some(Some(text).filter(|text| text.is_ascii())?.parse::<Duration>().ok()?.encode_to_vec())
}

fn timestamp(text: &str) -> Option<Vec<u8>> {
    let time: jiff::Timestamp = text.parse().ok()?;
    Some(Timestamp { seconds: time.as_second(), nanos: time.subsec_nanosecond() }.encode_to_vec())
}

fn mask(text: &str) -> Option<Vec<u8>> {
    let paths = text.split(',').map(str::trim).filter(|path| !path.is_empty());
    (paths.clone().count() <= JSON_VALUES_MAX)
        .then(|| FieldMask { paths: paths.map(snake_case).collect() }.encode_to_vec())
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for character in name.chars() {
        snake.extend(character.is_ascii_uppercase().then_some('_'));
        snake.push(character.to_ascii_lowercase());
    }
    snake
}
