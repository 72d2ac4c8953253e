//! Reads the records of a batch.

use std::iter::FusedIterator;

use bytes::Bytes;

use super::check::timestamp;
use super::{Codec, Error, HEADER_BYTES, Header, Headers, Lie, compression, layout};

/// A record. Its bytes are slices of the batch (if that was compressed, of the decompressed records), and keep all of it in
/// memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The offset of the record in the partition.
    pub offset: i64,
    /// In ms since the epoch; −1 if there is none.
    pub timestamp: i64,
    /// The key. Null is not the same as empty.
    pub key: Option<Bytes>,
    /// The value. Null (a tombstone) is not the same as empty.
    pub value: Option<Bytes>,
    /// The headers.
    pub headers: Headers,
}

/// Reads the records of one whole batch. Its checksum is checked first.
///
/// This accepts more than [`check`](super::check), which is for batches from producers: attributes that a broker sets, batches
/// without records, and gaps between the offsets, which compaction leaves.
///
/// # Errors
/// Errors of the header, the checksum and the codec; [`Error::InflatesTooLarge`] if the records have more than `inflate_max`
/// bytes after decompression, which is found without using more memory than that. If a record is malformed, the error is the
/// last item of the iterator.
pub fn records(batch: &Bytes, inflate_max: usize) -> Result<Records, Error> {
    let header = Header::parse(batch)?;
    header.matches(batch)?;
    of_verified(header, batch, inflate_max)
}

/// As [`records`], for a batch whose checksum has been verified.
pub(super) fn of_verified(header: Header, batch: &Bytes, inflate_max: usize) -> Result<Records, Error> {
    let codec = header.codec()?;
    if header.count < 0 || header.last_offset_delta < header.count.saturating_sub(1) {
        return Err(Error::Count { count: header.count, last_offset_delta: header.last_offset_delta });
    }
    let mut body = batch.slice(HEADER_BYTES..);
    if codec != Codec::None {
        body = compression::inflate(codec, &body, inflate_max)?.into();
    }
    Ok(Records::resume(header, body, 0, 0))
}

/// The records of a batch, in order. An error is the last item.
#[derive(Debug, Clone)]
pub struct Records {
    header: Header,
    body: Bytes,
    at: usize,
    read: i32,
    next_delta: i64,
    ended: bool,
}

impl Records {
    /// Begins at the position `at` of `body`, which follows `read` records.
    pub(super) fn resume(header: Header, body: Bytes, at: usize, read: i32) -> Records {
        Records { header, body, at, read, next_delta: 0, ended: false }
    }

    /// The batch's header.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// The bytes of the records after decompression.
    pub fn bytes(&self) -> usize {
        self.body.len()
    }

    /// Passes the records before an offset, which is much quicker than reading them. It stops at one whose length or offset is
    /// invalid, so that the next item reports it.
    pub fn starting_at(mut self, offset: i64) -> Records {
        let end = offset.min(self.header.last_offset().saturating_add(1));
        let end_delta = end.saturating_sub(self.header.base_offset);
        let mut rest = &self.body[self.at..];
        while self.read < self.header.count
            && let Ok(delta) = layout::skip_record(&mut rest).map(i64::from)
            && (self.next_delta..end_delta).contains(&delta)
        {
            self.at = self.body.len() - rest.len();
            self.read += 1;
            self.next_delta = delta + 1;
        }
        self
    }

    /// How many records are left, according to the header.
    pub fn remaining(&self) -> usize {
        usize::try_from(self.header.count - self.read).unwrap_or(0)
    }

    /// The encoded form of the next `count` records, or of all that are left.
    pub fn peek(&self, count: usize) -> Bytes {
        if count >= self.remaining() {
            return self.body.slice(self.at..);
        }

        let mut rest = &self.body[self.at..];
        let _ = (0..count).try_for_each(|_| layout::skip_record(&mut rest).map(drop));
        self.body.slice(self.at..self.body.len() - rest.len())
    }

    fn read(&mut self) -> Result<Record, Lie> {
        let whole = self.body.get(self.at..).unwrap_or_default();
        let mut rest = whole;
        let raw = layout::take_record(&mut rest)?;
        let delta = i64::from(raw.offset_delta);
        if delta < self.next_delta || raw.offset_delta > self.header.last_offset_delta {
            return Err(Lie::OffsetDelta { found: raw.offset_delta });
        }
        let timestamp = match self.header.is_append_time() {
            true => self.header.max_timestamp,
            false => timestamp(&self.header, &raw)?,
        };
        let within = |part: &[u8]| self.body.slice_ref(part);
        let record = Record {
            offset: self.header.base_offset.saturating_add(delta),
            timestamp,
            key: raw.key.map(within),
            value: raw.value.map(within),
            headers: Headers::new(raw.headers, &self.body),
        };
        self.at += whole.len() - rest.len();
        self.next_delta = delta + 1;
        Ok(record)
    }

    /// There must be nothing after the last record.
    fn end(&mut self) -> Option<Result<Record, Error>> {
        self.ended = true;
        let bytes = self.body.len() - self.at;
        let record = self.read.unsigned_abs();
        (bytes > 0).then_some(Err(Error::Record { record, lie: Lie::Follows { bytes } }))
    }
}

impl Iterator for Records {
    type Item = Result<Record, Error>;

    fn next(&mut self) -> Option<Result<Record, Error>> {
        if self.ended {
            return None;
        }
        if self.read == self.header.count {
            return self.end();
        }
        let record = self.read();
        self.ended = record.is_err();
        let at = self.read.unsigned_abs();
        self.read += 1;
        Some(record.map_err(|lie| Error::Record { record: at, lie }))
    }
}

impl FusedIterator for Records {}
