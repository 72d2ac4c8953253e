//! How a record refers to its schema: Confluent's prefix, or a header.

use std::fmt;

/// The header that can identify the schema of the key. The last one counts.
pub const KEY_SCHEMA_HEADER: &str = "__key_schema_id";

/// The header that can identify the schema of the value. The last one counts.
pub const VALUE_SCHEMA_HEADER: &str = "__value_schema_id";

/// Identifies a schema in the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    /// The id that the registry has assigned.
    Number(i32),
    /// The bytes of a UUID.
    Guid([u8; 16]),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => write!(f, "schema {number}"),
            SchemaId::Guid(guid) => write!(f, "schema {}", uuid_text(*guid)),
        }
    }
}

pub(crate) fn uuid_text(bytes: [u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// A key or a value without its schema id.
#[derive(Debug, Clone, Copy)]
pub struct Payload<'a> {
    /// What follows the id in a header. If it is `None`, Protobuf's message indexes are at the start of `bytes`.
    pub message_indexes: Option<&'a [u8]>,
    /// The encoded value.
    pub bytes: &'a [u8],
}

impl<'a> Payload<'a> {
    /// A value that has neither an id nor message indexes. For Protobuf, its type is the first message.
    pub fn bare(bytes: &'a [u8]) -> Payload<'a> {
        Payload { message_indexes: Some(&[]), bytes }
    }
}

/// A key or a value that refers to a schema.
#[derive(Debug, Clone, Copy)]
pub struct Frame<'a> {
    /// The schema with which it was written.
    pub id: SchemaId,
    /// The rest.
    pub payload: Payload<'a>,
}

impl<'a> Frame<'a> {
    /// `None` if neither the header nor the first bytes refer to a schema. JSON never begins with a zero byte.
    #[inline]
    pub fn find(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Frame<'a>> {
        if let Some((id, indexes)) = header.and_then(|header| number(header).or_else(|| guid(header))) {
            return Some(Frame { id, payload: Payload { message_indexes: Some(indexes), bytes } });
        }
        number(bytes).map(|(id, bytes)| Frame { id, payload: Payload { message_indexes: None, bytes } })
    }
}

#[inline]
fn number(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let (id, rest) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((SchemaId::Number(i32::from_be_bytes(*id)), rest))
}

fn guid(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    let (id, rest) = bytes.strip_prefix(&[1])?.split_first_chunk()?;
    Some((SchemaId::Guid(*id), rest))
}
