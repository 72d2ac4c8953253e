//! Decodes values that contain no schema id.

use std::sync::Arc;

use serde_json::Value;

use crate::{Format, JsonForm, Payload, Schema};

/// Converts a value to JSON with the first of these schemas that reads it, and returns that schema's id.
///
/// # Errors
/// None of them reads it, and the error is that of the first. Or two read it differently: Avro has no field tags, so another
/// version may read the same bytes into other fields.
pub fn decode_bare(
    versions: &[(i32, Arc<Schema>)],
    bytes: &[u8],
    form: JsonForm,
) -> Result<(i32, String), String> {
    let (mut rest, mut error) = (versions.iter(), None);
    while let Some((id, schema)) = rest.next() {
        let json = match schema.decode_as(Payload::bare(bytes), form) {
            Ok(json) => json,
            Err(why) => {
                error.get_or_insert_with(|| format!("schema {id}: {why}"));
                continue;
            }
        };
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
        let differs = |other: &Schema| {
            let decoded = other.decode_as(Payload::bare(bytes), form);
            decoded.is_ok_and(|it| it != json && disagree(&parse(&it), &parse(&json)))
        };
        return match rest.find(|(_, other)| schema.format() == Format::Avro && differs(other)) {
            Some((other, _)) => {
                Err(format!("it has no schema id, and schemas {id} and {other} read it differently"))
            }
            None => Ok((*id, json)),
        };
    }
    Err(error.unwrap_or_else(|| "it has no schema id, and the topic's subject has no schema".to_owned()))
}

/// Whether a field has different values. A renamed field does not count, nor does the wrapper of a union that has grown.
fn disagree(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            one.iter().any(|(name, value)| other.get(name).is_some_and(|it| disagree(value, it)))
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() != other.len() || one.iter().zip(other).any(|(one, other)| disagree(one, other))
        }
        (Value::Object(wrapper), bare) | (bare, Value::Object(wrapper)) => {
            wrapper.values().all(|it| disagree(it, bare))
        }
        _ => one != other,
    }
}
