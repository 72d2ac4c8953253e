//! Parses JSON into values of the caller's type.

use std::borrow::Cow;

use crate::limits::{DEPTH_MAX, JSON_VALUES_MAX};
use crate::{Invalid, Problem};

/// Builds the values of a document.
pub trait Builder<'a> {
    /// The name of a member.
    type Name;
    /// Any value.
    type Value;

    /// The most values that a document may have.
    const VALUES_MAX: usize = JSON_VALUES_MAX;

    /// Converts the name of a member.
    fn name(&mut self, text: Cow<'a, str>) -> Self::Name;
    /// A boolean or null.
    fn literal(value: Option<bool>) -> Self::Value;
    /// A number, as it was written.
    fn number(text: &'a str) -> Self::Value;
    /// A string, without escapes.
    fn string(text: Cow<'a, str>) -> Self::Value;
    /// An array.
    fn array(items: Vec<Self::Value>) -> Self::Value;
    /// An object, with its members in their original order and with any duplicates.
    fn object(members: Vec<(Self::Name, Self::Value)>) -> Self::Value;
    /// Receives each finished value with its text.
    #[inline]
    fn with_source(value: Self::Value, _text: &'a str) -> Self::Value {
        value
    }
}

/// Parses a document, which may begin with a byte order mark.
pub fn build<'a, B: Builder<'a>>(text: &'a str, builder: &mut B) -> Result<B::Value, Invalid> {
    let position = text.len() - text.strip_prefix('\u{feff}').unwrap_or(text).len();
    let mut cursor = Cursor { text, position, values: 0, builder };
    let value = cursor.value(0)?;
    match cursor.next_token() {
        None => Ok(value),
        Some(_) => Err(cursor.expected("the end of the value")),
    }
}

struct Cursor<'a, 'b, B> {
    text: &'a str,
    position: usize,
    values: usize,
    builder: &'b mut B,
}

impl<'a, B: Builder<'a>> Cursor<'a, '_, B> {
    fn expected(&self, expected: &'static str) -> Invalid {
        Problem::NotJson { expected, position: self.position }.into()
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

    fn value(&mut self, depth: usize) -> Result<B::Value, Invalid> {
        self.values += 1;
        if self.values > B::VALUES_MAX {
            return Err(Problem::TooManyValues.into());
        }
        let token = self.next_token();
        let start = self.position;
        let value = match token {
            Some(b'{' | b'[') if depth == DEPTH_MAX => Err(Problem::TooDeep.into()),
            Some(b'{') => self.sequence(b'}', |cursor| cursor.member(depth + 1)).map(B::object),
            Some(b'[') => self.sequence(b']', |cursor| cursor.value(depth + 1)).map(B::array),
            Some(b'"') => self.string().map(B::string),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.literal("true", Some(true)),
            Some(b'f') => self.literal("false", Some(false)),
            _ => self.literal("null", None),
        };
        value.map(|value| B::with_source(value, &self.text[start..self.position]))
    }

    fn sequence<T>(
        &mut self,
        end: u8,
        item: impl Fn(&mut Self) -> Result<T, Invalid>,
    ) -> Result<Vec<T>, Invalid> {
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

    fn member(&mut self, depth: usize) -> Result<(B::Name, B::Value), Invalid> {
        if self.next_token() != Some(b'"') {
            return Err(self.expected("a field name in double quotes"));
        }
        let name = self.string()?;
        if !self.accept_token(b':') {
            return Err(self.expected("`:`"));
        }
        Ok((self.builder.name(name), self.value(depth)?))
    }

    fn literal(&mut self, word: &str, value: Option<bool>) -> Result<B::Value, Invalid> {
        if !self.text[self.position..].starts_with(word) {
            return Err(self.expected("a value"));
        }
        self.position += word.len();
        Ok(B::literal(value))
    }

    fn string(&mut self) -> Result<Cow<'a, str>, Invalid> {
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

    fn number(&mut self) -> Result<B::Value, Invalid> {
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
        Ok(B::number(&self.text[start..self.position]))
    }

    fn digits(&mut self) -> Result<(), Invalid> {
        let start = self.position;
        while let Some(b'0'..=b'9') = self.peek() {
            self.position += 1;
        }
        if self.position == start { Err(self.expected("a digit")) } else { Ok(()) }
    }
}
