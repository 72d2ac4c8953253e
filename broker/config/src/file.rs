//! Reads a configuration file: TOML, whose tables are the sections of the keys.

use std::collections::BTreeMap;

use caudal_broker_state::TOPIC_KEYS;

use super::keys::{self, Kind};
use super::{ConfigError, TOPIC, not_toml};

/// A value before it is checked.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    /// From a file.
    Toml(toml::Value),
    /// From `--set key=`.
    Plain(String),
}

impl Value {
    /// The value as text for a key of this kind. The error says how to write such a value.
    pub(super) fn of(&self, kind: Kind) -> Result<String, String> {
        let value = match self {
            Value::Plain(text) => return Ok(text.clone()),
            Value::Toml(value) => value,
        };
        let text = match (kind, value) {
            (Kind::Text, toml::Value::String(text)) => Some(text.clone()),
            (Kind::Integer, toml::Value::Integer(number)) => Some(number.to_string()),
            (Kind::Size | Kind::Duration, toml::Value::Integer(number)) => Some(number.to_string()),
            (Kind::Size | Kind::Duration, toml::Value::String(text)) => Some(text.clone()),
            (Kind::Boolean, toml::Value::Boolean(value)) => Some(value.to_string()),
            (Kind::List, toml::Value::Array(items)) => {
                let items: Option<Vec<&str>> = items.iter().map(toml::Value::as_str).collect();
                items.map(|items| items.join(","))
            }
            _ => None,
        };
        text.ok_or_else(|| {
            let form = match kind {
                Kind::Text => "expected a string in quotes",
                Kind::Integer => "expected an integer without quotes",
                Kind::Size => "expected an integer, or a size in quotes such as \"100MiB\"",
                Kind::Duration => "expected an integer, or a duration in quotes such as \"30s\"",
                Kind::Boolean => "expected true or false without quotes",
                Kind::List => "expected a list of strings in brackets, such as [\"a:1\", \"b:1\"]",
            };
            form.to_owned()
        })
    }

    /// The value as text for a topic key, which the table of topic keys checks.
    pub(super) fn any(&self) -> Result<String, String> {
        match self {
            Value::Plain(text) | Value::Toml(toml::Value::String(text)) => Ok(text.clone()),
            Value::Toml(toml::Value::Integer(number)) => Ok(number.to_string()),
            Value::Toml(toml::Value::Float(number)) => Ok(number.to_string()),
            Value::Toml(toml::Value::Boolean(value)) => Ok(value.to_string()),
            Value::Toml(_) => Err("expected a number, true, false, or a string in quotes".to_owned()),
        }
    }

    /// The value as error messages show it.
    pub(super) fn shown(&self) -> String {
        let text = match self {
            Value::Plain(text) => text.clone(),
            Value::Toml(toml::Value::String(text)) => format!("{text:?}"),
            Value::Toml(toml::Value::Integer(number)) => number.to_string(),
            Value::Toml(toml::Value::Float(number)) => number.to_string(),
            Value::Toml(toml::Value::Boolean(value)) => value.to_string(),
            Value::Toml(toml::Value::Datetime(time)) => time.to_string(),
            Value::Toml(toml::Value::Array(_)) => "[...]".to_owned(),
            Value::Toml(toml::Value::Table(_)) => "{...}".to_owned(),
        };
        text.chars().take(300).collect()
    }
}

/// Every value of a file, by its full key.
pub(super) fn leaves(text: &str) -> Result<BTreeMap<String, Value>, ConfigError> {
    let table: toml::Table = toml::from_str(text).map_err(|error| {
        let (line, why) = not_toml(text, &error);
        ConfigError::Syntax { line, why }
    })?;
    let mut found = BTreeMap::new();
    walk("", table, &mut found)?;
    Ok(found)
}

fn walk(prefix: &str, table: toml::Table, found: &mut BTreeMap<String, Value>) -> Result<(), ConfigError> {
    for (name, value) in table {
        let key = format!("{prefix}{name}");
        match value {
            toml::Value::Table(table) if table.is_empty() && is_section(&key) => {}
            toml::Value::Table(table) if !table.is_empty() && keys::all().all(|known| known.name != key) => {
                walk(&format!("{key}."), table, found)?;
            }
            value => {
                if found.insert(key.clone(), Value::Toml(value)).is_some() {
                    return Err(ConfigError::Twice { key });
                }
            }
        }
    }
    Ok(())
}

/// Whether known keys begin with `name.`.
fn is_section(name: &str) -> bool {
    let within = |key: &str| key.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'));
    keys::all().any(|key| within(key.name))
        || TOPIC_KEYS.iter().any(|key| within(&format!("{TOPIC}{}", key.name)))
}
