//! A decoded value, in a form that is the same for every record format, and its JSON text.

use std::fmt::Write;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_schema::Scalar;

use crate::names::Name;
use crate::time::Temporal;

/// The members of an object, in their original order and with any duplicates.
pub(crate) type Members = Vec<(Arc<Name>, Value)>;

/// A value of a record. It holds everything that the record said, so that no conversion has to be trusted.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Long(i64),
    Float(f32),
    Double(f64),
    /// Any other number, in JSON syntax.
    Number(Box<str>),
    Text(Box<str>),
    Binary(Box<[u8]>),
    Temporal(Temporal),
    List(Vec<Value>),
    /// A struct or a map.
    Object(Members),
}

impl From<Scalar<'_>> for Value {
    fn from(scalar: Scalar) -> Value {
        match scalar {
            Scalar::Null => Value::Null,
            Scalar::Bool(value) => Value::Bool(value),
            Scalar::Long(number) => Value::Long(number),
            Scalar::Unsigned(number) => {
                i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Long)
            }
            Scalar::Float(number) => Value::Float(number),
            Scalar::Double(number) => Value::Double(number),
            Scalar::Text(text) => Value::Text(text.into()),
            Scalar::Bytes(bytes) => Value::Binary(bytes.into()),
        }
    }
}

impl Value {
    /// The last member with this name, unless it is null.
    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        let Value::Object(members) = self else { return None };
        let (_, value) = members.iter().rfind(|(member, _)| &*member.text == name)?;
        Some(value).filter(|value| **value != Value::Null)
    }

    /// Like [`Value::get`], but takes the member.
    pub(crate) fn into_member(self, name: &str) -> Option<Value> {
        let Value::Object(members) = self else { return None };
        let (_, value) = members.into_iter().rfind(|(member, _)| &*member.text == name)?;
        Some(value).filter(|value| *value != Value::Null)
    }

    /// The member with this name, if it is a string.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        match self.get(name)? {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The member with this name, if it is an integer or a string that contains one.
    pub(crate) fn integer(&self, name: &str) -> Option<i32> {
        match self.get(name)? {
            Value::Long(number) => i32::try_from(*number).ok(),
            Value::Text(text) => text.parse().ok(),
            _ => None,
        }
    }

    /// Whether the value contains no scalar, like `null`, `[]` and `{"a":[]}`.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Value::Null => true,
            Value::List(elements) => elements.iter().all(Value::is_empty),
            Value::Object(members) => members.iter().all(|(_, member)| member.is_empty()),
            _ => false,
        }
    }

    /// Whether the value says nothing about the type of its field. Many programs write `""` or a dash for a missing number.
    pub(crate) fn is_blank(&self) -> bool {
        matches!(self, Value::Text(text) if matches!(&**text, "" | "-" | "--" | "–" | "—")) || self.is_empty()
    }

    /// Compact JSON. Binary data is in Base64; dates, times and numbers that are not finite are strings.
    pub(crate) fn to_json(&self) -> String {
        let mut json = String::new();
        self.write_json(&mut json).expect("invariant: writing to a string cannot fail");
        json
    }

    fn write_json(&self, out: &mut String) -> std::fmt::Result {
        match self {
            Value::Null => out.write_str("null"),
            Value::Bool(value) => write!(out, "{value}"),
            Value::Long(value) => write!(out, "{value}"),
            Value::Float(value) if value.is_finite() => write!(out, "{value:?}"),
            Value::Float(value) => Value::Double(f64::from(*value)).write_json(out),
            Value::Double(value) if value.is_finite() => write!(out, "{value:?}"),
            Value::Double(value) if value.is_nan() => out.write_str("\"NaN\""),
            Value::Double(value) => write!(out, "\"{}Infinity\"", if *value < 0.0 { "-" } else { "" }),
            Value::Number(text) => out.write_str(text),
            Value::Text(text) => out.write_str(&quoted(text)),
            Value::Binary(bytes) => write!(out, "\"{}\"", BASE64_STANDARD.encode(bytes)),
            Value::Temporal(temporal) => write!(out, "\"{temporal}\""),
            Value::List(elements) => {
                out.push('[');
                for (index, element) in elements.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    element.write_json(out)?;
                }
                out.write_char(']')
            }
            Value::Object(members) => {
                out.push('{');
                for (index, (name, value)) in members.iter().enumerate() {
                    write!(out, "{}{}:", if index > 0 { "," } else { "" }, quoted(&name.text))?;
                    value.write_json(out)?;
                }
                out.write_char('}')
            }
        }
    }
}

/// The text as a JSON string.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("invariant: every string has a JSON form")
}
