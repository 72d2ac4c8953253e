//! Reads the primitives of Avro and Protobuf, and bounds what a record can expand to.

use crate::limits::{RECORD_DEPTH_MAX, VALUE_BYTES, expansion_max};
use crate::undecodable::Undecodable;

/// A part of a payload. No length is trusted before it has been compared with the remaining bytes.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) rest: &'a [u8],
    /// Of `rest` within the payload.
    position: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(payload: &'a [u8]) -> Reader<'a> {
        Reader { rest: payload, position: 0 }
    }

    pub(crate) fn mismatch(&self, problem: &'static str) -> Undecodable {
        Undecodable::Mismatch { problem, position: self.position }
    }

    pub(crate) fn take(&mut self, length: impl TryInto<usize>) -> Result<Reader<'a>, Undecodable> {
        let taken = length.try_into().ok().and_then(|length| self.rest.split_off(..length));
        let part =
            Reader { rest: taken.ok_or_else(|| self.mismatch("missing bytes"))?, position: self.position };
        self.position += part.rest.len();
        Ok(part)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], Undecodable> {
        Ok(self.take(N)?.rest.try_into().expect("invariant: N bytes were taken"))
    }

    pub(crate) fn varint(&mut self) -> Result<u64, Undecodable> {
        let before = self.rest.len();
        let value = prost::encoding::decode_varint(&mut self.rest)
            .map_err(|_| self.mismatch("an invalid integer"))?;
        self.position += before - self.rest.len();
        Ok(value)
    }

    pub(crate) fn zigzag(&mut self) -> Result<i64, Undecodable> {
        let encoded = self.varint()?;
        Ok((encoded >> 1).cast_signed() ^ -(encoded & 1).cast_signed())
    }

    /// All remaining bytes.
    pub(crate) fn text(self) -> Result<&'a str, Undecodable> {
        str::from_utf8(self.rest).map_err(|_| self.mismatch("a string that is not UTF-8"))
    }
}

/// What a record may still expand to.
pub(crate) struct Budget {
    limit: usize,
    spent: usize,
}

impl Budget {
    pub(crate) fn new(payload: &[u8]) -> Budget {
        Budget { limit: expansion_max(payload.len()), spent: 0 }
    }

    /// Accounts for a value at this depth.
    pub(crate) fn value(&mut self, depth: usize) -> Result<(), Undecodable> {
        if depth > RECORD_DEPTH_MAX { Err(Undecodable::TooDeep) } else { self.spend(VALUE_BYTES) }
    }

    /// Accounts for text that comes from the schema: the name of a field or of an enum's symbol.
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), Undecodable> {
        self.spent += bytes;
        if self.spent > self.limit { Err(Undecodable::Expansion { limit: self.limit }) } else { Ok(()) }
    }
}
