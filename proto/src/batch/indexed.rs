//! Finds the records of a batch by offset, and cuts some of them out.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::check::timestamp;
use super::records::of_verified;
use super::{Codec, Error, HEADER_BYTES, Header, Lie, Records, compression, layout};

/// A batch whose records are decompressed, well formed, and indexed.
#[derive(Debug, Clone)]
pub struct Indexed {
    batch: Bytes,
    header: Header,
    body: Bytes,
    /// The offset delta of each record, and where it begins in `body`.
    starts: Vec<(i32, u32)>,
}

/// A record of an [`Indexed`] batch.
#[derive(Debug, Clone, Copy)]
pub struct IndexedRecord<'a> {
    /// The offset of the record in the partition.
    pub offset: i64,
    /// Its encoded size.
    pub bytes: u32,
    /// The key. Null is not the same as empty.
    pub key: Option<&'a [u8]>,
    /// The value.
    pub value: Option<&'a [u8]>,
    /// The producer's, also in a batch with the log append time.
    timestamp: i64,
    headers: &'a [u8],
}

impl<'a> IndexedRecord<'a> {
    /// The value of the last header with this name. Null is returned as empty.
    pub fn header(&self, name: &str) -> Option<&'a [u8]> {
        let mut rest = self.headers;
        let all = std::iter::from_fn(|| layout::take_header(&mut rest).ok());
        all.filter(|(key, _)| *key == name.as_bytes()).last().map(|(_, value)| value.unwrap_or_default())
    }

    /// The names of its headers, in order.
    pub fn header_names(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let mut rest = self.headers;
        std::iter::from_fn(move || layout::take_header(&mut rest).ok()).map(|(name, _)| name)
    }

    /// The timestamp that its producer has set, in ms since the epoch.
    pub fn timestamp(&self) -> i64 {
        self.timestamp
    }

    /// Its [digest](crate::redrive::digest) as a record of this partition.
    pub fn redrive_digest(&self, topic: &str, partition: i32) -> String {
        let mut rest = self.headers;
        let headers = std::iter::from_fn(|| layout::take_header(&mut rest).ok());
        crate::redrive::digest((topic, partition), self.timestamp, [self.key, self.value], headers)
    }
}

impl Indexed {
    /// The caller must have verified the batch's checksum.
    ///
    /// # Errors
    /// Those of [`records`](super::records), except for the checksum.
    pub fn new(batch: &Bytes, inflate_max: usize) -> Result<Indexed, Error> {
        let mut starts = Vec::new();
        let (header, body) = unpack(batch, inflate_max, |delta, at| starts.push((delta, at as u32)))?;
        Ok(Indexed { batch: batch.clone(), header, body, starts })
    }

    /// As [`Indexed::new`], but it has only the record at this offset, if there is one. The others are not checked.
    ///
    /// # Errors
    /// As for [`Indexed::new`].
    pub fn only(batch: &Bytes, offset: i64, inflate_max: usize) -> Result<Indexed, Error> {
        let header = Header::parse(batch)?;
        let mut records = of_verified(header, batch, inflate_max)?.starting_at(offset);
        let body = records.peek(1);

        let (body, starts) = match records.next().transpose()? {
            Some(record) if record.offset == offset => {
                (body, vec![((offset - header.base_offset) as i32, 0)])
            }
            _ => (Bytes::new(), Vec::new()),
        };
        Ok(Indexed { batch: batch.clone(), header, body, starts })
    }

    /// The same records in memory of their own, without spare capacity. The original may be a slice of a large buffer or a file.
    pub fn detached(mut self) -> Indexed {
        self.batch = Bytes::copy_from_slice(&self.batch);
        self.body = Vec::from(self.body).into_boxed_slice().into();
        self.starts.shrink_to_fit();
        self
    }

    /// The batch as it was given.
    pub fn batch(&self) -> &Bytes {
        &self.batch
    }

    /// The memory that it takes, approximately.
    pub fn bytes(&self) -> usize {
        size_of::<Indexed>() + self.body.len() + size_of_val(&self.starts[..])
    }

    fn offset(&self, delta: i32) -> i64 {
        self.header.base_offset.saturating_add(delta.into())
    }

    /// The entries of `starts` for the records at these offsets, and their bytes.
    fn part(&self, offsets: &RangeInclusive<i64>) -> (&[(i32, u32)], &[u8]) {
        let from = self.starts.partition_point(|(delta, _)| self.offset(*delta) < *offsets.start());
        let to = self.starts.partition_point(|(delta, _)| self.offset(*delta) <= *offsets.end()).max(from);
        let position = |at: usize| self.starts.get(at).map_or(self.body.len(), |start| start.1 as usize);
        (&self.starts[from..to], &self.body[position(from)..position(to)])
    }

    /// Which of these offsets have a record.
    pub fn offsets(&self, offsets: RangeInclusive<i64>) -> impl Iterator<Item = i64> {
        self.part(&offsets).0.iter().map(|(delta, _)| self.offset(*delta))
    }

    /// The records from an offset on.
    pub fn records(&self, from: i64) -> impl Iterator<Item = IndexedRecord<'_>> {
        let mut rest = self.part(&(from..=i64::MAX)).1;
        std::iter::from_fn(move || {
            let before = rest.len();
            let raw = layout::take_record(&mut rest).ok()?;
            let (offset, bytes) = (self.offset(raw.offset_delta), (before - rest.len()) as u32);
            let timestamp = self.header.base_timestamp.saturating_add(raw.timestamp_delta);
            Some(IndexedRecord {
                offset,
                bytes,
                key: raw.key,
                value: raw.value,
                timestamp,
                headers: raw.headers.bytes,
            })
        })
    }

    /// The records from an offset on, as [`records`](super::records) returns them.
    pub fn read_from(&self, from: i64) -> Records {
        let (starts, bytes) = self.part(&(from..=i64::MAX));
        let passed = self.header.count - starts.len() as i32;
        Records::resume(self.header, self.body.clone(), self.body.len() - bytes.len(), passed)
    }

    /// A batch with only the records in these ascending ranges; `None` if there are none. It is the original if that has no
    /// others, and otherwise uncompressed, with the same base offset.
    pub fn select(&self, ranges: &[RangeInclusive<i64>]) -> Option<Bytes> {
        let parts: Vec<_> = ranges.iter().map(|offsets| self.part(offsets)).collect();
        let last_offset_delta = parts.iter().rev().find_map(|(starts, _)| starts.last())?.0;
        let count: usize = parts.iter().map(|(starts, _)| starts.len()).sum();
        if count == self.header.count as usize {
            return Some(self.batch.clone());
        }
        let mut batch = vec![0; HEADER_BYTES];
        parts.iter().for_each(|(_, bytes)| batch.extend_from_slice(bytes));
        Header { count: count as i32, last_offset_delta, ..self.header }
            .with_codec(Codec::None)
            .seal(&mut batch);
        Some(batch.into())
    }
}

/// Decompresses a batch and checks the layout of its records. `visit` gets the offset delta and the position of each.
pub(super) fn unpack(
    batch: &Bytes,
    inflate_max: usize,
    mut visit: impl FnMut(i32, usize),
) -> Result<(Header, Bytes), Error> {
    let header = Header::parse(batch)?;
    let codec = header.codec()?;
    if header.count < 0 {
        return Err(Error::Count { count: header.count, last_offset_delta: header.last_offset_delta });
    }
    let mut body = batch.slice(HEADER_BYTES..);
    if codec != Codec::None {
        body = compression::inflate(codec, &body, inflate_max)?.into();
    }
    let (mut rest, mut previous) = (&body[..], -1);
    for record in 0..header.count.unsigned_abs() {
        let malformed = |lie| Error::Record { record, lie };
        let at = body.len() - rest.len();
        let raw = layout::take_record(&mut rest).map_err(malformed)?;
        if raw.offset_delta <= previous || raw.offset_delta > header.last_offset_delta {
            return Err(malformed(Lie::OffsetDelta { found: raw.offset_delta }));
        }
        timestamp(&header, &raw).map_err(malformed)?;
        visit(raw.offset_delta, at);
        previous = raw.offset_delta;
    }
    if !rest.is_empty() {
        let lie = Lie::Follows { bytes: rest.len() };
        return Err(Error::Record { record: header.count.unsigned_abs(), lie });
    }
    Ok((header, body))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::batch::{Builder, Record, records, stamp};

    proptest! {
        #[test]
        fn selected_records_are_unchanged(cuts in any::<[u8; 4]>(), count in 1..200_u8, codec in 0..Codec::ALL.len()) {
            let mut builder = Builder::new();
            for n in 0..count {
                builder.push(n.into(), Some(&[n]), None, [("h", None), ("h", Some(&[n][..]))]).unwrap();
            }
            let mut batch = builder.finish(Codec::ALL[codec], None).unwrap().to_vec();
            stamp(&mut batch, 30, 1);
            let (batch, mut cuts) = (Bytes::from(batch), cuts.map(i64::from));
            cuts.sort_unstable();
            let ranges = [cuts[0]..=cuts[1], cuts[2] + 1..=cuts[3]];
            let read = |batch: &Bytes| -> Vec<Record> { records(batch, 1 << 20).unwrap().map(Result::unwrap).collect() };
            let (indexed, mut expected) = (Indexed::new(&batch, 1 << 20).unwrap(), read(&batch));
            expected.retain(|record| ranges.iter().any(|range| range.contains(&record.offset)));
            prop_assert_eq!(indexed.select(&ranges).as_ref().map(read).unwrap_or_default(), expected);
            let last = indexed.records(29 + i64::from(count)).next().unwrap();
            prop_assert_eq!((last.key, last.header("h"), last.header("x")), (Some(&[count - 1][..]), last.key, None));
        }
    }
}
