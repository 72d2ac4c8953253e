//! Writes JSON up to a limit.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::{Invalid, Problem, Scalar};

/// It ignores everything after the limit has been exceeded.
pub(crate) struct Output {
    text: String,
    limit: usize,
    pub(crate) is_full: bool,
    /// Bytes are arrays of numbers, as `serde` expects them.
    pub(crate) has_byte_arrays: bool,
}

impl Output {
    pub(crate) fn new(limit: usize) -> Output {
        Output { text: String::new(), limit, is_full: false, has_byte_arrays: false }
    }

    pub(crate) fn raw(&mut self, text: &str) {
        self.is_full |= self.text.len() + text.len() > self.limit;
        if !self.is_full {
            self.text.push_str(text);
        }
    }

    /// Begins an item of an array.
    pub(crate) fn item(&mut self) {
        if !self.text.ends_with(['[', '{']) {
            self.raw(",");
        }
    }

    /// Begins a member of an object.
    pub(crate) fn key(&mut self, name: &str) {
        self.item();
        self.string(name);
        self.raw(":");
    }

    /// Escapes all control characters, including those that JSON allows but terminals interpret.
    pub(crate) fn string(&mut self, mut text: &str) {
        self.raw("\"");
        while !self.is_full
            && let Some((at, c)) =
                text.char_indices().find(|(_, c)| c.is_control() || matches!(c, '"' | '\\'))
        {
            self.raw(&text[..at]);
            match c {
                '"' | '\\' | '\n' | '\r' | '\t' => self.raw(&c.escape_default().to_string()),
                _ => self.raw(&format!("\\u{:04x}", u32::from(c))),
            }
            text = &text[at + c.len_utf8()..];
        }
        self.raw(text);
        self.raw("\"");
    }

    pub(crate) fn scalar(&mut self, value: Scalar<'_>) {
        match value {
            Scalar::Null => self.raw("null"),
            Scalar::Bool(value) => self.raw(if value { "true" } else { "false" }),
            Scalar::Long(number) => self.raw(&number.to_string()),
            Scalar::Unsigned(number) => self.raw(&number.to_string()),
            Scalar::Float(number) if number.is_finite() => self.raw(&format!("{number:?}")),
            Scalar::Float(number) => self.scalar(Scalar::Double(number.into())),
            Scalar::Double(number) if number.is_finite() => self.raw(&format!("{number:?}")),
            Scalar::Double(number) if number.is_nan() => self.string("NaN"),
            Scalar::Double(number) => self.string(if number < 0.0 { "-Infinity" } else { "Infinity" }),
            Scalar::Text(text) => self.string(text),
            Scalar::Bytes(bytes) if self.has_byte_arrays => self.raw(&format!("{bytes:?}")),
            Scalar::Bytes(bytes) => self.string(&BASE64_STANDARD.encode(bytes)),
        }
    }

    pub(crate) fn finish(self) -> Result<String, Invalid> {
        if self.is_full { Err(Problem::Expansion { limit: self.limit }.into()) } else { Ok(self.text) }
    }
}
