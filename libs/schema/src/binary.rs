//! The primitives of Avro and Protobuf, and the bound on what a record can expand to.

use crate::limits::{DEPTH_MAX, TREE_BYTES_MAX, VALUE_BYTES, expansion_max, work_max};
use crate::{Allowance, Invalid, Problem};

/// A part of a payload. No length is trusted before it has been compared with the remaining bytes.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    pub(crate) rest: &'a [u8],
    /// The position in the payload at which `rest` ends.
    end: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(payload: &'a [u8]) -> Reader<'a> {
        Reader { rest: payload, end: payload.len() }
    }

    /// An error at the current position.
    #[cold]
    pub fn malformed(&self, problem: &'static str) -> Invalid {
        Problem::Malformed { problem, position: self.end - self.rest.len() }.into()
    }

    #[inline]
    pub(crate) fn take(&mut self, length: impl TryInto<usize>) -> Result<Reader<'a>, Invalid> {
        let taken = length.try_into().ok().and_then(|length| self.rest.split_off(..length));
        Ok(Reader {
            rest: taken.ok_or_else(|| self.malformed("missing bytes"))?,
            end: self.end - self.rest.len(),
        })
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], Invalid> {
        Ok(self.take(N)?.rest.try_into().expect("invariant: N bytes were taken"))
    }

    #[inline]
    pub(crate) fn varint(&mut self) -> Result<u64, Invalid> {
        let mut value = 0;
        for (at, &byte) in self.rest.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * at);
            if byte < 0x80 && (at < 9 || byte < 2) {
                self.rest = &self.rest[at + 1..];
                return Ok(value);
            }
        }
        Err(self.malformed("an incomplete or invalid integer"))
    }

    #[inline]
    pub(crate) fn zigzag(&mut self) -> Result<i64, Invalid> {
        self.varint().map(unzigzag)
    }

    /// All remaining bytes.
    #[inline]
    pub(crate) fn text(self) -> Result<&'a str, Invalid> {
        str::from_utf8(self.rest).map_err(|_| self.malformed("a string that is not UTF-8"))
    }
}

pub(crate) fn unzigzag(encoded: u64) -> i64 {
    (encoded >> 1).cast_signed() ^ -(encoded & 1).cast_signed()
}

pub(crate) fn put_zigzag(number: i64, out: &mut Vec<u8>) {
    prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

/// What a record may still expand to.
#[derive(Debug)]
pub(crate) struct Budget {
    limit: usize,
    spent: usize,
}

impl Budget {
    /// For an input of `bytes` whose values are kept.
    pub(crate) fn of_memory(bytes: usize) -> Budget {
        Budget { limit: expansion_max(bytes), spent: 0 }
    }

    /// For an input of `bytes` whose values are only visited.
    pub(crate) fn of_work(bytes: usize) -> Budget {
        Budget { limit: work_max(bytes), spent: 0 }
    }

    /// For the tree of a typed record.
    pub(crate) fn of_tree() -> Budget {
        Budget { limit: TREE_BYTES_MAX, spent: 0 }
    }

    /// Lowers the limit. The caller must [`Budget::settle`] afterwards.
    pub(crate) fn limit_to(&mut self, allowance: &Allowance) {
        self.limit = self.limit.min(allowance.left());
    }

    /// Charges what was spent.
    pub(crate) fn settle(&self, allowance: &Allowance) -> Result<(), Invalid> {
        allowance.spend(self.spent)
    }

    /// The number of values that cost as much as was spent.
    pub(crate) fn values_spent(&self) -> usize {
        self.spent / VALUE_BYTES
    }

    /// Accounts for a value at this depth.
    #[inline]
    pub(crate) fn value(&mut self, depth: usize) -> Result<(), Invalid> {
        if depth > DEPTH_MAX { Err(Problem::TooDeep.into()) } else { self.spend(VALUE_BYTES) }
    }

    /// Accounts for text, such as the name of a field or of an enum's symbol.
    #[inline]
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), Invalid> {
        self.spent += bytes;
        if self.spent > self.limit { Err(Problem::Expansion { limit: self.limit }.into()) } else { Ok(()) }
    }
}
