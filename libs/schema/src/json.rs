//! JSON documents. Unlike `serde_json`, they keep every digit of a number, the order of members and duplicate keys.

mod parser;
mod source;

use std::borrow::Cow;
use std::fmt;

use crate::error::shortened;
use crate::limits::QUOTED_CHARS_MAX;
use crate::{Invalid, Problem};
pub use parser::{Builder, build};
pub(crate) use source::parse_source;
pub use source::{blank_comments, without_comments};

/// A JSON value. `Display` writes it compactly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Json<'a> {
    Null,
    Bool(bool),
    /// As it was written.
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

/// Parses a document, which may begin with a byte order mark.
pub(crate) fn parse(bytes: &[u8]) -> Result<Json<'_>, Invalid> {
    build(utf8(bytes)?, &mut Tree)
}

pub(crate) fn utf8(document: &[u8]) -> Result<&str, Problem> {
    str::from_utf8(document)
        .map_err(|error| Problem::NotJson { expected: "UTF-8", position: error.valid_up_to() })
}

impl<'a> Json<'a> {
    /// The last member with this name, unless it is null.
    pub(crate) fn get(&self, name: &str) -> Option<&Json<'a>> {
        let Json::Object(members) = self else { return None };
        let (_, value) = members.iter().rfind(|(key, _)| key == name)?;
        Some(value).filter(|value| !matches!(value, Json::Null))
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    /// The member with this name, if it is a string.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    /// The text of a number or a string.
    pub(crate) fn numeral(&self) -> Option<&str> {
        if let Json::Number(text) = self { Some(text) } else { self.as_str() }
    }

    /// The error for a value that is not what the schema expects.
    pub(crate) fn unexpected(&self, expected: &str) -> Invalid {
        let found = match self {
            Json::Null | Json::Bool(_) => self.to_string(),
            Json::Number(text) => shortened(text, QUOTED_CHARS_MAX),
            Json::String(text) => quoted(&shortened(text, QUOTED_CHARS_MAX)),
            Json::Array(_) => "an array".to_owned(),
            Json::Object(_) => "an object".to_owned(),
        };
        Invalid::mismatch(format_args!("expected {expected}, found {found}"))
    }

    /// Sorts the members of every object by name.
    pub(crate) fn sort(&mut self) {
        match self {
            Json::Array(items) => items.iter_mut().for_each(Json::sort),
            Json::Object(members) => {
                members.sort_by(|a, b| a.0.cmp(&b.0));
                members.iter_mut().for_each(|(_, value)| value.sort());
            }
            _ => {}
        }
    }
}

impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(value) => write!(f, "{value}"),
            Json::Number(text) => f.write_str(text),
            Json::String(text) => f.write_str(&quoted(text)),
            Json::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", if index > 0 { "," } else { "" })?;
                }
                f.write_str("]")
            }
            Json::Object(members) => {
                f.write_str("{")?;
                for (index, (name, value)) in members.iter().enumerate() {
                    write!(f, "{}{}:{value}", if index > 0 { "," } else { "" }, quoted(name))?;
                }
                f.write_str("}")
            }
        }
    }
}

/// The text as a JSON string.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("invariant: every string has a JSON form")
}

struct Tree;

impl<'a> Builder<'a> for Tree {
    type Name = Cow<'a, str>;
    type Value = Json<'a>;

    fn name(&mut self, text: Cow<'a, str>) -> Cow<'a, str> {
        text
    }

    fn literal(value: Option<bool>) -> Json<'a> {
        value.map_or(Json::Null, Json::Bool)
    }

    fn number(text: &'a str) -> Json<'a> {
        Json::Number(text)
    }

    fn string(text: Cow<'a, str>) -> Json<'a> {
        Json::String(text)
    }

    fn array(mut items: Vec<Json<'a>>) -> Json<'a> {
        items.shrink_to_fit();
        Json::Array(items)
    }

    fn object(mut members: Vec<(Cow<'a, str>, Json<'a>)>) -> Json<'a> {
        members.shrink_to_fit();
        Json::Object(members)
    }
}
