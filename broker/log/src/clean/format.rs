//! The bytes of a clean file: a summary, blocks of batches, a copy of the block headers, and a copy of the summary.

use bytes::{Buf, BufMut, Bytes};
use caudal_broker_base::ids::Offset;
use caudal_proto::batch::Header;
use prost::Message as _;

/// The space of a summary, at both ends of a file.
pub(super) const SUMMARY_BYTES: usize = 1024;

pub(super) const BLOCK_HEADER_BYTES: usize = 28;

const MAGIC: [u8; 4] = *b"CDLC";
const VERSION: u32 = 1;
const SUMMARY_PREFIX_BYTES: usize = 16;
const APPEND_TIME_BYTES: usize = 8;

/// What a clean file holds. New fields may be added; a field's number is never used again.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Summary {
    /// The topic id and the partition's number.
    #[prost(bytes = "vec", tag = "1")]
    pub partition: Vec<u8>,
    /// Of two files that cover an offset, the one with the higher number counts.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// The first offset that the file covers, with or without a record.
    #[prost(int64, tag = "3")]
    pub first: i64,
    /// The offset after the last one that it covers.
    #[prost(int64, tag = "4")]
    pub next: i64,
    /// No record of the file has a successor with the same key below this offset, unless it is held. 0 in a file that was
    /// fetched.
    #[prost(int64, tag = "5")]
    pub mapped_to: i64,
    /// The leader's targets when the file was written.
    #[prost(int64, tag = "6")]
    pub clean_to: i64,
    #[prost(int64, tag = "7")]
    pub tombstones_to: i64,
    #[prost(uint32, tag = "8")]
    pub blocks: u32,
    /// Where the copy of the block headers begins.
    #[prost(uint64, tag = "9")]
    pub index_position: u64,
    #[prost(uint64, tag = "10")]
    pub records: u64,
    /// The wrapping sum of a hash of each record's offset. It does not depend on how records are divided among files.
    #[prost(fixed64, tag = "11")]
    pub digest: u64,
    #[prost(int64, optional, tag = "12")]
    pub first_tombstone: Option<i64>,
    /// The first batch whose records cannot be decoded, so that their keys are unknown.
    #[prost(int64, optional, tag = "13")]
    pub first_undecodable: Option<i64>,
    #[prost(int64, optional, tag = "14")]
    pub max_timestamp: Option<i64>,
    /// When the leader appended the last batch, in ms; `written_ms` if there is none.
    #[prost(int64, tag = "15")]
    pub last_append_time: i64,
    #[prost(int64, tag = "16")]
    pub written_ms: i64,
    /// The progress of this replica's cleaning, the oldest first. Only the list in the newest file counts.
    #[prost(message, repeated, tag = "17")]
    pub checkpoints: Vec<Checkpoint>,
    /// The leader's target when the file was written.
    #[prost(int64, tag = "18")]
    pub ids_to: i64,
    #[prost(message, optional, tag = "19")]
    pub held: Option<Held>,
}

/// The records with ids that a file has from `ids_to` on. They are kept whether or not they are superseded.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Held {
    #[prost(int64, tag = "1")]
    pub first: i64,
    /// The offset after the last one.
    #[prost(int64, tag = "2")]
    pub next: i64,
    /// When the leader appended the first and the last one.
    #[prost(int64, tag = "3")]
    pub first_append_time: i64,
    #[prost(int64, tag = "4")]
    pub last_append_time: i64,
}

/// At this time, the replica had cleaned everything below this offset.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Checkpoint {
    #[prost(int64, tag = "1")]
    pub offset: i64,
    #[prost(int64, tag = "2")]
    pub time_ms: i64,
}

/// Why bytes are not a summary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum SummaryError {
    #[error("its summary is damaged")]
    Damaged,
    #[error("it has format {0}, but this broker reads format {VERSION}")]
    Version(u32),
}

impl Summary {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let content = self.encode_to_vec();
        assert!(content.len() <= SUMMARY_BYTES - SUMMARY_PREFIX_BYTES, "invariant: checkpoints are limited");
        let mut bytes = Vec::with_capacity(SUMMARY_BYTES);
        bytes.put_slice(&MAGIC);
        bytes.put_u32_le(0);
        bytes.put_u32_le(VERSION);
        bytes.put_u32_le(content.len() as u32);
        bytes.put_slice(&content);
        bytes.resize(SUMMARY_BYTES, 0);
        let crc = crc32fast::hash(&bytes[8..]);
        bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Summary, SummaryError> {
        let mut rest = bytes
            .strip_prefix(&MAGIC)
            .filter(|_| bytes.len() == SUMMARY_BYTES)
            .ok_or(SummaryError::Damaged)?;
        if rest.get_u32_le() != crc32fast::hash(rest) {
            return Err(SummaryError::Damaged);
        }
        let (version, length) = (rest.get_u32_le(), rest.get_u32_le());
        if version != VERSION {
            return Err(SummaryError::Version(version));
        }
        let summary = rest.get(..length as usize).and_then(|content| Summary::decode(content).ok());
        summary.filter(|summary| (0..summary.next).contains(&summary.first)).ok_or(SummaryError::Damaged)
    }

    /// No record of the file, held or not, has a successor with the same key below this offset.
    pub(crate) fn unique_to(&self) -> Offset {
        Offset(self.held.map_or(self.mapped_to, |held| held.first.min(self.mapped_to)))
    }

    /// The length of the whole file.
    pub(crate) fn file_bytes(&self) -> u64 {
        let index = u64::from(self.blocks) * BLOCK_HEADER_BYTES as u64;
        self.index_position.saturating_add(index + SUMMARY_BYTES as u64)
    }
}

/// The header of a block: the unit that is verified, and that damage costs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Block {
    /// Where the header lies. It is not stored, but its checksum covers it.
    pub(super) position: u64,
    pub(super) length: u32,
    pub(super) crc: u32,
    /// The offset after its last record.
    pub(super) next: Offset,
    pub(super) max_timestamp: i64,
}

impl Block {
    pub(super) fn to_bytes(self, number: u64) -> [u8; BLOCK_HEADER_BYTES] {
        let mut bytes = [0; BLOCK_HEADER_BYTES];
        let mut rest = &mut bytes[..];
        rest.put_u32_le(self.length);
        rest.put_u32_le(self.crc);
        rest.put_i64_le(self.next.0);
        rest.put_i64_le(self.max_timestamp);
        let (fields, crc) = bytes.split_at_mut(BLOCK_HEADER_BYTES - 4);
        let mut hasher = crc32fast::Hasher::new();
        [&number.to_le_bytes()[..], &self.position.to_le_bytes(), fields]
            .into_iter()
            .for_each(|part| hasher.update(part));
        crc.copy_from_slice(&hasher.finalize().to_le_bytes());
        bytes
    }

    /// `None` unless these bytes were written for this position of the file with this number.
    pub(super) fn parse(bytes: &[u8], number: u64, position: u64) -> Option<Block> {
        let bytes = bytes.get(..BLOCK_HEADER_BYTES)?;
        let mut rest = bytes;
        let (length, crc) = (rest.get_u32_le(), rest.get_u32_le());
        let block = Block {
            position,
            length,
            crc,
            next: Offset(rest.get_i64_le()),
            max_timestamp: rest.get_i64_le(),
        };
        (block.to_bytes(number) == bytes).then_some(block)
    }

    pub(super) fn payload_position(&self) -> u64 {
        self.position + BLOCK_HEADER_BYTES as u64
    }

    pub(super) fn end(&self) -> u64 {
        self.payload_position() + u64::from(self.length)
    }
}

/// A record batch with its offsets, and the time at which the leader appended it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatch {
    pub append_time: i64,
    pub header: Header,
    pub bytes: Bytes,
}

impl StoredBatch {
    pub fn first(&self) -> Offset {
        Offset(self.header.base_offset)
    }

    /// The offset after its last record.
    pub fn next(&self) -> Offset {
        Offset(self.header.last_offset().saturating_add(1))
    }

    /// Removes the first batch from the payload of a block; `None` at its end, or if it is malformed.
    pub(super) fn take(payload: &mut Bytes) -> Option<StoredBatch> {
        let batch = payload.get(APPEND_TIME_BYTES..)?;
        let header = Header::parse(batch).ok().filter(|header| header.size() <= batch.len())?;
        Some(StoredBatch {
            append_time: payload.get_i64_le(),
            header,
            bytes: payload.split_to(header.size()),
        })
    }
}

/// Appends a batch to the payload of a block.
pub(super) fn put_batch(payload: &mut Vec<u8>, append_time: i64, batch: &[u8]) {
    payload.put_i64_le(append_time);
    payload.put_slice(batch);
}

/// Batches for another replica, in the format of a block's payload.
pub fn pack_batches(batches: &[StoredBatch]) -> Bytes {
    let mut payload =
        Vec::with_capacity(batches.iter().map(|batch| APPEND_TIME_BYTES + batch.bytes.len()).sum());
    batches.iter().for_each(|batch| put_batch(&mut payload, batch.append_time, &batch.bytes));
    payload.into()
}

/// The reverse of [`pack_batches`]; `None` if a batch is malformed or does not match its checksum.
pub fn unpack_batches(mut payload: Bytes) -> Option<Vec<StoredBatch>> {
    let batches: Vec<StoredBatch> = std::iter::from_fn(|| StoredBatch::take(&mut payload)).collect();
    let are_intact = batches.iter().all(|batch| batch.header.matches(&batch.bytes).is_ok());
    (payload.is_empty() && are_intact).then_some(batches)
}

/// What a record adds to [`Summary::digest`]: the finalizer of SplitMix64.
pub(super) fn digest_of(offset: i64) -> u64 {
    let mut hash = offset.cast_unsigned().wrapping_add(0x9e37_79b9_7f4a_7c15);
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::limits::CLEAN_CHECKPOINTS_MAX;

    #[test]
    fn no_changed_bit_of_the_largest_summary_or_of_a_block_header_passes() {
        let checkpoints = vec![Checkpoint { offset: -1, time_ms: -1 }; CLEAN_CHECKPOINTS_MAX];
        let held = Some(Held { first: -1, next: -1, first_append_time: -1, last_append_time: -1 });
        let summary =
            Summary { partition: vec![7; 20], next: i64::MAX, checkpoints, held, ..Summary::default() };
        let block = Block { position: 1024, length: 5, crc: 6, next: Offset(7), max_timestamp: 8 };
        let (summary_bytes, block_bytes) = (summary.to_bytes(), block.to_bytes(3));
        assert_eq!(Summary::parse(&summary_bytes), Ok(summary));
        assert_eq!(Block::parse(&block_bytes, 3, 1024), Some(block));
        assert_eq!((Block::parse(&block_bytes, 4, 1024), Block::parse(&block_bytes, 3, 1025)), (None, None));
        let flipped = |bytes: &[u8], bit: usize| {
            let mut bytes = bytes.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        };
        assert!((0..SUMMARY_BYTES * 8).all(|bit| Summary::parse(&flipped(&summary_bytes, bit)).is_err()));
        assert!(
            (0..BLOCK_HEADER_BYTES * 8)
                .all(|bit| Block::parse(&flipped(&block_bytes, bit), 3, 1024).is_none())
        );
    }

    proptest! {
        #[test]
        fn any_bytes_with_a_true_checksum_are_parsed_or_rejected(content in vec(any::<u8>(), 0..200), length in 0..2000_u32) {
            let mut summed = [&VERSION.to_le_bytes()[..], &length.to_le_bytes(), &content].concat();
            summed.resize(SUMMARY_BYTES - 8, 0);
            let bytes = [&MAGIC[..], &crc32fast::hash(&summed).to_le_bytes(), &summed].concat();
            if let Ok(summary) = Summary::parse(&bytes) {
                prop_assert!(summary.first < summary.next && summary.file_bytes() >= SUMMARY_BYTES as u64);
            }
            prop_assert_eq!(unpack_batches(content.clone().into()).is_some(), content.is_empty());
        }
    }
}
