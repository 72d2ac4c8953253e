//! A quick check of plain records: those without headers, whose numbers have at most three bytes. Nearly all records are plain.
//!
//! It finds no faults. Whatever it does not accept is left to `layout.rs`, which takes twice as long.

use super::varint::unzigzag;

/// A valid record without headers.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plain<'a> {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i64,
    /// The bytes after it.
    pub(super) rest: &'a [u8],
}

/// The record at the beginning of `bytes`, if it is plain and valid.
#[inline]
pub(super) fn record(bytes: &[u8]) -> Option<Plain<'_>> {
    let mut at = 0;
    // In zig-zag form a negative number is odd, and a length is half of its number.
    let length = number(bytes, &mut at).filter(|length| length % 2 == 0)?;
    let end = at + length / 2;
    // The attributes.
    at += 1;
    let timestamp_delta = unzigzag(number(bytes, &mut at)? as u64);
    let offset_delta = unzigzag(number(bytes, &mut at)? as u64);
    for _key_and_value in 0..2 {
        let length = number(bytes, &mut at).filter(|length| length % 2 == 0 || *length == NULL)?;
        at += length / 2;
    }
    match bytes.get(at..)? {
        [NO_HEADERS, rest @ ..] if at + 1 == end => Some(Plain { timestamp_delta, offset_delta, rest }),
        _ => None,
    }
}

/// The length −1 in zig-zag form.
const NULL: usize = 1;
const NO_HEADERS: u8 = 0;

/// Reads a number of at most three bytes, in zig-zag form.
#[inline]
fn number(bytes: &[u8], at: &mut usize) -> Option<usize> {
    let mut raw = 0;
    for shift in [0, 7, 14] {
        let byte = *bytes.get(*at)?;
        *at += 1;
        raw |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(raw);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::{Builder, Codec, HEADER_BYTES, layout};
    use super::*;

    fn read_in_full(mut rest: &[u8]) -> Option<Plain<'_>> {
        let read = layout::take_record(&mut rest).ok()?;
        Some(Plain { timestamp_delta: read.timestamp_delta, offset_delta: read.offset_delta.into(), rest })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn it_accepts_plain_records_and_nothing_that_the_full_check_reads_otherwise(
            delta in -20_000..20_000i64,
            key in prop::option::of(prop::collection::vec(0..4u8, 0..4)),
            value in prop::option::of(prop::collection::vec(0..4u8, 0..80)),
        ) {
            let mut builder = Builder::new();
            builder.push(20_000, None, None, []).unwrap();
            let start = builder.bytes();
            for _ in 0..2 {
                builder.push(20_000 + delta, key.as_deref(), value.as_deref(), []).unwrap();
            }
            let batch = builder.finish(Codec::None, None).unwrap();
            prop_assert!(record(&batch[HEADER_BYTES..]).is_some() && record(&batch[start..]).is_some());
            let agrees = |bytes: &[u8]| record(bytes).is_none_or(|plain| Some(plain) == read_in_full(bytes));
            let mut bytes = batch[start..].to_vec();
            for at in 0..bytes.len() {
                prop_assert!(agrees(&bytes[..at]), "cut at {at}");
                for byte in (0..=255).chain([bytes[at]]) {
                    bytes[at] = byte;
                    prop_assert!(agrees(&bytes), "{bytes:?}");
                }
            }
        }
    }
}
