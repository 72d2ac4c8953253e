//! Repairs a meta log in which one bit of a record, or of the header, has changed: the checksum tells which.

use super::record::{HEADER_BYTES, Header, HeaderCheck, Raw};

/// How many bytes of a record are tried, bit by bit. Most records have about 150; a longer one is not repaired.
const TRIED_BYTES: usize = 2048;

/// The size of the header with its checksum.
const HEADER_USED_BYTES: usize = 64;

/// Repairs single changed bits, up to the first record that has a larger error. Returns the positions of the repaired bytes.
///
/// A record is accepted if its checksum is right and it continues the chain. Two records that differ in one bit have different
/// checksums, so none is taken for another.
pub(super) fn put_right(file: &mut [u8]) -> Vec<usize> {
    let mut right = Vec::new();
    if Header::find(file) == HeaderCheck::Broken {
        let whole = |file: &[u8]| matches!(Header::find(file), HeaderCheck::Valid(..));
        right.extend(flip(file, 0, HEADER_USED_BYTES, whole));
    }
    let HeaderCheck::Valid(header, mut chain) = Header::find(file) else { return right };
    let (mut at, mut number) = (HEADER_BYTES, header.first_record);
    loop {
        let follows = |file: &[u8]| {
            let record = Raw::at(file, at, &header);
            record
                .filter(|record| record.chain == chain && record.number == number)
                .map(|it| (it.sum, it.bytes))
        };
        if follows(file).is_none() {
            let Some(byte) = flip(file, at, TRIED_BYTES, |file| follows(file).is_some()) else {
                return right;
            };
            right.push(byte);
        }
        let Some((sum, bytes)) = follows(file) else { return right };
        (at, chain, number) = (at + bytes, sum, number + 1);
    }
}

/// Finds the one bit, in the bytes from `at` on, that makes a file `whole` when it is flipped. It stays flipped; returns its
/// byte.
fn flip(file: &mut [u8], at: usize, length: usize, whole: impl Fn(&[u8]) -> bool) -> Option<usize> {
    let end = file.len().min(at + length);
    if at >= end || super::record::is_zero(&file[at..end]) {
        return None;
    }
    for byte in at..end {
        for bit in 0..8 {
            file[byte] ^= 1 << bit;
            if whole(file) {
                return Some(byte);
            }
            file[byte] ^= 1 << bit;
        }
    }
    None
}
