//! How a record refers to its schema: Confluent's prefix, or a header.

use std::fmt;

use uuid::Uuid;

/// Identifies a schema in the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum SchemaId {
    Number(i32),
    Guid(Uuid),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => write!(f, "schema {number}"),
            SchemaId::Guid(guid) => write!(f, "schema {guid}"),
        }
    }
}

/// A key or a value that refers to a schema.
pub(crate) struct Frame<'a> {
    pub(crate) id: SchemaId,
    /// What follows the id in a header.
    pub(crate) message_indexes: Option<&'a [u8]>,
    pub(crate) payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// `None` if neither the header nor the first bytes refer to a schema. JSON never begins with a zero byte.
    pub(crate) fn find(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Frame<'a>> {
        if let Some((id, indexes)) = header.and_then(|header| number(header).or_else(|| guid(header))) {
            return Some(Frame { id, message_indexes: Some(indexes), payload: bytes });
        }
        number(bytes).map(|(id, payload)| Frame { id, message_indexes: None, payload })
    }
}

fn number(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let (id, rest) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((SchemaId::Number(i32::from_be_bytes(*id)), rest))
}

fn guid(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let (id, rest) = bytes.strip_prefix(&[1])?.split_first_chunk()?;
    Some((SchemaId::Guid(Uuid::from_bytes(*id)), rest))
}
