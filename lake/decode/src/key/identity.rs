//! The canonical form of a key. A typed value and its JSON text, which is what a Debezium table stores, have the same one.

use bytes::{BufMut, BytesMut};

use crate::number;
use crate::value::Value;

/// Writes the identity of a key. A single value with a schema equals the key that consists of its JSON text.
pub(super) fn write(bytes: &[u8], decoded: Option<&mut Value>, out: &mut BytesMut) {
    if out.capacity() < 256 {
        out.reserve(16 << 10);
    }
    match decoded {
        Some(fields @ Value::Object(_)) => write_value(fields, out),
        Some(single) => {
            let text = number_text(single).map_or_else(|| single.to_json(), |text| number::canonical(&text));
            write_bytes(b'b', text.as_bytes(), out);
        }
        None => write_bytes(b'b', bytes, out),
    }
}

fn write_value(value: &mut Value, out: &mut BytesMut) {
    match value {
        Value::Long(long) => write_bytes(b'i', &long.to_le_bytes(), out),
        Value::Text(text) => write_bytes(b's', text.as_bytes(), out),
        Value::Null | Value::Bool(_) => write_bytes(b'l', value.to_json().as_bytes(), out),
        Value::List(elements) => {
            out.put_u8(b'[');
            elements.iter_mut().for_each(|element| write_value(element, out));
            out.put_u8(b']');
        }
        Value::Object(members) => {
            members.sort_by(|(a, _), (b, _)| a.text.cmp(&b.text));
            out.put_u8(b'{');
            for (name, member) in members {
                write_bytes(b's', name.text.as_bytes(), out);
                write_value(member, out);
            }
            out.put_u8(b'}');
        }
        _ => match number_text(value).map(|text| number::canonical(&text)) {
            Some(text) if let Ok(long) = text.parse() => write_value(&mut Value::Long(long), out),
            Some(text) => write_bytes(b'n', text.as_bytes(), out),
            None => write_bytes(b's', value.to_json().trim_matches('"').as_bytes(), out),
        },
    }
}

/// The text of a finite number that is not a [`Value::Long`].
fn number_text(value: &Value) -> Option<String> {
    let is_number = matches!(value, Value::Number(_) | Value::Float(_) | Value::Double(_));
    is_number.then(|| value.to_json()).filter(|text| !text.starts_with('"'))
}

fn write_bytes(tag: u8, bytes: &[u8], out: &mut BytesMut) {
    let [a, b, c, d] = (bytes.len() as u32).to_le_bytes();
    out.extend_from_slice(&[tag, a, b, c, d]);
    out.extend_from_slice(bytes);
}
