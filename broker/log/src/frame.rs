//! A frame: one entry on disk, a header of 72 bytes and the payload.
//!
//! Frames are canonical: the same on every replica, and computed only from the entry and the chain value before it. The last
//! field of the header is its checksum. It is also the chain value that the next header carries as `prev`. So frames of another
//! partition, of an older use of the file, or of two mixed histories never validate.
//!
//! Everything is little-endian except the payload of a [`Kind::Batch`], which is a Kafka record batch.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_proto::checksum;

use super::{Entry, Kind, LogStart};

/// The size of a frame's header.
pub const FRAME_HEADER_BYTES: usize = 72;

/// The first bytes of a frame.
pub(super) const MAGIC: [u8; 4] = *b"CDLF";

/// The version of the frame format.
const VERSION: u8 = 1;

/// How many bytes of the header its checksum covers.
const SUMMED_BYTES: usize = 68;

/// How many bytes of a batch its own checksum does not cover. They are checked against the frame's header.
pub(super) const BATCH_UNSUMMED_BYTES: usize = 21;

/// The position of the checksum in a batch.
const BATCH_CRC_AT: usize = 17;

/// The position of the magic byte in a batch, and its value.
const BATCH_MAGIC: (usize, u8) = (16, 2);

/// How many bytes at the start of a batch the broker fills in: base offset, length, leader epoch.
pub(super) const STAMPED_BYTES: usize = 16;

/// The smallest payload of a batch: its header.
pub const BATCH_HEADER_BYTES: usize = 61;

/// A frame's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// The kind of the entry.
    pub kind: Kind,
    /// The size of the payload.
    pub payload_len: u32,
    /// The entry's place in the Raft log.
    pub index: Index,
    /// Its term.
    pub term: Term,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The number of its records.
    pub count: u32,
    /// The CRC32C of the payload; for a batch, the batch's own checksum.
    pub payload_crc: u32,
    /// The largest timestamp of its records, in ms.
    pub max_timestamp: i64,
    /// When the leader appended it, in ms.
    pub append_time: i64,
    /// The chain value of the entry before.
    pub prev: u32,
    /// The header's checksum: the chain value of this entry.
    pub crc: u32,
}

/// Why bytes are not a frame's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// Fewer bytes than a header.
    #[error("fewer than {FRAME_HEADER_BYTES} bytes")]
    Short,
    /// These bytes do not begin a frame.
    #[error("no frame begins here")]
    Magic,
    /// The header's checksum is wrong.
    #[error("header checksum {stored:#010x} stored, {computed:#010x} computed")]
    Checksum {
        /// The checksum in the header.
        stored: u32,
        /// The checksum of its bytes.
        computed: u32,
    },
    /// The header is intact, but its format is unknown to this broker.
    #[error(
        "unsupported frame version {version} or flags {flags:#x}; this broker supports version {VERSION}"
    )]
    Version {
        /// Its version.
        version: u8,
        /// Its flags.
        flags: u16,
    },
    /// The header is intact, but its kind is unknown. Skipping the entry would make replicas differ.
    #[error("unknown entry kind {0}")]
    Kind(u8),
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut value = [0; 4];
    value.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(value)
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut value = [0; 8];
    value.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(value)
}

fn i64_at(bytes: &[u8], at: usize) -> i64 {
    u64_at(bytes, at).cast_signed()
}

/// A flag in the largest timestamp of the last loss entry that replaces a run of damaged entries.
pub(super) const NEEDS_ACCEPTANCE: i64 = 1 << 32;

impl FrameHeader {
    /// The header of an entry that follows an entry with the chain value `prev`.
    ///
    /// The payload of a batch must be at least as long as a batch's header; `Log::append` checks that.
    pub fn of(entry: &Entry, prev: u32) -> FrameHeader {
        FrameHeader::with_bytes(entry, prev).0
    }

    /// As [`FrameHeader::of`], with the header's bytes: its checksum is computed from them anyway.
    pub(super) fn with_bytes(entry: &Entry, prev: u32) -> (FrameHeader, [u8; FRAME_HEADER_BYTES]) {
        let payload = &entry.payload[..];
        let payload_crc = match entry.kind {
            Kind::Batch => {
                let mut crc = [0; 4];
                crc.copy_from_slice(&payload[BATCH_CRC_AT..BATCH_CRC_AT + 4]);
                u32::from_be_bytes(crc)
            }
            _ => checksum::crc32c(payload),
        };
        let mut header = FrameHeader {
            kind: entry.kind,
            payload_len: payload.len() as u32,
            index: entry.index,
            term: entry.term,
            base_offset: entry.base_offset,
            count: entry.count,
            payload_crc,
            max_timestamp: entry.max_timestamp,
            append_time: entry.append_time,
            prev,
            crc: 0,
        };
        let bytes = header.encode();
        header.crc = u32_at(&bytes, SUMMED_BYTES);
        (header, bytes)
    }

    /// The header's bytes, with a new checksum.
    pub fn encode(&self) -> [u8; FRAME_HEADER_BYTES] {
        let mut bytes = [0; FRAME_HEADER_BYTES];
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4] = VERSION;
        bytes[5] = self.kind as u8;
        bytes[8..10].copy_from_slice(&(FRAME_HEADER_BYTES as u16).to_le_bytes());
        bytes[12..16].copy_from_slice(&self.payload_len.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.index.0.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.term.0.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.base_offset.0.to_le_bytes());
        bytes[40..44].copy_from_slice(&self.count.to_le_bytes());
        bytes[44..48].copy_from_slice(&self.payload_crc.to_le_bytes());
        bytes[48..56].copy_from_slice(&self.max_timestamp.to_le_bytes());
        bytes[56..64].copy_from_slice(&self.append_time.to_le_bytes());
        bytes[64..68].copy_from_slice(&self.prev.to_le_bytes());
        let crc = crc32fast::hash(&bytes[..SUMMED_BYTES]);
        bytes[SUMMED_BYTES..].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Reads the header at the start of `bytes`.
    pub fn parse(bytes: &[u8]) -> Result<FrameHeader, FrameError> {
        let bytes = bytes.get(..FRAME_HEADER_BYTES).ok_or(FrameError::Short)?;
        if bytes[..4] != MAGIC {
            return Err(FrameError::Magic);
        }
        let (stored, computed) = (u32_at(bytes, SUMMED_BYTES), crc32fast::hash(&bytes[..SUMMED_BYTES]));
        if stored != computed {
            return Err(FrameError::Checksum { stored, computed });
        }
        let (version, flags) = (bytes[4], u16_at(bytes, 6));
        let sizes = (u16_at(bytes, 8), u16_at(bytes, 10));
        if version != VERSION || flags != 0 || sizes != (FRAME_HEADER_BYTES as u16, 0) {
            return Err(FrameError::Version { version, flags });
        }
        Ok(FrameHeader {
            kind: Kind::from_byte(bytes[5]).ok_or(FrameError::Kind(bytes[5]))?,
            payload_len: u32_at(bytes, 12),
            index: Index(u64_at(bytes, 16)),
            term: Term(u64_at(bytes, 24)),
            base_offset: Offset(i64_at(bytes, 32)),
            count: u32_at(bytes, 40),
            payload_crc: u32_at(bytes, 44),
            max_timestamp: i64_at(bytes, 48),
            append_time: i64_at(bytes, 56),
            prev: u32_at(bytes, 64),
            crc: stored,
        })
    }

    /// The size of the whole frame.
    pub fn frame_bytes(&self) -> u64 {
        FRAME_HEADER_BYTES as u64 + u64::from(self.payload_len)
    }

    /// The offset after its last record.
    pub fn next_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(i64::from(self.count)))
    }

    /// Whether the payload is what was written. Checks its checksum, and for a batch also the bytes that the batch's own
    /// checksum leaves out: base offset, length, leader epoch, magic and the checksum itself.
    pub fn check_payload(&self, payload: &[u8]) -> bool {
        if payload.len() != self.payload_len as usize {
            return false;
        }
        match self.kind {
            Kind::Batch => {
                payload.len() >= BATCH_HEADER_BYTES
                    && payload[..BATCH_UNSUMMED_BYTES] == self.unsummed()
                    && checksum::crc32c(&payload[BATCH_UNSUMMED_BYTES..]) == self.payload_crc
            }
            _ => checksum::crc32c(payload) == self.payload_crc,
        }
    }

    /// The bytes of a batch that its checksum leaves out, and that checksum, as this header expects them.
    pub(super) fn unsummed(&self) -> [u8; BATCH_UNSUMMED_BYTES] {
        let mut bytes = [0; BATCH_UNSUMMED_BYTES];
        bytes[..STAMPED_BYTES].copy_from_slice(&self.stamp());
        bytes[BATCH_MAGIC.0] = BATCH_MAGIC.1;
        bytes[BATCH_CRC_AT..].copy_from_slice(&self.payload_crc.to_be_bytes());
        bytes
    }

    /// The first bytes of a batch on the disk: base offset, length, leader epoch, all big-endian.
    pub(super) fn stamp(&self) -> [u8; STAMPED_BYTES] {
        let mut stamp = [0; STAMPED_BYTES];
        stamp[..8].copy_from_slice(&self.base_offset.0.to_be_bytes());
        // The length field counts the bytes after it.
        stamp[8..12].copy_from_slice(&self.payload_len.wrapping_sub(12).to_be_bytes());
        // Terms that do not fit into an epoch are refused before they reach the log.
        stamp[12..].copy_from_slice(&(self.term.0 as u32).to_be_bytes());
        stamp
    }

    /// Whether this entry replaces damaged ones that no replica had any more: the records before its offset are lost.
    pub(super) fn replaces_damage(&self) -> bool {
        self.kind == Kind::Loss && self.max_timestamp >= 0
    }

    /// Whether this entry ends a loss that an operator must accept. Release 0.7.0 and earlier ones do not set the flag.
    pub(super) fn needs_acceptance(&self) -> bool {
        self.replaces_damage() && self.max_timestamp & NEEDS_ACCEPTANCE != 0
    }

    /// The entry that the frame holds.
    pub fn entry(&self, payload: Bytes) -> Entry {
        Entry {
            index: self.index,
            term: self.term,
            kind: self.kind,
            base_offset: self.base_offset,
            count: self.count,
            max_timestamp: self.max_timestamp,
            append_time: self.append_time,
            payload,
        }
    }
}

/// The end of an entry, with its index and term: what the next entry continues from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tip {
    /// Its index.
    pub index: Index,
    /// Its term.
    pub term: Term,
    /// The offset of the next record.
    pub next_offset: Offset,
    /// Its append time, in ms.
    pub append_time: i64,
    /// Its chain value.
    pub chain: u32,
}

impl Tip {
    /// The end of the entry before a log's first one.
    pub fn before(start: &LogStart) -> Tip {
        Tip {
            index: start.first_index.prev(),
            term: start.prev_term,
            next_offset: start.next_offset,
            append_time: start.append_time,
            chain: start.chain,
        }
    }

    /// The end of a frame's entry.
    pub fn of(header: &FrameHeader) -> Tip {
        Tip {
            index: header.index,
            term: header.term,
            next_offset: header.next_offset(),
            append_time: header.append_time,
            chain: header.crc,
        }
    }

    /// Whether this frame is the next one, by chain value, index, term, offset and time. Offsets may have gaps.
    pub fn is_followed_by(&self, header: &FrameHeader) -> bool {
        header.prev == self.chain && header.index == self.index.next() && self.admits(header)
    }

    /// Whether this frame can come later in the log, after other frames.
    pub(super) fn admits(&self, header: &FrameHeader) -> bool {
        header.index > self.index
            && header.term >= self.term
            && header.base_offset >= self.next_offset
            && header.append_time >= self.append_time
            && (header.count == 0 || header.kind == Kind::Batch)
    }
}

#[cfg(test)]
mod tests;
