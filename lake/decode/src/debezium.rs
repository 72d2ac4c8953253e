//! Debezium's change events.

use crate::shape::Decoded;
use crate::time::{DAY_MICROS, Temporal, TimeKind};
use crate::undecodable::Undecodable;
use crate::value::Value;

/// What Debezium sends for a large value that an update did not change, because PostgreSQL does not log it.
const PLACEHOLDER: &str = "__debezium_unavailable_value";

/// The placeholder of a binary column in JSON without a schema.
const PLACEHOLDER_BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";

/// The placeholder in an array of UUIDs: the name-based UUID of [`PLACEHOLDER`].
const PLACEHOLDER_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// The placeholder of an `hstore` column that is sent as JSON text.
const PLACEHOLDER_HSTORE: &str = r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#;

/// What an event does.
pub(crate) enum Event {
    /// The new row, or no value for a deletion.
    Row(Decoded),
    Truncate,
}

pub(crate) fn event(envelope: Decoded) -> Result<Event, Undecodable> {
    let Some(value) = envelope.value else { return Ok(Event::Row(Decoded::default())) };
    match value.text("op").ok_or(Undecodable::NoOperation)? {
        "c" | "r" | "u" => Ok(Event::Row(Decoded {
            value: Some(value.into_member("after").ok_or(Undecodable::NoAfter)?),
            shape: envelope.shape.and_then(|shape| shape.field("after").cloned()),
        })),
        "d" => Ok(Event::Row(Decoded::default())),
        "t" => Ok(Event::Truncate),
        other => Err(Undecodable::Operation(other.chars().take(20).collect())),
    }
}

/// Whether the value stands for "unchanged". The placeholder takes the type of its column.
pub(crate) fn is_placeholder(value: &Value) -> bool {
    match value {
        Value::Text(text) => matches!(&**text, PLACEHOLDER | PLACEHOLDER_BASE64 | PLACEHOLDER_HSTORE),
        Value::Binary(bytes) => **bytes == *PLACEHOLDER.as_bytes(),
        Value::List(elements) => match &elements[..] {
            [Value::Text(text)] if &**text == PLACEHOLDER_UUID => true,
            [only] => is_placeholder(only),
            _ => {
                elements.len() == PLACEHOLDER.len()
                    && elements
                        .iter()
                        .zip(PLACEHOLDER.bytes())
                        .all(|(element, byte)| count(element) == Some(byte.into()))
            }
        },
        Value::Object(members) => matches!(&members[..], [(key, _)] if &*key.text == PLACEHOLDER),
        _ => false,
    }
}

/// The integer that Debezium has sent for an element. In `int[]`, `bigint[]` and `date[]`, each is a byte of the placeholder.
fn count(element: &Value) -> Option<i64> {
    match element {
        Value::Long(count) => Some(*count),
        Value::Temporal(Temporal { kind: TimeKind::Date, micros, .. }) => Some(micros / DAY_MICROS),
        _ => None,
    }
}
