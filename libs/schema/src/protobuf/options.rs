//! Prints options and constants. The text format of `prost-reflect` would print maps in an arbitrary order.

use prost_reflect::{DynamicMessage, Kind, Value};

use crate::limits::SCHEMA_BYTES_MAX;

/// Each option as `name = value`, in the order of their numbers.
pub(super) fn list(options: &DynamicMessage, budget: &mut TextBudget) -> Vec<String> {
    members(options, false, budget)
}

/// Counts the names that have been printed. A descriptor can repeat a long one for a byte each.
#[derive(Default)]
pub(super) struct TextBudget(usize);

fn members(message: &DynamicMessage, is_nested: bool, budget: &mut TextBudget) -> Vec<String> {
    let (open, close, sign) = if is_nested { ('[', ']', ":") } else { ('(', ')', " =") };
    let fields = message.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let extensions = message
        .extensions()
        .map(|(field, value)| (format!("{open}{}{close}", field.full_name()), field.kind(), value));
    let mut printed = Vec::new();
    for (name, kind, value) in fields.chain(extensions) {
        let values = match value {
            Value::List(items) if !is_nested => &items[..],
            _ => std::slice::from_ref(value),
        };
        for value in values {
            // The caller rejects a text of this size, so the rest does not matter.
            if budget.0 <= SCHEMA_BYTES_MAX {
                budget.0 += name.len();
                printed.push(format!("{name}{sign} {}", constant(value, &kind, budget)));
            }
        }
    }
    printed
}

pub(super) fn constant(value: &Value, kind: &Kind, budget: &mut TextBudget) -> String {
    match value {
        _ if budget.0 > SCHEMA_BYTES_MAX => String::new(),
        Value::Bool(value) => value.to_string(),
        Value::I32(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => format!("{number:?}").to_lowercase(),
        Value::F64(number) => format!("{number:?}").to_lowercase(),
        Value::String(text) => string(text.as_bytes()),
        Value::Bytes(bytes) => string(bytes),
        Value::EnumNumber(number) => {
            let symbol = kind.as_enum().and_then(|symbols| symbols.get_value(*number));
            let text = symbol.map_or_else(|| number.to_string(), |symbol| symbol.name().to_owned());
            budget.0 += text.len();
            text
        }
        Value::Message(message) => format!("{{ {} }}", members(message, true, budget).join(", ")),
        Value::List(items) => {
            format!(
                "[{}]",
                items.iter().map(|item| constant(item, kind, budget)).collect::<Vec<_>>().join(", ")
            )
        }
        Value::Map(entries) => {
            let kind = kind
                .as_message()
                .and_then(|entry| entry.get_field(2))
                .map_or(Kind::Bytes, |value| value.kind());
            let mut printed = Vec::new();
            for (key, value) in entries {
                let key = constant(&key.clone().into(), &kind, budget);
                printed.push(format!("{{ key: {key}, value: {} }}", constant(value, &kind, budget)));
            }
            printed.sort_unstable();
            format!("[{}]", printed.join(", "))
        }
    }
}

pub(super) fn string(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' | '\\' | '\n' | '\r' | '\t' => text.extend(c.escape_default()),
                _ if c.is_ascii_control() => text += &format!("\\{:03o}", u32::from(c)),
                _ => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("\\{byte:03o}")));
    }
    text + "\""
}
