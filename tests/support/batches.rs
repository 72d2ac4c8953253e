//! Record batches, valid and forged.

use bytes::Bytes;
use caudal_proto::batch::{Builder, Codec};

/// A timestamp of no interest, in the past.
pub const WHEN: i64 = 1_700_000_000_000;

/// A batch of these values, without a producer.
pub fn batch(values: &[&[u8]], codec: Codec) -> Bytes {
    let mut builder = Builder::new();
    for value in values {
        builder.push(WHEN, None, Some(value), []).expect("a small record fits");
    }
    builder.finish(codec, None).expect("a small batch can be made")
}

/// The batch with other bytes at a place, and a checksum that fits them.
pub fn forged(batch: &Bytes, at: usize, bytes: &[u8]) -> Bytes {
    let mut forged = batch.to_vec();
    forged[at..at + bytes.len()].copy_from_slice(bytes);
    let crc = crc32c(&forged[21..]);
    forged[17..21].copy_from_slice(&crc.to_be_bytes());
    forged.into()
}

/// CRC-32C, bit by bit: the test's own, so that a wrong one in the code under test shows.
fn crc32c(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0_u32, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| (crc >> 1) ^ (0x82f6_3b78 & (crc & 1).wrapping_neg()))
    })
}

pub const ATTRIBUTES: usize = 21;

pub const LAST_OFFSET_DELTA: usize = 23;

pub const MAX_TIMESTAMP: usize = 35;

pub const PRODUCER_ID: usize = 43;

pub const COUNT: usize = 57;
