//! Parses CBOR (RFC 8949) without copying its strings. Tags are skipped, and half-precision numbers are not supported.

use std::ops::Range;

use super::{Span, Value, check_limits};

// The major types.
pub(super) const UNSIGNED: u8 = 0;
pub(super) const NEGATIVE: u8 = 1;
pub(super) const BINARY: u8 = 2;
pub(super) const TEXT: u8 = 3;
pub(super) const LIST: u8 = 4;
pub(super) const MAP: u8 = 5;
pub(super) const TAG: u8 = 6;
pub(super) const SIMPLE: u8 = 7;

// The low five bits of an item's first byte.
pub(super) const FALSE: u8 = 20;
pub(super) const TRUE: u8 = 21;
const NULL: u8 = 22;
const SINGLE: u8 = 26;
const DOUBLE: u8 = 27;
pub(super) const INDEFINITE: u8 = 31;

/// Ends an item of indefinite length.
pub(super) const BREAK: u8 = 0xff;

pub(super) fn parse(body: &[u8]) -> Result<Vec<Value>, String> {
    let mut parser = Parser { body, at: 0, values: Vec::new() };
    parser.value(0)?;
    if parser.at < body.len() { Err(parser.unexpected()) } else { Ok(parser.values) }
}

struct Parser<'a> {
    body: &'a [u8],
    at: usize,
    values: Vec<Value>,
}

impl Parser<'_> {
    fn value(&mut self, depth: usize) -> Result<(), String> {
        let index = self.values.len();
        check_limits(index, depth)?;
        let head = self.head()?;
        if let (TAG, _, Some(_)) = head {
            return self.value(depth + 1);
        }
        self.values.push(Value::Null);
        let saturated = |number| i64::try_from(number).unwrap_or(i64::MAX);
        self.values[index] = match head {
            (UNSIGNED, _, Some(number)) => Value::Integer(saturated(number)),
            (NEGATIVE, _, Some(number)) => Value::Integer(!saturated(number)),
            (BINARY, _, length) => Value::Binary(self.string(BINARY, length)?),
            (TEXT, _, length) => Value::Text(self.string(TEXT, length)?),
            (LIST, _, length) => Value::List(self.items(length, 1, depth)?),
            (MAP, _, length) => Value::Object(self.items(length, 2, depth)?),
            (SIMPLE, minor @ (FALSE | TRUE), _) => Value::Boolean(minor == TRUE),
            (SIMPLE, NULL, _) => Value::Null,
            (SIMPLE, SINGLE, Some(bits)) => Value::Float(f32::from_bits(bits as u32).into()),
            (SIMPLE, DOUBLE, Some(bits)) => Value::Float(f64::from_bits(bits)),
            _ => return Err(self.unexpected()),
        };
        Ok(())
    }

    /// The major type, the low five bits, and the argument, which is `None` for an indefinite length.
    fn head(&mut self) -> Result<(u8, u8, Option<u64>), String> {
        let first = self.body[self.take(1)?.start];
        let minor = first & 31;
        let argument = match minor {
            0..24 => Some(minor.into()),
            24..28 => {
                let bytes = &self.body[self.take(1 << (minor - 24))?];
                Some(bytes.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
            }
            INDEFINITE => None,
            _ => return Err(self.unexpected()),
        };
        Ok((first >> 5, minor, argument))
    }

    fn items(&mut self, length: Option<u64>, values_each: usize, depth: usize) -> Result<usize, String> {
        let mut count = 0;
        while length.map_or_else(|| !self.take_break(), |length| count < length) {
            for _ in 0..values_each {
                self.value(depth + 1)?;
            }
            count += 1;
        }
        Ok(self.values.len())
    }

    fn string(&mut self, major: u8, length: Option<u64>) -> Result<Span, String> {
        if let Some(length) = length {
            return self.take(length).map(Span::Body);
        }
        let mut joined = Vec::new();
        while !self.take_break() {
            match self.head()? {
                (chunk, _, Some(length)) if chunk == major => joined.extend(&self.body[self.take(length)?]),
                _ => return Err(self.unexpected()),
            }
        }
        Ok(Span::Copied(joined.into()))
    }

    fn take(&mut self, length: u64) -> Result<Range<usize>, String> {
        let start = self.at;
        if length > (self.body.len() - start) as u64 {
            return Err("the body ends in the middle of a value".to_owned());
        }
        self.at += length as usize;
        Ok(start..self.at)
    }

    fn take_break(&mut self) -> bool {
        let found = self.body.get(self.at) == Some(&BREAK);
        self.at += usize::from(found);
        found
    }

    fn unexpected(&self) -> String {
        format!("unexpected data near byte {}", self.at)
    }
}
