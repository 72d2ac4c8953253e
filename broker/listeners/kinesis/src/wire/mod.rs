//! The encodings of requests and responses. A request is parsed into one flat list of values that point into its body.

mod cbor;
pub(crate) mod events;
mod field;
mod json;
#[cfg(test)]
mod tests;
mod writer;

use std::ops::Range;

pub(crate) use self::field::Field;
pub(crate) use self::writer::{ITEM, Writer};
use crate::error::{Kind, Result};
use crate::limits::{DEPTH_MAX, VALUES_MAX};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    Json,
    Cbor,
}

impl Encoding {
    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Encoding::Json => "application/x-amz-json-1.1",
            Encoding::Cbor => "application/x-amz-cbor-1.1",
        }
    }
}

#[derive(Debug)]
enum Value {
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    Text(Span),
    Binary(Span),
    /// With the index after its last item.
    List(usize),
    /// The same; names and values alternate.
    Object(usize),
}

#[derive(Debug)]
enum Span {
    Body(Range<usize>),
    /// A string with escapes, or in chunks.
    Copied(Box<[u8]>),
}

pub(crate) struct Document {
    pub(crate) encoding: Encoding,
    body: Vec<u8>,
    values: Vec<Value>,
}

impl Document {
    pub(crate) fn parse(encoding: Encoding, body: Vec<u8>) -> Result<Document> {
        let parsed = match encoding {
            _ if body.is_empty() => Ok(vec![Value::Object(1)]),
            Encoding::Json => json::parse(&body).map_err(|why| format!("invalid JSON: {why}")),
            Encoding::Cbor => cbor::parse(&body).map_err(|why| format!("invalid CBOR: {why}")),
        };
        let values = parsed.map_err(|why| Kind::Serialization.error(why))?;
        match values.first() {
            Some(Value::Object(_)) => Ok(Document { encoding, body, values }),
            _ => Err(Kind::Serialization.error("the request body must be an object")),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.body.len()
    }

    pub(crate) fn memory(&self) -> usize {
        self.body.len() + size_of_val(&self.values[..])
    }
}

/// Called before each value is parsed.
fn check_limits(values: usize, depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        return Err(format!("values are nested more than {DEPTH_MAX} levels deep"));
    }
    if values >= VALUES_MAX {
        return Err(format!("there are more than {VALUES_MAX} names and values"));
    }
    Ok(())
}
