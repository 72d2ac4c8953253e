//! Parses JSON. Unlike `serde_json`, it keeps every digit of a number and every duplicate key.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use caudal_schema::json::{self, Builder};

use crate::limits::COLUMNS_MAX;
use crate::names::Name;
use crate::undecodable::Undecodable;
use crate::value::{Members, Value};

/// Parses documents, and shares the names of their members between them.
#[derive(Debug, Default)]
pub(crate) struct JsonParser {
    names: HashMap<Box<str>, Arc<Name>>,
}

impl JsonParser {
    pub(crate) fn parse(&mut self, bytes: &[u8]) -> Result<Value, Undecodable> {
        if let [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [b'{' | b'[', 0, _, 0, ..] = bytes {
            return Err(Undecodable::Utf16);
        }
        if bytes.is_empty() {
            return Err(Undecodable::Empty);
        }
        let text =
            str::from_utf8(bytes).map_err(|error| Undecodable::Utf8 { position: error.valid_up_to() })?;
        Ok(json::build(text, self)?)
    }
}

impl<'a> Builder<'a> for JsonParser {
    type Name = Arc<Name>;
    type Value = Value;

    fn name(&mut self, text: Cow<'a, str>) -> Arc<Name> {
        if let Some(name) = self.names.get(&*text) {
            return name.clone();
        }
        let name = Name::plain(&text);
        if self.names.len() < 2 * COLUMNS_MAX {
            self.names.insert(text.into(), name.clone());
        }
        name
    }

    fn literal(value: Option<bool>) -> Value {
        value.map_or(Value::Null, Value::Bool)
    }

    fn number(text: &'a str) -> Value {
        text.parse().map_or_else(|_| Value::Number(text.into()), Value::Long)
    }

    fn string(text: Cow<'a, str>) -> Value {
        Value::Text(text.into())
    }

    fn array(items: Vec<Value>) -> Value {
        Value::List(items)
    }

    fn object(members: Members) -> Value {
        Value::Object(members)
    }
}
