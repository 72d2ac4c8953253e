//! A record as a JSON object, as `caudal consume -f json` prints it and the console downloads it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use crate::json_text::{json_optional, json_text, write_string};

/// The fields of the object, for use within other serialised types. [`write_document`] produces the same text much faster.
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
}

/// Appends the object of a [`Document`]. `key_json` and `value_json` take the place of the stored key and value. They are inserted
/// as text, so that numbers keep their digits.
pub fn write_document<B: AsRef<[u8]>>(
    position: (&str, i32, i64),
    timestamp: i64,
    (key, value): (Option<&[u8]>, Option<&[u8]>),
    [key_json, value_json]: [Option<&str>; 2],
    headers: impl Iterator<Item = (B, Option<B>)>,
    out: &mut Vec<u8>,
) {
    write_position(position, timestamp, out);
    write_pair([(key, key_json), (value, value_json)], out);

    out.extend_from_slice(br#","headers":["#);
    for (index, (key, value)) in headers.enumerate() {
        out.extend_from_slice(if index == 0 { b"{" } else { b",{" });
        write_pair([(Some(key.as_ref()), None), (value.as_ref().map(AsRef::as_ref), None)], out);
        out.push(b'}');
    }
    out.extend_from_slice(b"]}");
}

/// Begins the object. This function and the next are not generic, so they are compiled with this crate, which is optimised for speed.
fn write_position((topic, partition, offset): (&str, i32, i64), timestamp: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(br#"{"topic":"#);
    write_string(topic, out);

    let numbers =
        [(r#","partition":"#, partition.into()), (r#","offset":"#, offset), (r#","timestamp":"#, timestamp)];
    for (name, number) in numbers {
        out.extend_from_slice(name.as_bytes());
        serde_json::to_writer(&mut *out, &number).expect("invariant: a Vec accepts all writes");
    }
    out.push(b',');
}

/// The stored bytes of a key or a value, and the JSON that takes their place.
type Content<'a> = (Option<&'a [u8]>, Option<&'a str>);

/// Appends the fields `key` and `value`, each with its encoding if it has one.
fn write_pair([key, value]: [Content<'_>; 2], out: &mut Vec<u8>) {
    out.extend_from_slice(br#""key":"#);
    write_content(key, br#","key_encoding":"#, out);
    out.extend_from_slice(br#","value":"#);
    write_content(value, br#","value_encoding":"#, out);
}

fn write_content(content: Content<'_>, encoding_field: &[u8], out: &mut Vec<u8>) {
    let encoding = match content {
        (_, Some(json)) => {
            out.extend_from_slice(json.as_bytes());
            r#""json""#
        }
        (None, None) => return out.extend_from_slice(b"null"),
        (Some(bytes), None) => {
            if let Ok(text) = str::from_utf8(bytes) {
                return write_string(text, out);
            }
            write_string(&STANDARD.encode(bytes), out);
            r#""base64""#
        }
    };
    out.extend_from_slice(encoding_field);
    out.extend_from_slice(encoding.as_bytes());
}
