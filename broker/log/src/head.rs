//! The head of a tiered log: its only pointer into the remote store. All encodings have a fixed size and are little-endian.

use bytes::{Buf, BufMut, Bytes};
use caudal_broker_base::ids::{Offset, Term};

/// Identifies the one Raft group that uploads under it. Elections do not change it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch {
    /// How often another cluster has taken the topic over.
    pub takeovers: u32,
    /// Random, so that simultaneous takeovers differ.
    pub suffix: u32,
    /// Rises with each recovery or rebuild of the partition.
    pub revision: u64,
}

/// The name of an object within its partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectId {
    pub epoch: Epoch,
    /// One more than its parent's, across epochs. The first object has 1.
    pub number: u64,
    /// Differs for each attempt.
    pub random: u64,
}

impl ObjectId {
    /// Its place in the history. Only one object of each rank is ever committed.
    pub fn rank(&self) -> (Epoch, u64) {
        (self.epoch, self.number)
    }
}

/// Summarizes consecutive objects, and names the last one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Link {
    pub object: ObjectId,
    pub header_bytes: u32,
    pub header_crc: u32,
    /// The offset after the last record.
    pub end: Offset,
    /// The size of the partition's history up to `end`, including expired objects.
    pub total_bytes: u64,
    pub max_timestamp: i64,
    /// When the last batch was appended, in ms.
    pub append_time: i64,
    /// The term of the last batch.
    pub term: Term,
}

impl Link {
    /// The size of an encoded link.
    pub const BYTES: usize = 80;

    pub fn put(&self, out: &mut Vec<u8>) {
        out.put_u32_le(self.object.epoch.takeovers);
        out.put_u32_le(self.object.epoch.suffix);
        out.put_u64_le(self.object.epoch.revision);
        out.put_u64_le(self.object.number);
        out.put_u64_le(self.object.random);
        out.put_u32_le(self.header_bytes);
        out.put_u32_le(self.header_crc);
        out.put_i64_le(self.end.0);
        out.put_u64_le(self.total_bytes);
        out.put_i64_le(self.max_timestamp);
        out.put_i64_le(self.append_time);
        out.put_u64_le(self.term.0);
    }

    /// Removes a link from the start of `bytes`; `None` if they are too short.
    pub fn take(bytes: &mut &[u8]) -> Option<Link> {
        (bytes.len() >= Link::BYTES).then(|| Link {
            object: ObjectId {
                epoch: Epoch {
                    takeovers: bytes.get_u32_le(),
                    suffix: bytes.get_u32_le(),
                    revision: bytes.get_u64_le(),
                },
                number: bytes.get_u64_le(),
                random: bytes.get_u64_le(),
            },
            header_bytes: bytes.get_u32_le(),
            header_crc: bytes.get_u32_le(),
            end: Offset(bytes.get_i64_le()),
            total_bytes: bytes.get_u64_le(),
            max_timestamp: bytes.get_i64_le(),
            append_time: bytes.get_i64_le(),
            term: Term(bytes.get_u64_le()),
        })
    }
}

/// The newest object of a partition. It is the payload of a [`Kind::Tiered`](crate::Kind::Tiered) entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Head {
    /// Summarizes the whole history.
    pub link: Link,
    /// The log start that the object's header records.
    pub log_start: Offset,
    /// The size of the objects that end above that log start.
    pub bytes: u64,
    /// Offsets below this one are read only from the store: a log that survived a recovery may lack their markers.
    pub adopted_end: Offset,
}

impl Head {
    /// The size of an encoded head.
    pub const BYTES: usize = Link::BYTES + 24;

    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(Head::BYTES);
        self.link.put(&mut out);
        out.put_i64_le(self.log_start.0);
        out.put_u64_le(self.bytes);
        out.put_i64_le(self.adopted_end.0);
        out.into()
    }

    /// `None` unless `bytes` has the size of a head.
    pub fn decode(mut bytes: &[u8]) -> Option<Head> {
        if bytes.len() != Head::BYTES {
            return None;
        }
        Some(Head {
            link: Link::take(&mut bytes)?,
            log_start: Offset(bytes.get_i64_le()),
            bytes: bytes.get_u64_le(),
            adopted_end: Offset(bytes.get_i64_le()),
        })
    }

    /// Whether a committed entry with this head replaces the current one. An upload whose parent has been replaced does not.
    pub fn follows(&self, current: Option<&Head>) -> bool {
        current.is_none_or(|current| self.link.object.rank() > current.link.object.rank())
    }
}

#[test]
fn a_head_keeps_its_encoding() {
    let bytes: Vec<u8> = (0..104).collect();
    let head = Head::decode(&bytes).unwrap();
    assert_eq!(head.encode(), bytes);
    assert_eq!((head.link.object.epoch.suffix, head.link.end.0), (0x0706_0504, 0x2f2e_2d2c_2b2a_2928));
    assert_eq!(Head::decode(&bytes[1..]), None);
}
