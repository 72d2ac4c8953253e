//! A record as a JSON object, as `caudal consume -f json` prints it and the console downloads it.

use serde::Serialize;

use crate::json_text::{json_optional, json_text};

/// The fields of the object.
#[derive(Debug, Serialize)]
pub struct Document<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_encoding: Option<&'static str>,
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_encoding: Option<&'static str>,
    headers: Vec<HeaderDocument>,
}

#[derive(Debug, Serialize)]
struct HeaderDocument {
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_encoding: Option<&'static str>,
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_encoding: Option<&'static str>,
}

impl<'a> Document<'a> {
    /// A record at a topic, partition and offset. Bytes that are not UTF-8 are encoded as base64, and marked.
    pub fn new<B: AsRef<[u8]>>(
        (topic, partition, offset): (&'a str, i32, i64),
        timestamp: i64,
        (key, value): (Option<&[u8]>, Option<&[u8]>),
        headers: impl Iterator<Item = (B, Option<B>)>,
    ) -> Document<'a> {
        let (key, key_encoding) = json_optional(key);
        let (value, value_encoding) = json_optional(value);
        let headers = headers.map(|(key, value)| {
            let (key, key_encoding) = json_text(key.as_ref());
            let (value, value_encoding) = json_optional(value.as_ref().map(AsRef::as_ref));
            HeaderDocument { key, key_encoding, value, value_encoding }
        });
        let headers = headers.collect();
        Document { topic, partition, offset, timestamp, key, key_encoding, value, value_encoding, headers }
    }

    /// Appends the object. `key` and `value` are JSON that takes the place of those fields, which must be null.
    pub fn write(&self, [key, value]: [Option<&str>; 2], out: &mut Vec<u8>) -> serde_json::Result<()> {
        if key.or(value).is_none() {
            return serde_json::to_writer(out, self);
        }
        // Inserted as text, so that numbers keep their digits. The value is first, because the key may contain such a field.
        let mut text = serde_json::to_string(self)?;
        for (name, json) in [("value", value), ("key", key)] {
            let Some(json) = json else { continue };
            let fields = format!(r#","{name}":{json},"{name}_encoding":"json""#);
            text = text.replacen(&format!(r#","{name}":null"#), &fields, 1);
        }
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }
}
