//! The header of a batch: 61 bytes before the records.

use bytes::{Buf, BufMut};

use super::{Codec, Error};
use crate::checksum;

/// The base sequence of a batch with ids. Without a producer, Kafka's clients ignore that field.
pub(super) const IDS_SEQUENCE: i32 = -0x4944;

/// The size of the header.
pub const HEADER_BYTES: usize = 61;

/// The first bytes of the header. They include everything that [`stamp`](super::stamp) writes.
pub const STAMP_BYTES: usize = 16;

/// How many bytes the length field does not count: the base offset and the length field itself.
const UNCOUNTED_BYTES: usize = 12;

/// The position of the first byte that the checksum covers.
const CHECKED_FROM: usize = 21;

/// The only supported format.
pub(super) const MAGIC: i8 = 2;

const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;

pub(super) const CODEC_BITS: u16 = 0x07;
pub(super) const APPEND_TIME_BIT: u16 = 0x08;
pub(super) const TRANSACTIONAL_BIT: u16 = 0x10;
pub(super) const CONTROL_BIT: u16 = 0x20;

/// The header of a batch. Only the format was checked, and that the length is possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// The offset of the first record. The broker sets it.
    pub base_offset: i64,
    /// The number of bytes after this field.
    pub length: i32,
    /// The epoch of the leader that appended the batch. The broker sets it.
    pub leader_epoch: i32,
    /// The number of the format, 2.
    pub magic: i8,
    /// The CRC32C of everything after this field.
    pub crc: u32,
    /// Bits 0–2: the codec. Bit 3: `max_timestamp` was set by the broker and applies to all records. Bit 4: transactional.
    /// Bit 5: control. Bit 6: the base timestamp says when tombstones may be removed.
    pub attributes: i16,
    /// The distance from the offset of the first record to that of the last.
    pub last_offset_delta: i32,
    /// The base for the timestamps of the records, in ms since the epoch.
    pub base_timestamp: i64,
    /// The largest timestamp, in ms since the epoch; −1 if there is none.
    pub max_timestamp: i64,
    /// The producer's id; −1 if there is none.
    pub producer_id: i64,
    /// The producer's epoch; −1 if there is none.
    pub producer_epoch: i16,
    /// The sequence number of the first record; −1 if there is none.
    pub base_sequence: i32,
    /// The number of records.
    pub count: i32,
}

impl Header {
    /// Reads the header of the batch at the beginning of `bytes`.
    ///
    /// # Errors
    /// [`Error::Magic`], [`Error::TooShort`], or [`Error::Length`] for an impossible length.
    pub fn parse(bytes: &[u8]) -> Result<Header, Error> {
        // This comes first, because a message of an older format may be shorter than this header.
        if let Some(&magic) = bytes.get(MAGIC_AT)
            && magic as i8 != MAGIC
        {
            return Err(Error::Magic { magic: magic as i8 });
        }
        let head = bytes.first_chunk::<HEADER_BYTES>().ok_or(Error::TooShort { bytes: bytes.len() })?;
        let mut rest = &head[..];
        let header = Header {
            base_offset: rest.get_i64(),
            length: rest.get_i32(),
            leader_epoch: rest.get_i32(),
            magic: rest.get_i8(),
            crc: rest.get_u32(),
            attributes: rest.get_i16(),
            last_offset_delta: rest.get_i32(),
            base_timestamp: rest.get_i64(),
            max_timestamp: rest.get_i64(),
            producer_id: rest.get_i64(),
            producer_epoch: rest.get_i16(),
            base_sequence: rest.get_i32(),
            count: rest.get_i32(),
        };
        if header.claimed() < HEADER_BYTES as i64 {
            return Err(Error::Length { claimed: header.claimed(), bytes: bytes.len() });
        }
        Ok(header)
    }

    pub(super) fn write(&self, out: &mut [u8; HEADER_BYTES]) {
        let mut rest = &mut out[..];
        rest.put_i64(self.base_offset);
        rest.put_i32(self.length);
        rest.put_i32(self.leader_epoch);
        rest.put_i8(self.magic);
        rest.put_u32(self.crc);
        rest.put_i16(self.attributes);
        rest.put_i32(self.last_offset_delta);
        rest.put_i64(self.base_timestamp);
        rest.put_i64(self.max_timestamp);
        rest.put_i64(self.producer_id);
        rest.put_i16(self.producer_epoch);
        rest.put_i32(self.base_sequence);
        rest.put_i32(self.count);
    }

    /// Writes the header before the records of `batch`, with their length and checksum.
    pub(super) fn seal(mut self, batch: &mut [u8]) {
        self.length = (batch.len() - UNCOUNTED_BYTES) as i32;
        if let Some(head) = batch.first_chunk_mut() {
            self.write(head);
        }
        let crc = checksum::crc32c(&batch[CHECKED_FROM..]);
        batch[CRC_AT..CHECKED_FROM].copy_from_slice(&crc.to_be_bytes());
    }

    pub(super) fn with_codec(self, codec: Codec) -> Header {
        let attributes = ((self.bits() & !CODEC_BITS) | codec as u16) as i16;
        Header { attributes, ..self }
    }

    pub(super) fn with_append_time(self, max_timestamp: i64) -> Header {
        Header { attributes: (self.bits() | APPEND_TIME_BIT) as i16, max_timestamp, ..self }
    }

    pub(super) fn with_create_time(self, max_timestamp: i64) -> Header {
        Header { attributes: (self.bits() & !APPEND_TIME_BIT) as i16, max_timestamp, ..self }
    }

    fn claimed(&self) -> i64 {
        i64::from(self.length) + UNCOUNTED_BYTES as i64
    }

    /// The size of the whole batch, at least [`HEADER_BYTES`].
    pub fn size(&self) -> usize {
        usize::try_from(self.claimed()).unwrap_or(0).max(HEADER_BYTES)
    }

    /// The compression of the records.
    ///
    /// # Errors
    /// [`Error::UnknownCodec`] for the numbers 5 to 7.
    pub fn codec(&self) -> Result<Codec, Error> {
        Codec::from_number((self.bits() & CODEC_BITS) as u8)
    }

    /// Whether the records belong to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.bits() & TRANSACTIONAL_BIT != 0
    }

    /// Whether the only record is a marker of the broker, which ends a transaction.
    pub fn is_control(&self) -> bool {
        self.bits() & CONTROL_BIT != 0
    }

    /// Whether the broker has set `max_timestamp`, which then applies to all records.
    pub fn is_append_time(&self) -> bool {
        self.bits() & APPEND_TIME_BIT != 0
    }

    /// Whether there is a producer id, with which a batch that was sent twice is recognized.
    pub fn has_producer(&self) -> bool {
        self.producer_id >= 0
    }

    /// Whether a broker has checked the [ids](crate::record_id) of its records.
    pub fn has_ids(&self) -> bool {
        self.base_sequence == IDS_SEQUENCE && !self.has_producer()
    }

    /// The offset of the last record.
    pub fn last_offset(&self) -> i64 {
        self.base_offset.saturating_add(i64::from(self.last_offset_delta))
    }

    pub(super) fn bits(&self) -> u16 {
        self.attributes as u16
    }

    /// Checks that the bytes are exactly this batch, and that the checksum is right.
    pub fn matches(&self, bytes: &[u8]) -> Result<(), Error> {
        if self.claimed() != bytes.len() as i64 {
            return Err(Error::Length { claimed: self.claimed(), bytes: bytes.len() });
        }
        let computed = checksum::crc32c(bytes.get(CHECKED_FROM..).unwrap_or_default());
        if computed != self.crc {
            return Err(Error::Checksum { stored: self.crc, computed });
        }
        Ok(())
    }
}
