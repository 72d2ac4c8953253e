//! The checks that a broker makes before it accepts a batch, and the fields that it sets.

use bytes::Bytes;

use super::header::{CODEC_BITS, CONTROL_BIT, TRANSACTIONAL_BIT};
use super::layout::{self, RawRecord};
use super::{Codec, Error, HEADER_BYTES, Header, Lie, STAMP_BYTES, compression, plain};

/// Checks everything that does not depend on the topic: `bytes` are exactly one batch of format 2, with a correct checksum, a
/// known codec, no attribute that only a broker may set, at least one record, a valid last offset, valid timestamps, and a
/// consistent producer. In an uncompressed batch, every record is checked. Nothing is decompressed, and no memory is allocated.
///
/// Control and transactional batches are accepted, and so is any size. The caller must check whether it wants them.
///
/// # Errors
/// A different [`Error`] for each fault; the first one that is found.
pub fn check(bytes: &[u8]) -> Result<Header, Error> {
    let header = Header::parse(bytes)?;
    header.matches(bytes)?;
    let codec = check_layout(&header)?;
    if header.base_timestamp > header.max_timestamp {
        return Err(Error::Timestamps { max: header.max_timestamp, found: header.base_timestamp });
    }
    check_producer(&header)?;
    if codec == Codec::None {
        check_records(&header, bytes.get(HEADER_BYTES..).unwrap_or_default())?;
    }
    Ok(header)
}

/// As [`check`], but corrects what Kafka's brokers correct: the header gets the largest timestamp of the records, and loses the
/// attribute that claims an append time. Only a batch that changes is copied, and gets a new checksum.
///
/// Compressed records are read only if `inflate_max` is given. Otherwise their header is trusted as far as it is consistent.
///
/// # Errors
/// Those of [`check`] and of [`check_inflated`].
pub fn check_and_correct(batch: Bytes, inflate_max: Option<usize>) -> Result<(Header, Bytes), Error> {
    let sent = Header::parse(&batch)?;
    sent.matches(&batch)?;
    let unbounded = sent.with_create_time(i64::MAX);
    let codec = check_layout(&unbounded)?;
    check_producer(&unbounded)?;
    let records = batch.get(HEADER_BYTES..).unwrap_or_default();
    let max_timestamp = match (codec, inflate_max) {
        (Codec::None, _) => check_records(&unbounded, records)?,
        (codec, Some(max)) => check_records(&unbounded, &compression::inflate(codec, records, max)?)?,
        (_, None) => sent.max_timestamp.max(sent.base_timestamp),
    };
    let correct = sent.with_create_time(max_timestamp);
    if correct == sent {
        return Ok((sent, batch));
    }
    let mut batch = batch.to_vec();
    correct.seal(&mut batch);
    Ok((Header::parse(&batch)?, batch.into()))
}

/// Whether the records of a batch certainly have at most `max` bytes after decompression, according to the frames of the codec.
/// If this is `false`, only [`check_inflated`] can tell. Nothing is decompressed, and no memory is allocated.
///
/// # Errors
/// Errors of the header; [`Error::Inflate`] if the records are not complete frames of the codec.
pub fn inflates_within(batch: &[u8], max: usize) -> Result<bool, Error> {
    match compressed(batch)? {
        Some((codec, records)) => Ok(compression::inflated_at_most(codec, records)? <= max as u64),
        None => Ok(true),
    }
}

/// Decompresses the records of a batch, and keeps nothing of them.
///
/// # Errors
/// Errors of the header; [`Error::Inflate`]; [`Error::InflatesTooLarge`] if there are more than `max` bytes.
pub fn check_inflated(batch: &[u8], max: usize) -> Result<(), Error> {
    match compressed(batch)? {
        Some((codec, records)) => compression::inflate_away(codec, records, max),
        None => Ok(()),
    }
}

/// The codec and the records of a compressed batch.
fn compressed(batch: &[u8]) -> Result<Option<(Codec, &[u8])>, Error> {
    let codec = Header::parse(batch)?.codec()?;
    Ok((codec != Codec::None).then(|| (codec, batch.get(HEADER_BYTES..).unwrap_or_default())))
}

/// Checks the attributes and the count. Returns the codec.
fn check_layout(header: &Header) -> Result<Codec, Error> {
    let bits = header.bits() & !(CODEC_BITS | TRANSACTIONAL_BIT | CONTROL_BIT);
    if bits != 0 {
        return Err(Error::Attributes { bits });
    }
    let codec = header.codec()?;
    if header.count < 1 || header.last_offset_delta != header.count - 1 {
        return Err(Error::Count { count: header.count, last_offset_delta: header.last_offset_delta });
    }
    Ok(codec)
}

/// Without a producer id, the epoch and the sequence number have no meaning and any value is accepted: some clients send 0.
fn check_producer(header: &Header) -> Result<(), Error> {
    let fits = if header.has_producer() {
        // The control batches that end a transaction have a producer but no sequence number.
        header.producer_epoch >= 0 && (header.base_sequence >= 0 || header.is_control())
    } else {
        header.producer_id == -1 && !header.is_transactional()
    };
    if fits {
        return Ok(());
    }
    Err(Error::Producer {
        id: header.producer_id,
        epoch: header.producer_epoch,
        sequence: header.base_sequence,
    })
}

/// Returns the largest timestamp of the records.
fn check_records(header: &Header, mut rest: &[u8]) -> Result<i64, Error> {
    let mut largest = i64::MIN;
    for at in 0..header.count {
        if let Some(record) = plain::record(rest)
            && record.offset_delta == i64::from(at)
            && let Some(timestamp) = header.base_timestamp.checked_add(record.timestamp_delta)
            && timestamp <= header.max_timestamp
        {
            largest = largest.max(timestamp);
            rest = record.rest;
            continue;
        }
        let named = |lie| Error::Record { record: at.unsigned_abs(), lie };
        let record = layout::take_record(&mut rest).map_err(named)?;
        if record.offset_delta != at {
            return Err(named(Lie::OffsetDelta { found: record.offset_delta }));
        }
        let timestamp = timestamp(header, &record).map_err(named)?;
        if timestamp > header.max_timestamp {
            return Err(Error::Timestamps { max: header.max_timestamp, found: timestamp });
        }
        largest = largest.max(timestamp);
    }
    if !rest.is_empty() {
        let lie = Lie::Follows { bytes: rest.len() };
        return Err(Error::Record { record: header.count.unsigned_abs(), lie });
    }
    Ok(largest)
}

/// The timestamp of a record of this batch, in ms since the epoch.
#[inline]
pub(super) fn timestamp(header: &Header, record: &RawRecord<'_>) -> Result<i64, Lie> {
    let delta = record.timestamp_delta;
    header.base_timestamp.checked_add(delta).ok_or(Lie::Timestamp { delta })
}

/// Writes the base offset and the leader epoch. These are 12 of the first [`STAMP_BYTES`] bytes, and the checksum does not
/// cover them. `bytes` need not contain more than these first bytes; if it has fewer, nothing is written.
pub fn stamp(bytes: &mut [u8], base_offset: i64, leader_epoch: i32) {
    if let Some(head) = bytes.first_chunk_mut::<STAMP_BYTES>() {
        head[..8].copy_from_slice(&base_offset.to_be_bytes());
        head[12..].copy_from_slice(&leader_epoch.to_be_bytes());
    }
}
