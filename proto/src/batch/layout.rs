//! The layout of a record inside a batch. Records are read without a copy.
//!
//! `length | attributes, 1 byte | timestamp delta | offset delta | key | value | number of headers | headers`. Each header is
//! `key | value`. A key or a value is a length and the bytes; the length −1 means null. The key of a header is never null.
//! The attributes have no meaning and are ignored.

use super::Lie;
use super::varint;

/// A record whose fields fill it exactly.
#[derive(Debug, Clone, Copy)]
pub(super) struct RawRecord<'a> {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) headers: RawHeaders<'a>,
}

/// Headers that fill their bytes exactly.
#[derive(Debug, Clone, Copy)]
pub(super) struct RawHeaders<'a> {
    pub(super) count: u32,
    pub(super) bytes: &'a [u8],
}

/// Reads the record at the beginning of `bytes`, and moves `bytes` to the next one.
#[inline]
pub(super) fn take_record<'a>(bytes: &mut &'a [u8]) -> Result<RawRecord<'a>, Lie> {
    let length = length(varint::take_i32(bytes)?)?;
    let mut rest = take_bytes(bytes, length)?;
    take_bytes(&mut rest, 1)?;
    let timestamp_delta = varint::take_i64(&mut rest)?;
    let offset_delta = varint::take_i32(&mut rest)?;
    let key = take_nullable(&mut rest)?;
    let value = take_nullable(&mut rest)?;
    let claimed = varint::take_i32(&mut rest)?;
    // A header takes at least two bytes. So a count that is too large is found before the headers are read.
    let count = u32::try_from(claimed).map_err(|_| Lie::HeaderCount { count: claimed })?;
    if count as usize > rest.len() / 2 {
        return Err(Lie::HeaderCount { count: claimed });
    }
    let headers = RawHeaders { count, bytes: rest };
    for _ in 0..count {
        take_header(&mut rest)?;
    }
    if !rest.is_empty() {
        return Err(Lie::Slack { bytes: rest.len() });
    }
    Ok(RawRecord { timestamp_delta, offset_delta, key, value, headers })
}

/// Moves `bytes` to the next record, and returns the offset delta of the one that it has passed. Its other fields are not read.
#[inline]
pub(super) fn skip_record(bytes: &mut &[u8]) -> Result<i32, Lie> {
    let length = length(varint::take_i32(bytes)?)?;
    let mut rest = take_bytes(bytes, length)?;
    take_bytes(&mut rest, 1)?;
    varint::take_i64(&mut rest)?;
    varint::take_i32(&mut rest)
}

/// Reads the key and the value of the header at the beginning of `bytes`, and moves `bytes` to the next one.
pub(super) fn take_header<'a>(bytes: &mut &'a [u8]) -> Result<(&'a [u8], Option<&'a [u8]>), Lie> {
    let key = take_nullable(bytes)?.ok_or(Lie::NegativeLength)?;
    Ok((key, take_nullable(bytes)?))
}

#[inline]
fn take_nullable<'a>(bytes: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Lie> {
    match varint::take_i32(bytes)? {
        -1 => Ok(None),
        claimed => take_bytes(bytes, length(claimed)?).map(Some),
    }
}

#[inline]
fn length(claimed: i32) -> Result<usize, Lie> {
    usize::try_from(claimed).map_err(|_| Lie::NegativeLength)
}

#[inline]
fn take_bytes<'a>(bytes: &mut &'a [u8], count: usize) -> Result<&'a [u8], Lie> {
    let (taken, rest) = bytes.split_at_checked(count).ok_or(Lie::Ends)?;
    *bytes = rest;
    Ok(taken)
}
