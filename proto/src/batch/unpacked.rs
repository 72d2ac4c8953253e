//! Removes records from a batch, for compaction. The records that stay keep their offsets, timestamps, keys, values and headers.

use bytes::Bytes;

use super::indexed::unpack;
use super::layout::{self, RawRecord};
use super::{Codec, Error, HEADER_BYTES, Header, compression, varint};

/// A batch whose records are decompressed and known to be well formed.
#[derive(Debug, Clone)]
pub struct Unpacked {
    batch: Bytes,
    header: Header,
    codec: Codec,
    body: Bytes,
}

/// What compaction needs to know about a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordKey<'a> {
    /// The offset of the record in the partition.
    pub offset: i64,
    /// The key. Null is not the same as empty.
    pub key: Option<&'a [u8]>,
    /// Whether the record has a key and a null value.
    pub is_tombstone: bool,
}

impl Unpacked {
    /// Decompresses a batch and checks the layout of its records. The caller must have verified its checksum.
    ///
    /// # Errors
    /// Those of [`records`](super::records), except for the checksum.
    pub fn new(batch: &Bytes, inflate_max: usize) -> Result<Unpacked, Error> {
        let (header, body) = unpack(batch, inflate_max, |_, _| ())?;
        let codec = header.codec()?;
        Ok(Unpacked { batch: batch.clone(), header, codec, body })
    }

    /// The records, in order.
    pub fn keys(&self) -> impl Iterator<Item = RecordKey<'_>> {
        raw_records(&self.body).map(|(raw, _)| self.key_of(&raw))
    }

    /// The batch with only the records for which `keep` returns `true`; it is called once for each, in order.
    ///
    /// The result is empty if no record stays, and is the original batch if all do. Otherwise the records are compressed again
    /// with the batch's codec, and split if that would make the batch larger than it was. Each batch begins and ends with a record.
    ///
    /// # Errors
    /// [`Error::Deflate`].
    pub fn retain(&self, mut keep: impl FnMut(RecordKey<'_>) -> bool) -> Result<Vec<Bytes>, Error> {
        let kept: Vec<bool> = self.keys().map(&mut keep).collect();
        let mut batches = Vec::new();
        if kept.contains(&true) {
            match kept.contains(&false) {
                true => self.pack(&self.body, &kept, &mut batches)?,
                false => batches.push(self.batch.clone()),
            }
        }
        Ok(batches)
    }

    fn key_of<'a>(&self, raw: &RawRecord<'a>) -> RecordKey<'a> {
        RecordKey {
            offset: self.header.base_offset.saturating_add(i64::from(raw.offset_delta)),
            key: raw.key,
            is_tombstone: raw.key.is_some() && raw.value.is_none(),
        }
    }

    /// Adds batches for the records at the start of `body` that `kept` selects.
    fn pack(&self, body: &[u8], kept: &[bool], batches: &mut Vec<Bytes>) -> Result<(), Error> {
        let Some((header, batch)) = self.pack_one(body, kept)? else { return Ok(()) };
        if batch.len() <= self.batch.len() || header.count == 1 {
            batches.push(batch.into());
            return Ok(());
        }
        let (first, second) = kept.split_at(kept.len() / 2);
        let skipped: usize = raw_records(body).take(first.len()).map(|(_, bytes)| bytes.len()).sum();
        self.pack(body, first, batches)?;
        self.pack(&body[skipped..], second, batches)
    }

    fn pack_one(&self, body: &[u8], kept: &[bool]) -> Result<Option<(Header, Vec<u8>)>, Error> {
        let mut records =
            raw_records(body).zip(kept).filter(|(_, kept)| **kept).map(|(record, _)| record).peekable();
        let Some(base) = records.peek().map(|(raw, _)| raw.offset_delta) else { return Ok(None) };
        let mut header = rebased(self.header, base);
        let (mut plain, mut newest) = (vec![0; HEADER_BYTES], i64::MIN);
        for (raw, bytes) in records {
            put_record(&mut plain, &raw, bytes, raw.offset_delta - base);
            newest = newest.max(header.base_timestamp.saturating_add(raw.timestamp_delta));
            (header.count, header.last_offset_delta) = (header.count + 1, raw.offset_delta - base);
        }
        if !header.is_append_time() {
            header.max_timestamp = newest;
        }
        if self.codec != Codec::None {
            let mut compressed = compression::deflate(self.codec, &plain, HEADER_BYTES)?;
            if compressed.len() < plain.len() {
                header.seal(&mut compressed);
                return Ok(Some((header, compressed)));
            }
        }
        header.with_codec(Codec::None).seal(&mut plain);
        Ok(Some((header, plain)))
    }
}

/// The header of an empty batch that begins `delta` offsets later.
fn rebased(header: Header, delta: i32) -> Header {
    let base_sequence = match header.base_sequence {
        ..0 => header.base_sequence,
        sequence => sequence.wrapping_add(delta) & i32::MAX,
    };
    let base_offset = header.base_offset.saturating_add(i64::from(delta));
    Header { base_offset, base_sequence, count: 0, ..header }
}

/// Well-formed records, each with its bytes.
fn raw_records(mut body: &[u8]) -> impl Iterator<Item = (RawRecord<'_>, &[u8])> {
    std::iter::from_fn(move || {
        let before = body;
        let raw = layout::take_record(&mut body).ok()?;
        Some((raw, &before[..before.len() - body.len()]))
    })
}

/// Copies a well-formed record with another offset delta.
fn put_record(out: &mut Vec<u8>, raw: &RawRecord<'_>, bytes: &[u8], offset_delta: i32) {
    if offset_delta == raw.offset_delta {
        return out.extend_from_slice(bytes);
    }
    let after_number = |mut bytes| varint::take_i64(&mut bytes).map(|_| bytes).unwrap_or_default();
    let (attributes, rest) = after_number(bytes).split_at(1);
    let from_key = after_number(after_number(rest));
    let (timestamp_delta, offset_delta) = (raw.timestamp_delta, i64::from(offset_delta));
    let length = 1 + varint::size(timestamp_delta) + varint::size(offset_delta) + from_key.len();
    varint::put(out, length as i64);
    out.extend_from_slice(attributes);
    varint::put(out, timestamp_delta);
    varint::put(out, offset_delta);
    out.extend_from_slice(from_key);
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::batch::{Builder, Producer, Record, date, records, stamp};

    const MAX: usize = 1 << 24;

    fn read(batch: &Bytes) -> Vec<Record> {
        records(batch, MAX).unwrap().map(Result::unwrap).collect()
    }

    proptest! {
        #[test]
        fn the_records_that_stay_are_unchanged(
            plan in vec((any::<bool>(), 0..100_000_i64, proptest::option::of(vec(any::<u8>(), 0..9))), 1..200),
            codec in 0..Codec::ALL.len(),
            is_append_time: bool,
        ) {
            let mut builder = Builder::new();
            for (_, timestamp, value) in &plan {
                builder.push(*timestamp, Some(b"key"), value.as_deref(), [("h", value.as_deref())]).unwrap();
            }
            let producer = Producer { id: 7, epoch: 1, sequence: i32::MAX - 20 };
            let mut batch = builder.finish(Codec::ALL[codec], Some(producer)).unwrap().to_vec();
            stamp(&mut batch, 1000, 3);
            let batch = if is_append_time { date(batch.into(), 77) } else { batch.into() };
            let stays = |offset: i64| plan[offset as usize - 1000].0;
            let kept = Unpacked::new(&batch, MAX).unwrap().retain(|record| stays(record.offset)).unwrap();
            let expected: Vec<Record> = read(&batch).into_iter().filter(|record| stays(record.offset)).collect();
            prop_assert_eq!(kept.iter().flat_map(read).collect::<Vec<_>>(), expected);
            for part in &kept {
                let (header, records) = (Header::parse(part).unwrap(), read(part));
                prop_assert_eq!((header.base_offset, header.leader_epoch), (records[0].offset, 3));
                prop_assert_eq!(header.last_offset(), records.last().unwrap().offset);
                prop_assert_eq!(Some(header.max_timestamp), records.iter().map(|record| record.timestamp).max());
                prop_assert!(header.base_sequence >= 0);
            }
        }

        #[test]
        fn any_bytes_are_unpacked_like_they_are_read(body in vec(any::<u8>(), 0..40), count in 0..3_i32) {
            let mut builder = Builder::new();
            builder.push(0, None, None, []).unwrap();
            let header = Header::parse(&builder.finish(Codec::None, None).unwrap()).unwrap();
            let mut batch = [&[0; HEADER_BYTES][..], &body].concat();
            Header { count, last_offset_delta: 5, ..header }.seal(&mut batch);
            let batch = Bytes::from(batch);
            let is_readable = records(&batch, MAX).unwrap().all(|record| record.is_ok());
            prop_assert_eq!(Unpacked::new(&batch, MAX).is_ok(), is_readable);
        }
    }

    #[test]
    fn a_batch_that_would_grow_is_split() {
        // The producer's compression found the repetition, which lies too far apart for ours.
        let mut state = 1_u64;
        let mut noise = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 56) as u8
        };
        let value: Vec<u8> = (0..40_000).map(|_| noise()).collect();
        let mut builder = Builder::new();
        (0..8).for_each(|_| builder.push(0, Some(b"key"), Some(&value), []).map(drop).unwrap());
        let batch = builder.finish(Codec::Zstd, None).unwrap();
        let unpacked = Unpacked::new(&batch, MAX).unwrap();
        let weaker =
            Unpacked { header: unpacked.header.with_codec(Codec::Gzip), codec: Codec::Gzip, ..unpacked };
        let parts = weaker.retain(|record| record.offset != 3).unwrap();
        assert_eq!(parts.len(), 7);
        let offsets: Vec<i64> = parts.iter().flat_map(read).map(|record| record.offset).collect();
        assert_eq!(offsets, [0, 1, 2, 4, 5, 6, 7]);
    }
}
