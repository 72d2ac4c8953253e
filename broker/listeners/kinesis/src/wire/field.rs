//! Reads the fields of a request. Errors name the field.

use std::fmt::Display;
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Document, Encoding, Span, Value};
use crate::error::{Error, Kind, Result};

/// A value of a request. One that is missing is null, and reading it is an error.
#[derive(Clone, Copy)]
pub(crate) struct Field<'a> {
    document: &'a Document,
    name: &'static str,
    index: usize,
}

impl Document {
    pub(crate) fn get(&self, name: &'static str) -> Field<'_> {
        Field { document: self, name, index: 0 }.get(name)
    }
}

impl<'a> Field<'a> {
    /// A member of an object.
    pub(crate) fn get(self, name: &'static str) -> Field<'a> {
        let mut index = self.document.values.len();
        if let Value::Object(end) = self.value() {
            let is_name = |key: Field<'a>| matches!(key.value(), Value::Text(span) if self.bytes(span) == name.as_bytes());
            index = self.pairs(*end).find(|(key, _)| is_name(*key)).map_or(index, |(_, value)| value.index);
        }
        Field { name, index, ..self }
    }

    pub(crate) fn is_set(self) -> bool {
        !matches!(self.value(), Value::Null)
    }

    pub(crate) fn optional<T>(self, read: impl FnOnce(Field<'a>) -> Result<T>) -> Result<Option<T>> {
        self.is_set().then(|| read(self)).transpose()
    }

    pub(crate) fn text(self) -> Result<&'a str> {
        let Value::Text(span) = self.value() else { return Err(self.expected("a string")) };
        str::from_utf8(self.bytes(span)).map_err(|_| self.expected("valid UTF-8"))
    }

    pub(crate) fn text_within(self, chars: RangeInclusive<usize>) -> Result<&'a str> {
        let text = self.text()?;
        match chars.contains(&text.chars().count()) {
            true => Ok(text),
            false => Err(self.must(&format_args!("have {} to {} characters", chars.start(), chars.end()))),
        }
    }

    pub(crate) fn one_of(self, choices: &[&str]) -> Result<&'a str> {
        let text = Some(self.text()?).filter(|text| choices.contains(text));
        text.ok_or_else(|| self.must(&format_args!("be {}", choices.join(" or "))))
    }

    pub(crate) fn integer(self, range: RangeInclusive<i64>) -> Result<i64> {
        match self.value() {
            Value::Integer(number) if range.contains(number) => Ok(*number),
            Value::Integer(_) => {
                Err(self.must(&format_args!("be between {} and {}", range.start(), range.end())))
            }
            _ => Err(self.expected("an integer")),
        }
    }

    /// False if it is missing.
    pub(crate) fn flag(self) -> Result<bool> {
        match self.value() {
            Value::Null => Ok(false),
            Value::Boolean(flag) => Ok(*flag),
            _ => Err(self.expected("true or false")),
        }
    }

    /// Times are in seconds, except that the SDKs write integer milliseconds in CBOR.
    pub(crate) fn time_ms(self) -> Result<i64> {
        match (self.value(), self.document.encoding) {
            (Value::Integer(ms), Encoding::Cbor) => Ok(*ms),
            (Value::Integer(seconds), Encoding::Json) => Ok(seconds.saturating_mul(1000)),
            // Rounded down, so that no later record is skipped, but not because of a floating-point error.
            (Value::Float(seconds), _) if seconds.is_finite() => Ok((seconds * 1e6).round() as i64 / 1000),
            _ => Err(self.expected("a timestamp")),
        }
    }

    pub(crate) fn append_binary(self, out: &mut Vec<u8>) -> Result<()> {
        match self.value() {
            Value::Binary(span) => out.extend_from_slice(self.bytes(span)),
            Value::Text(span) if BASE64_STANDARD.decode_vec(self.bytes(span), out).is_ok() => {}
            _ => return Err(self.expected("binary data, which is base64 in JSON")),
        }
        Ok(())
    }

    pub(crate) fn items(self) -> Result<Vec<Field<'a>>> {
        let Value::List(end) = self.value() else { return Err(self.expected("a list")) };
        Ok(self.children(*end).collect())
    }

    /// The names and values of an object.
    pub(crate) fn members(self) -> Result<impl Iterator<Item = (Field<'a>, Field<'a>)>> {
        let Value::Object(end) = self.value() else { return Err(self.expected("an object")) };
        Ok(self.pairs(*end))
    }

    /// The error for a value that violates a constraint of the API's model.
    pub(crate) fn must(self, rule: &dyn Display) -> Error {
        Kind::Validation.error(format!("{} must {rule}", self.name))
    }

    /// The error for a well-formed value that cannot be used.
    pub(crate) fn invalid(self, why: &str) -> Error {
        Kind::InvalidArgument.error(format!("{} {why}", self.name))
    }

    fn expected(self, what: &str) -> Error {
        match self.is_set() {
            true => Kind::Serialization.error(format!("{} must be {what}", self.name)),
            false => Kind::Validation.error(format!("{} is required", self.name)),
        }
    }

    fn value(self) -> &'a Value {
        self.document.values.get(self.index).unwrap_or(&Value::Null)
    }

    fn bytes(self, span: &'a Span) -> &'a [u8] {
        match span {
            Span::Body(range) => &self.document.body[range.clone()],
            Span::Copied(bytes) => bytes,
        }
    }

    fn children(self, end: usize) -> impl Iterator<Item = Field<'a>> {
        let at = move |index| (index < end).then_some(Field { index, ..self });
        std::iter::successors(at(self.index + 1), move |child| match child.value() {
            Value::List(next) | Value::Object(next) => at(*next),
            _ => at(child.index + 1),
        })
    }

    fn pairs(self, end: usize) -> impl Iterator<Item = (Field<'a>, Field<'a>)> {
        let mut children = self.children(end);
        std::iter::from_fn(move || children.next().zip(children.next()))
    }
}
