//! A JSON document as a flat list, in which an index identifies a value and yields its path.

use std::borrow::Cow;

use super::number::Number;
use super::{Fault, excerpt};
use crate::Invalid;
use crate::json::{self, Json};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

/// A container is followed by its items, or by alternating keys and values, up to the token `end`.
struct Token<'a> {
    kind: Kind,
    text: Cow<'a, str>,
    length: u32,
    end: u32,
}

pub(super) struct Document<'a> {
    tokens: Vec<Token<'a>>,
}

impl<'a> Document<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, Invalid> {
        let mut document = Self { tokens: Vec::with_capacity((bytes.len() / 6).min(1024)) };
        document.push(json::parse(bytes)?);
        document.check_keys()?;
        Ok(document)
    }

    fn push(&mut self, value: Json<'a>) {
        let index = self.tokens.len();
        let mut add = |kind, text: Cow<'a, str>, length: usize| {
            self.tokens.push(Token { kind, text, length: length as u32, end: 0 })
        };
        match value {
            Json::Null => add(Kind::Null, "null".into(), 0),
            Json::Bool(value) => add(Kind::Boolean, if value { "true" } else { "false" }.into(), 0),
            Json::Number(text) => add(Kind::Number, text.into(), 0),
            Json::String(text) => add(Kind::String, text, 0),
            Json::Array(items) => {
                add(Kind::Array, "".into(), items.len());
                items.into_iter().for_each(|item| self.push(item));
            }
            Json::Object(members) => {
                add(Kind::Object, "".into(), members.len());
                for (key, value) in members {
                    self.push(Json::String(key));
                    self.push(value);
                }
            }
        }
        self.tokens[index].end = self.tokens.len() as u32;
    }

    pub(super) fn root(&self) -> Value<'_> {
        Value { document: self, index: 0 }
    }

    /// Consumers disagree on which of two equal keys counts, so one of them could see a value that was not validated.
    fn check_keys(&self) -> Result<(), Fault> {
        let mut keys = Vec::new();
        let values = (0..self.tokens.len()).map(|index| Value { document: self, index });
        for object in values.filter(|value| value.kind() == Kind::Object) {
            keys.clear();
            keys.extend(object.members().map(|(key, _)| key));
            keys.sort_unstable_by_key(|key| (key.len(), *key));
            if let Some(pair) = keys.windows(2).find(|pair| pair[0] == pair[1]) {
                return Err(Fault::at(object.get(pair[0]).unwrap_or(object), "the key appears twice"));
            }
        }
        Ok(())
    }
}

/// A value or a key in a document.
#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    document: &'a Document<'a>,
    /// Increases in the order of the text.
    pub(super) index: usize,
}

impl<'a> Value<'a> {
    fn token(self) -> &'a Token<'a> {
        &self.document.tokens[self.index]
    }

    pub(super) fn kind(self) -> Kind {
        self.token().kind
    }

    /// The content of a string, or the text of another scalar.
    pub(super) fn text(self) -> &'a str {
        &self.token().text
    }

    pub(super) fn as_str(self) -> Option<&'a str> {
        (self.kind() == Kind::String).then(|| self.text())
    }

    pub(super) fn as_bool(self) -> Option<bool> {
        (self.kind() == Kind::Boolean).then(|| self.text() == "true")
    }

    pub(super) fn as_number(self) -> Option<Number> {
        (self.kind() == Kind::Number).then(|| Number::new(self.text()))
    }

    /// The number of items, properties or characters.
    pub(super) fn length(self) -> usize {
        self.as_str().map_or(self.token().length as usize, |text| text.chars().count())
    }

    fn end(self) -> usize {
        self.token().end as usize
    }

    /// The items of an array or the values of an object.
    pub(super) fn children(self) -> impl Iterator<Item = Self> {
        let (end, key) = (self.end(), usize::from(self.kind() == Kind::Object));
        let at = move |index: usize| (index < end).then_some(Self { index: index + key, ..self });
        std::iter::successors(at(self.index + 1), move |child| at(child.end()))
    }

    /// The key of a value that is a member of an object.
    pub(super) fn key(self) -> Self {
        Self { index: self.index - 1, ..self }
    }

    pub(super) fn members(self) -> impl Iterator<Item = (&'a str, Self)> {
        let is_object = self.kind() == Kind::Object;
        self.children().take_while(move |_| is_object).map(|value| (value.key().text(), value))
    }

    pub(super) fn sorted_members(self) -> Vec<(&'a str, Self)> {
        let mut members: Vec<_> = self.members().collect();
        members.sort_unstable_by_key(|(key, _)| *key);
        members
    }

    pub(super) fn get(self, name: &str) -> Option<Self> {
        self.members().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    pub(super) fn path(self) -> String {
        let (mut path, mut parent) = (String::new(), self.document.root());
        while parent.index < self.index
            && let Some((position, child)) =
                parent.children().enumerate().find(|(_, child)| child.end() > self.index)
        {
            path = match parent.kind() {
                Kind::Object => join(&path, child.key().text()),
                _ => format!("{path}[{position}]"),
            };
            parent = child;
        }
        path
    }

    /// The cost of [`Value::canonical`], in steps of a budget.
    pub(super) fn weight(self) -> usize {
        (self.index..self.end()).map(|index| 8 + Self { index, ..self }.text().len() / 4).sum()
    }

    /// JSON text that is the same for equal values.
    pub(super) fn canonical(self) -> String {
        let mut text = String::new();
        self.write(&mut text);
        text
    }

    fn write(self, text: &mut String) {
        match self.kind() {
            Kind::Null | Kind::Boolean => text.push_str(self.text()),
            Kind::Number => text.push_str(&Number::new(self.text()).to_string()),
            Kind::String => text.push_str(&json::quoted(self.text())),
            Kind::Array => {
                text.push('[');
                for (position, item) in self.children().enumerate() {
                    text.push_str(if position == 0 { "" } else { "," });
                    item.write(text);
                }
                text.push(']');
            }
            Kind::Object => {
                text.push('{');
                for (position, (_, value)) in self.sorted_members().into_iter().enumerate() {
                    text.push_str(if position == 0 { "" } else { "," });
                    value.key().write(text);
                    text.push(':');
                    value.write(text);
                }
                text.push('}');
            }
        }
    }
}

/// The path of a property.
pub(super) fn join(path: &str, name: &str) -> String {
    format!("{path}{}{}", if path.is_empty() { "" } else { "." }, excerpt(name))
}
