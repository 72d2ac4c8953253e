//! Turns fetched batches into the encoded fields of `ConsumedRecord`, a limited amount at a time.
//!
//! The shard's thread then only copies them. Nothing is allocated for a record or a header.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes};
use caudal_broker_api::limits::INFLATE_BYTES_MAX;
use caudal_broker_base::ids::PartitionId;
use caudal_proto::batch::{self, Record, Records};
use caudal_proto::record_id;
use caudal_proto::v1::PartitionError;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, int64};

/// Why a partition cannot be read further.
#[derive(Debug)]
pub(super) enum Problem {
    Fetch(Box<PartitionError>),
    /// `bytes` is the size of its response.
    TooLarge {
        offset: i64,
        bytes: usize,
    },
    Undecodable(batch::Error),
}

/// The result of a fetch for one partition, as far as it is not decoded yet.
pub(super) struct Source {
    pub partition: PartitionId,
    pub from: i64,
    pub batches: VecDeque<Bytes>,
    /// The batch that is being decoded.
    pub records: Option<Records>,
    /// Where to continue if offsets without records follow the batches.
    pub gap_end: Option<i64>,
    pub problem: Option<Problem>,
    /// What a response adds to each record.
    pub overhead_bytes: usize,
}

/// All records of a partition at the offsets from `from` up to `to`.
#[derive(Debug)]
pub(super) struct Chunk {
    pub partition: PartitionId,
    pub from: i64,
    pub to: i64,
    /// Applies at `to`.
    pub problem: Option<Problem>,
    encoded: Vec<u8>,
    /// The offset of each record, and the end of its fields in `encoded`.
    index: Vec<(i64, usize)>,
    taken: usize,
}

impl Chunk {
    /// The offset and the encoded fields of the next record.
    pub(super) fn peek(&self) -> Option<(i64, &[u8])> {
        let (offset, end) = *self.index.get(self.taken)?;
        let start = self.taken.checked_sub(1).map_or(0, |before| self.index[before].1);
        Some((offset, &self.encoded[start..end]))
    }

    pub(super) fn advance(&mut self) {
        self.from = self.index[self.taken].0 + 1;
        self.taken += 1;
    }

    pub(super) fn memory(&self) -> usize {
        size_of::<Chunk>() + self.encoded.capacity() + self.index.capacity() * size_of::<(i64, usize)>()
    }
}

impl Source {
    pub(super) fn memory(&self) -> usize {
        let batches: usize = self.batches.iter().map(Bytes::len).sum();
        size_of::<Source>() + batches + self.records.as_ref().map_or(0, Records::bytes)
    }

    fn is_finished(&self) -> bool {
        self.batches.is_empty() && self.records.is_none()
    }

    /// Decodes records until they have `bytes_max`. No response may exceed `message_bytes`.
    fn next_chunk(&mut self, bytes_max: usize, message_bytes: usize) -> Chunk {
        let mut chunk = Chunk {
            partition: self.partition,
            from: self.from,
            to: self.from,
            problem: None,
            encoded: Vec::new(),
            index: Vec::new(),
            taken: 0,
        };
        while !self.is_finished() && chunk.encoded.len() < bytes_max {
            if let Err(problem) = self.step(&mut chunk, message_bytes) {
                self.batches.clear();
                self.records = None;
                self.gap_end = None;
                self.problem = Some(problem);
            }
        }

        if self.is_finished() {
            chunk.to = chunk.to.max(self.gap_end.unwrap_or(0));
            chunk.problem = self.problem.take();
        }
        chunk.encoded.shrink_to_fit();
        self.from = chunk.to;
        chunk
    }

    /// Opens a batch, adds a record to the chunk, or closes a batch.
    fn step(&mut self, chunk: &mut Chunk, message_bytes: usize) -> Result<(), Problem> {
        let Some(records) = &mut self.records else {
            let batch = self.batches.pop_front().expect("invariant: an unfinished source has a batch");
            self.records = Some(batch::records(&batch, INFLATE_BYTES_MAX).map_err(Problem::Undecodable)?);
            return Ok(());
        };
        let Some(record) = records.next().transpose().map_err(Problem::Undecodable)? else {
            // Compaction may have removed the last records of the batch.
            chunk.to = chunk.to.max(records.header().last_offset() + 1);
            self.records = None;
            return Ok(());
        };
        if record.offset < chunk.to {
            return Ok(());
        }

        let record_bytes = record_len(&record);
        let id = id_of(&record);
        let own_bytes =
            int64::encoded_len(4, &record.offset) + field_len(record_bytes) + optional_len(id.as_deref());
        let bytes = self.overhead_bytes + own_bytes;
        if bytes > message_bytes {
            return Err(Problem::TooLarge { offset: record.offset, bytes });
        }
        encode(&record, record_bytes, &mut chunk.encoded);
        put_bytes(6, id.as_deref(), &mut chunk.encoded);
        chunk.index.push((record.offset, chunk.encoded.len()));
        chunk.to = record.offset + 1;
        Ok(())
    }
}

/// Decodes about `bytes_max` from the front of `sources`. At most one decompressed batch stays in them.
pub(super) fn decode(
    sources: &mut VecDeque<Source>,
    bytes_max: usize,
    message_bytes: usize,
) -> VecDeque<Chunk> {
    let mut chunks = VecDeque::new();
    let mut bytes = 0;
    while bytes < bytes_max
        && let Some(source) = sources.front_mut()
    {
        let chunk = source.next_chunk(bytes_max - bytes, message_bytes);
        if source.is_finished() {
            sources.pop_front();
        }
        bytes += chunk.encoded.len();
        chunks.push_back(chunk);
    }
    chunks
}

/// The size of a field with a length, and a number below 16.
pub(super) fn field_len(bytes: usize) -> usize {
    1 + encoded_len_varint(bytes as u64) + bytes
}

pub(super) fn put_length(field: u32, bytes: usize, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes as u64, out);
}

fn put_bytes(field: u32, bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    if let Some(bytes) = bytes {
        put_length(field, bytes.len(), out);
        out.put_slice(bytes);
    }
}

fn optional_len(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(0, |bytes| field_len(bytes.len()))
}

/// The field `id`. Any producer can write its header, and a string that is not UTF-8 would fail the whole response.
fn id_of(record: &Record) -> Option<Bytes> {
    let (_, id) = record.headers.iter().filter(|(name, _)| name == record_id::HEADER).last()?;
    id.filter(|id| str::from_utf8(id).is_ok())
}

/// The size of the message `Record`.
fn record_len(record: &Record) -> usize {
    let mut bytes = optional_len(record.key.as_deref()) + optional_len(record.value.as_deref());
    for (key, value) in &record.headers {
        bytes += field_len(field_len(String::from_utf8_lossy(&key).len()) + optional_len(value.as_deref()));
    }
    bytes + if record.timestamp >= 0 { int64::encoded_len(4, &record.timestamp) } else { 0 }
}

/// Appends the fields `offset` and `record`.
fn encode(record: &Record, record_bytes: usize, out: &mut Vec<u8>) {
    int64::encode(4, &record.offset, out);
    put_length(5, record_bytes, out);
    let start = out.len();

    put_bytes(1, record.key.as_deref(), out);
    put_bytes(2, record.value.as_deref(), out);
    for (key, value) in &record.headers {
        // Protobuf's parsers reject a whole response for one string that is not UTF-8.
        let key = String::from_utf8_lossy(&key);
        put_length(3, field_len(key.len()) + optional_len(value.as_deref()), out);
        put_bytes(1, Some(key.as_bytes()), out);
        put_bytes(2, value.as_deref(), out);
    }
    if record.timestamp >= 0 {
        int64::encode(4, &record.timestamp, out);
    }
    assert_eq!(out.len() - start, record_bytes, "invariant: the length is that of the fields");
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec, stamp};
    use caudal_proto::v1;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    fn batch_of(base: i64, records: &[v1::Record], codec: Codec) -> Bytes {
        let mut builder = Builder::new();
        for record in records {
            let headers = record.headers.iter().map(|header| (header.key.as_str(), header.value.as_deref()));
            let timestamp = record.timestamp_ms.unwrap_or(-1);
            builder.push(timestamp, record.key.as_deref(), record.value.as_deref(), headers).unwrap();
        }
        let mut batch = builder.finish(codec, None).unwrap().to_vec();
        stamp(&mut batch, base, 1);
        batch.into()
    }

    fn source(from: i64, batches: Vec<Bytes>, gap_end: Option<i64>) -> VecDeque<Source> {
        let batches = batches.into();
        let partition = PartitionId::CONTROL;
        [Source { partition, from, batches, records: None, gap_end, problem: None, overhead_bytes: 0 }].into()
    }

    fn sized(bytes: usize) -> v1::Record {
        v1::Record { value: Some(vec![0; bytes].into()), ..Default::default() }
    }

    fn any_record() -> impl Strategy<Value = v1::Record> {
        let bytes = || proptest::option::of(vec(any::<u8>(), 0..200).prop_map(Bytes::from));
        let header = (".{0,4}", bytes()).prop_map(|(key, value)| v1::RecordHeader { key, value });
        (bytes(), bytes(), vec(header, 0..3), proptest::option::of(0..1_i64 << 50)).prop_map(
            |(key, value, headers, timestamp_ms)| v1::Record { key, value, headers, timestamp_ms, id: None },
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn chunks_of_any_size_have_every_record_from_the_offset_on(
            records in vec(any_record(), 2..12),
            from in 0..2_usize,
            bytes_max in 1..2_000_usize,
        ) {
            let (first, second) = records.split_at(records.len() / 2);
            let batches = vec![batch_of(0, first, Codec::None), batch_of(first.len() as i64, second, Codec::Lz4)];
            let mut sources = source(from as i64, batches, Some(50));

            let mut found = Vec::new();
            let mut next = from as i64;
            while !sources.is_empty() {
                for mut chunk in decode(&mut sources, bytes_max, usize::MAX) {
                    prop_assert_eq!(chunk.from, next);
                    while let Some((offset, fields)) = chunk.peek() {
                        let decoded = v1::ConsumedRecord::decode(fields).unwrap();
                        prop_assert_eq!((offset, decoded.offset), ((from + found.len()) as i64, offset));
                        found.push(decoded.record.unwrap());
                        chunk.advance();
                    }
                    next = chunk.to;
                }
            }
            prop_assert_eq!((&found[..], next), (&records[from..], 50));
        }
    }

    #[test]
    fn the_id_is_the_last_header_of_its_name_if_that_is_text() {
        let with_ids = |ids: &[&'static [u8]]| {
            let header = |id: &&'static [u8]| v1::RecordHeader {
                key: record_id::HEADER.to_owned(),
                value: Some((*id).into()),
            };
            v1::Record { headers: ids.iter().map(header).collect(), ..sized(1) }
        };
        let records = [with_ids(&[b"old", b"new"]), with_ids(&[b"old", b"\xff"]), with_ids(&[])];
        let batch = batch_of(0, &records, Codec::None);
        let mut chunk = decode(&mut source(0, vec![batch], None), usize::MAX, usize::MAX).remove(0).unwrap();
        for expected in [Some("new"), None, None] {
            assert_eq!(v1::ConsumedRecord::decode(chunk.peek().unwrap().1).unwrap().id.as_deref(), expected);
            chunk.advance();
        }
    }

    #[test]
    fn a_chunk_ends_before_a_record_that_is_too_large() {
        let batch = batch_of(5, &[sized(10), sized(2_000), sized(10)], Codec::None);
        let chunk = decode(&mut source(5, vec![batch], Some(50)), usize::MAX, 1_024).remove(0).unwrap();
        assert_eq!((chunk.index.len(), chunk.to), (1, 6));
        assert!(matches!(chunk.problem, Some(Problem::TooLarge { offset: 6, bytes: 2_000.. })), "{chunk:?}");
    }

    #[test]
    fn a_chunk_ends_before_a_batch_that_cannot_be_decoded() {
        let whole = batch_of(6, &[sized(10)], Codec::None);
        let batches = vec![batch_of(5, &[sized(10)], Codec::None), whole.slice(..whole.len() - 1), whole];
        let chunk = decode(&mut source(5, batches, None), usize::MAX, usize::MAX).remove(0).unwrap();
        assert_eq!((chunk.index.len(), chunk.to), (1, 6));
        assert!(matches!(chunk.problem, Some(Problem::Undecodable(_))), "{chunk:?}");
    }
}
