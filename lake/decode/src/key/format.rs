//! The columns of a key, and whether keys with other columns can still find their rows.

use std::fmt;

use iceberg::spec::PrimitiveType;
use serde::{Deserialize, Serialize};

use crate::shape::{Decoded, Shape};
use crate::value::Value;

/// The type of a value in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Null,
    Boolean,
    Number,
    String,
    List,
    Object,
    Bytes,
    /// Bytes that a schema registry may be able to decode.
    Undecoded,
    /// Eight such bytes that the registry cannot decode: a big-endian integer.
    Long,
}

impl Kind {
    pub(super) fn of(value: &Value) -> Kind {
        match value {
            Value::Null => Kind::Null,
            Value::Bool(_) => Kind::Boolean,
            Value::Long(_) | Value::Float(_) | Value::Double(_) | Value::Number(_) => Kind::Number,
            Value::Text(_) | Value::Binary(_) | Value::Temporal(_) => Kind::String,
            Value::List(_) => Kind::List,
            Value::Object(_) => Kind::Object,
        }
    }

    pub(super) fn of_bytes(bytes: &[u8], has_registry: bool) -> Kind {
        match bytes {
            [0, _, _, _, _, _, _, _] if has_registry => Kind::Long,
            [0, _, _, _, _, ..] => Kind::Undecoded,
            [b'"', .., b'"'] => Kind::String,
            [b'-' | b'0'..=b'9', rest @ ..] if rest.iter().all(u8::is_ascii_digit) => Kind::Number,
            _ => Kind::Bytes,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KeyColumn {
    /// `None` if the key is a single value.
    field: Option<String>,
    kind: Kind,
    /// The type in the key's schema. All exact numbers have the same one.
    declared: Option<String>,
}

/// The columns of a key, as far as they are known. Tables store it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyFormat {
    /// The name of the record type. Keys of different types are different, even with equal fields.
    pub name: Option<String>,
    columns: Vec<KeyColumn>,
    /// Whether a schema or a primary key prescribes the columns.
    pub is_fixed: bool,
}

impl KeyFormat {
    pub(super) fn new(name: Option<&str>, kind: Kind, key: &Decoded, is_fixed: bool) -> KeyFormat {
        let mut columns = Vec::new();
        match &key.value {
            Some(value) => add_columns(None, value, key.shape.as_ref(), &mut columns),
            None => columns.push(KeyColumn { field: None, kind, declared: None }),
        }
        columns.sort_by(|a, b| a.field.cmp(&b.field));
        KeyFormat { name: name.map(str::to_owned), columns, is_fixed }
    }

    /// Whether the key has named fields.
    pub fn has_fields(&self) -> bool {
        self.columns.iter().any(|column| column.field.is_some())
    }

    /// Whether the key is a binary integer that only appears to begin with a schema id.
    pub fn is_long(&self) -> bool {
        matches!(self.columns[..], [KeyColumn { kind: Kind::Long, .. }])
    }

    /// If keys of the format `new` find the rows of this one: what is then known about both.
    pub fn unify(&self, new: &KeyFormat) -> Option<KeyFormat> {
        // The table has been given a registry, which also decodes its stored keys.
        if new.is_fixed && matches!(self.columns[..], [KeyColumn { kind: Kind::Undecoded, .. }]) {
            return Some(new.clone());
        }
        let differ = |a: &Option<String>, b: &Option<String>| a.is_some() && b.is_some() && a != b;
        if self.columns.len() != new.columns.len() || differ(&self.name, &new.name) {
            return None;
        }
        let columns = self.columns.iter().zip(&new.columns).map(|(old, new)| {
            let kind = if old.kind == Kind::Null { new.kind } else { old.kind };
            let is_alike = [kind, Kind::Null].contains(&new.kind) && !differ(&old.declared, &new.declared);
            (is_alike && old.field == new.field).then(|| KeyColumn {
                field: old.field.clone(),
                kind,
                declared: old.declared.clone().or_else(|| new.declared.clone()),
            })
        });
        Some(KeyFormat {
            columns: columns.collect::<Option<_>>()?,
            name: self.name.clone().or_else(|| new.name.clone()),
            is_fixed: self.is_fixed || new.is_fixed,
        })
    }
}

fn add_columns(field: Option<String>, value: &Value, shape: Option<&Shape>, columns: &mut Vec<KeyColumn>) {
    match (shape, value) {
        (Some(Shape::Struct(fields)), _) if field.is_none() => {
            for (name, shape) in &fields.list {
                add_columns(
                    Some(name.text.to_string()),
                    value.get(&name.text).unwrap_or(&Value::Null),
                    Some(shape),
                    columns,
                );
            }
        }
        (None, Value::Object(members)) if field.is_none() => {
            members
                .iter()
                .for_each(|(name, member)| add_columns(Some(name.text.to_string()), member, None, columns));
        }
        _ => columns.push(KeyColumn { field, kind: Kind::of(value), declared: shape.map(type_name) }),
    }
}

fn type_name(shape: &Shape) -> String {
    match (shape, shape.column_type()) {
        (_, Some(PrimitiveType::Int | PrimitiveType::Long | PrimitiveType::Decimal { .. })) => {
            "number".to_owned()
        }
        (_, Some(other)) => other.to_string(),
        (Shape::Struct(fields), None) => {
            let fields =
                fields.list.iter().map(|(name, shape)| format!("{} {}", name.text, type_name(shape)));
            let mut fields: Vec<String> = fields.collect();
            fields.sort();
            format!("({})", fields.join(", "))
        }
        (Shape::List(element), None) => format!("list of {}", type_name(element)),
        (_, None) => "map".to_owned(),
    }
}

impl fmt::Display for KeyFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.columns.iter().map(|column| {
            let kind = match (&column.declared, column.kind) {
                (Some(declared), _) => declared.clone(),
                (None, Kind::Undecoded) => "bytes, which may need --registry".to_owned(),
                (None, kind) => format!("{kind:?}").to_lowercase(),
            };
            column.field.iter().map(|name| format!("{name:?} ")).chain([kind]).collect::<String>()
        });
        write!(
            f,
            "{}({})",
            self.name.as_deref().unwrap_or("").escape_debug(),
            columns.collect::<Vec<_>>().join(", ")
        )
    }
}
