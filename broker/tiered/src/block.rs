//! The blocks of an object. Each batch in a block follows its append time (8 bytes, little-endian) and its fate (1 byte).

use bytes::{Buf, BufMut, Bytes};
use caudal_broker_log::{Fate, StoredBatch};
use caudal_proto::batch;

pub(crate) const BATCH_PREFIX_BYTES: usize = 9;

/// An entry of the block index in an object's header.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Block {
    /// Counted from the end of the header.
    #[prost(uint64, tag = "1")]
    pub position: u64,
    #[prost(uint32, tag = "2")]
    pub length: u32,
    #[prost(fixed32, tag = "3")]
    pub crc: u32,
    /// The offset of its first record.
    #[prost(int64, tag = "4")]
    pub first: i64,
    /// The offset after its last record.
    #[prost(int64, tag = "5")]
    pub next: i64,
    #[prost(int64, tag = "6")]
    pub max_timestamp: i64,
    /// When its first batch was appended, in ms.
    #[prost(int64, tag = "7")]
    pub append_time: i64,
}

impl Block {
    pub(crate) fn end(&self) -> u64 {
        self.position + u64::from(self.length)
    }

    /// Whether `payload` is this block, and consists of whole batches.
    pub(crate) fn matches(&self, payload: &Bytes) -> bool {
        let sizes = batches(payload.clone()).map(|(batch, _)| BATCH_PREFIX_BYTES + batch.bytes.len());
        crc32fast::hash(payload) == self.crc && sizes.sum::<usize>() == self.length as usize
    }
}

pub(crate) fn prefix(batch: &StoredBatch, fate: Fate) -> [u8; BATCH_PREFIX_BYTES] {
    let mut bytes = [0; BATCH_PREFIX_BYTES];
    let mut rest = &mut bytes[..];
    rest.put_i64_le(batch.append_time);
    rest.put_u8(match fate {
        Fate::Committed => 0,
        Fate::Aborted => 1,
        Fate::Unknown => 2,
    });
    bytes
}

/// The batches of a block, up to the first malformed one.
pub(crate) fn batches(mut payload: Bytes) -> impl Iterator<Item = (StoredBatch, Fate)> {
    std::iter::from_fn(move || {
        let rest = payload.get(BATCH_PREFIX_BYTES..)?;
        let header = batch::Header::parse(rest).ok().filter(|header| header.size() <= rest.len())?;
        let append_time = payload.get_i64_le();
        let fate = *[Fate::Committed, Fate::Aborted, Fate::Unknown].get(usize::from(payload.get_u8()))?;
        Some((StoredBatch { append_time, header, bytes: payload.split_to(header.size()) }, fate))
    })
}
