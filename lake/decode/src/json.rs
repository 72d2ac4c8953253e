//! Parses JSON. Unlike `serde_json`, it keeps every digit of a number and every duplicate key.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use crate::limits::{COLUMNS_MAX, RECORD_DEPTH_MAX, RECORD_VALUES_MAX};
use crate::names::Name;
use crate::undecodable::Undecodable;
use crate::value::Value;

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
        let position = text.len() - text.strip_prefix('\u{feff}').unwrap_or(text).len();
        let mut cursor = Cursor { text, position, values: 0, parser: self };
        let value = cursor.value(0)?;
        match cursor.next_token() {
            None => Ok(value),
            Some(_) => Err(cursor.expected("the end of the value")),
        }
    }

    fn name(&mut self, text: &str) -> Arc<Name> {
        if let Some(name) = self.names.get(text) {
            return name.clone();
        }
        let name = Name::plain(text);
        if self.names.len() < 2 * COLUMNS_MAX {
            self.names.insert(text.into(), name.clone());
        }
        name
    }
}

struct Cursor<'a> {
    text: &'a str,
    position: usize,
    values: usize,
    parser: &'a mut JsonParser,
}

impl<'a> Cursor<'a> {
    fn expected(&self, expected: &'static str) -> Undecodable {
        Undecodable::Json { expected, position: self.position }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    /// Skips white space, and returns the next byte without consuming it.
    fn next_token(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\t' | b'\n' | b'\r') = self.peek() {
            self.position += 1;
        }
        self.peek()
    }

    fn accept(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.position += usize::from(is_next);
        is_next
    }

    fn accept_token(&mut self, byte: u8) -> bool {
        self.next_token();
        self.accept(byte)
    }

    fn value(&mut self, depth: usize) -> Result<Value, Undecodable> {
        self.values += 1;
        if self.values > RECORD_VALUES_MAX {
            return Err(Undecodable::TooManyValues);
        }
        match self.next_token() {
            Some(b'{' | b'[') if depth == RECORD_DEPTH_MAX => Err(Undecodable::TooDeep),
            Some(b'{') => self.sequence(b'}', |cursor| cursor.member(depth + 1)).map(Value::Object),
            Some(b'[') => self.sequence(b']', |cursor| cursor.value(depth + 1)).map(Value::List),
            Some(b'"') => Ok(Value::Text(self.string()?.into())),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.literal("true", Value::Bool(true)),
            Some(b'f') => self.literal("false", Value::Bool(false)),
            _ => self.literal("null", Value::Null),
        }
    }

    fn sequence<T>(
        &mut self,
        end: u8,
        item: impl Fn(&mut Self) -> Result<T, Undecodable>,
    ) -> Result<Vec<T>, Undecodable> {
        self.position += 1;
        let mut items = Vec::new();
        while !self.accept_token(end) {
            if !items.is_empty() && !self.accept(b',') {
                return Err(self.expected(if end == b'}' { "`,` or `}`" } else { "`,` or `]`" }));
            }
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn member(&mut self, depth: usize) -> Result<(Arc<Name>, Value), Undecodable> {
        if self.next_token() != Some(b'"') {
            return Err(self.expected("a field name in double quotes"));
        }
        let name = self.string()?;
        if !self.accept_token(b':') {
            return Err(self.expected("`:`"));
        }
        Ok((self.parser.name(&name), self.value(depth)?))
    }

    fn literal(&mut self, word: &str, value: Value) -> Result<Value, Undecodable> {
        if !self.text[self.position..].starts_with(word) {
            return Err(self.expected("a value"));
        }
        self.position += word.len();
        Ok(value)
    }

    fn string(&mut self) -> Result<Cow<'a, str>, Undecodable> {
        let rest = &self.text[self.position..];
        let (mut end, mut is_escaped) = (1, false);
        loop {
            match rest.as_bytes().get(end) {
                Some(b'"') => break,
                Some(b'\\') => (end, is_escaped) = (end + 2, true),
                Some(0x20..) => end += 1,
                _ => {
                    self.position += end.min(rest.len());
                    return Err(self.expected("a closing quote"));
                }
            }
        }
        let string = if is_escaped {
            let unescaped = serde_json::from_str(&rest[..=end]);
            Cow::Owned(
                unescaped.map_err(|_| self.expected("valid escapes and surrogate pairs in the string"))?,
            )
        } else {
            Cow::Borrowed(&rest[1..end])
        };
        self.position += end + 1;
        Ok(string)
    }

    fn number(&mut self) -> Result<Value, Undecodable> {
        let start = self.position;
        self.accept(b'-');
        if !self.accept(b'0') {
            self.digits()?;
        }
        if self.accept(b'.') {
            self.digits()?;
        }
        if self.accept(b'e') || self.accept(b'E') {
            let _ = self.accept(b'+') || self.accept(b'-');
            self.digits()?;
        }
        let text = &self.text[start..self.position];
        Ok(text.parse().map_or_else(|_| Value::Number(text.into()), Value::Long))
    }

    fn digits(&mut self) -> Result<(), Undecodable> {
        let start = self.position;
        while let Some(b'0'..=b'9') = self.peek() {
            self.position += 1;
        }
        if self.position == start { Err(self.expected("a digit")) } else { Ok(()) }
    }
}
