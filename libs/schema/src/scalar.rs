//! Values without parts, and how they are read from JSON.

use std::ops::RangeInclusive;

use crate::Invalid;
use crate::decimal::Decimal;
use crate::json::Json;

/// A value of an Avro or Protobuf record. The symbol of an enum is text.
#[derive(Debug, Clone, Copy, PartialEq)]
#[expect(missing_docs, reason = "the types describe the cases")]
pub enum Scalar<'a> {
    Null,
    Bool(bool),
    Long(i64),
    Unsigned(u64),
    Float(f32),
    Double(f64),
    Text(&'a str),
    Bytes(&'a [u8]),
}

pub(crate) const INT32: RangeInclusive<i128> = i32::MIN as i128..=i32::MAX as i128;
pub(crate) const INT64: RangeInclusive<i128> = i64::MIN as i128..=i64::MAX as i128;

/// With `coerce`, these methods also convert between strings and other scalars.
impl Json<'_> {
    pub(crate) fn to_bool(&self, coerce: bool) -> Result<bool, Invalid> {
        match self {
            Json::Bool(value) => Ok(*value),
            Json::String(text) if coerce && text.eq_ignore_ascii_case("true") => Ok(true),
            Json::String(text) if coerce && text.eq_ignore_ascii_case("false") => Ok(false),
            _ => Err(self.unexpected("true or false")),
        }
    }

    pub(crate) fn to_text(&self, coerce: bool) -> Result<&str, Invalid> {
        match self {
            Json::String(text) => Ok(text),
            Json::Number(text) if coerce => Ok(text),
            Json::Bool(value) if coerce => Ok(if *value { "true" } else { "false" }),
            _ => Err(self.unexpected("a string")),
        }
    }

    pub(crate) fn to_integer(&self, range: RangeInclusive<i128>, coerce: bool) -> Result<i128, Invalid> {
        let text = self.numeral().filter(|_| coerce || matches!(self, Json::Number(_)));
        match text.and_then(|text| text.parse().ok().or_else(|| Decimal::parse(text)?.to_integer(0))) {
            Some(number) if range.contains(&number) => Ok(number),
            Some(_) => Err(self.unexpected(&format!("an integer from {} to {}", range.start(), range.end()))),
            None => Err(self.unexpected("an integer")),
        }
    }

    pub(crate) fn to_double(&self, coerce: bool) -> Result<f64, Invalid> {
        let number = match self {
            Json::String(text) if matches!(&**text, "NaN" | "Infinity" | "-Infinity") => text.parse().ok(),
            Json::String(_) if !coerce => None,
            _ => self.numeral().and_then(|text| text.parse::<f64>().ok()).filter(|number| number.is_finite()),
        };
        number.ok_or_else(|| self.unexpected("a floating-point number"))
    }

    pub(crate) fn to_float(&self, coerce: bool) -> Result<f32, Invalid> {
        let is_finite = self.to_double(coerce)?.is_finite();
        // Converting the double would round twice.
        let number = self.numeral().and_then(|text| text.parse::<f32>().ok());
        let number = number.filter(|number| number.is_finite() == is_finite);
        number.ok_or_else(|| self.unexpected("a number in the range of a 32-bit float"))
    }
}
