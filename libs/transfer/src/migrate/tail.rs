//! Compares the last records of a copy with the source, to detect a source that was truncated and then written again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use bytes::Bytes;
use caudal_client::administration::storage::TopicExport;
use caudal_proto::batch::{INFLATE_BYTES_MAX, records};
use caudal_transfer_kafka::Partition;

use super::Error;
use super::fetcher::Fetcher;

/// The size of one read from the copy. A larger batch is still returned.
const READ_BYTES: u32 = 1 << 20;

/// What is kept of a record for the comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Fingerprint {
    timestamp_ms: i64,
    is_tombstone: bool,
    hash: u64,
}

/// The committed records in a range of offsets. Batches that cannot be decoded are omitted.
#[derive(Debug, Default)]
pub(super) struct Tail(BTreeMap<i64, Fingerprint>);

impl Tail {
    pub(super) async fn of_source(
        fetcher: &Fetcher,
        partition: &Partition,
        range: Range<i64>,
    ) -> Result<Tail, Error> {
        let (mut tail, mut offset) = (Tail::default(), range.start);
        while offset < range.end {
            let delivery = fetcher.fetch(partition, offset).await?;
            if delivery.fetched.next_offset <= offset {
                return Err(Error::Stalled { partition: partition.clone(), offset });
            }
            offset = delivery.fetched.next_offset;
            tail.add(&delivery.fetched.batches, &range);
        }
        Ok(tail)
    }

    pub(super) async fn of_target(
        copy: &TopicExport,
        partition: i32,
        range: Range<i64>,
    ) -> Result<Tail, Error> {
        let (mut tail, mut offset) = (Tail::default(), range.start);
        while offset < range.end {
            let read = copy.read(partition, offset, READ_BYTES).await?;
            if read.next_offset <= offset {
                return Err(Error::CopyChanged);
            }
            offset = read.next_offset;
            tail.add(&read.batches, &range);
        }
        Ok(tail)
    }

    fn add(&mut self, batches: &[Bytes], range: &Range<i64>) {
        let records = batches.iter().flat_map(|batch| records(batch, INFLATE_BYTES_MAX)).flatten().flatten();
        for record in records.take_while(|record| record.offset < range.end) {
            if record.offset >= range.start {
                let mut hasher = DefaultHasher::new();
                (&record.key, &record.value).hash(&mut hasher);
                record.headers.iter().for_each(|header| header.hash(&mut hasher));
                let (timestamp_ms, is_tombstone) = (record.timestamp, record.value.is_none());
                self.0
                    .insert(record.offset, Fingerprint { timestamp_ms, is_tombstone, hash: hasher.finish() });
            }
        }
    }

    pub(super) fn last_timestamp_ms(&self) -> Option<i64> {
        self.0.last_key_value().map(|(_, record)| record.timestamp_ms)
    }

    /// The first offset at which a copy differs from these records of the source.
    pub(super) fn first_difference(&self, copy: &Tail, is_compacted: bool) -> Option<i64> {
        let last = self.0.last_key_value().map(|(offset, _)| offset);
        let differs = |offset: &&i64| match (self.0.get(offset), copy.0.get(offset)) {
            (Some(original), Some(copy)) => original != copy,
            // The two sides are compacted independently, but nothing in the copy supersedes the last record.
            (Some(original), None) => !is_compacted || (Some(*offset) == last && !original.is_tombstone),
            (None, _) => !is_compacted,
        };
        self.0.keys().chain(copy.0.keys()).filter(differs).min().copied()
    }
}

#[test]
fn only_compaction_explains_a_missing_record_and_nothing_explains_a_changed_one() {
    // One character per offset: a value, `_` for a tombstone, or a space for no record.
    let tail = |text: &str| {
        let records = (0..).zip(text.bytes()).filter(|(_, byte)| *byte != b' ').map(|(offset, byte)| {
            (offset, Fingerprint { timestamp_ms: 0, is_tombstone: byte == b'_', hash: byte.into() })
        });
        Tail(records.collect())
    };
    for (source, copy, plain, compacted) in [
        ("a c", "a c", None, None),
        ("abc", "axc", Some(1), Some(1)),
        ("abc", "a c", Some(1), None),
        ("a c", "abc", Some(1), None),
        ("abc", "   ", Some(0), Some(2)),
        ("ab_", "ab ", Some(2), None),
    ] {
        let found =
            [false, true].map(|is_compacted| tail(source).first_difference(&tail(copy), is_compacted));
        assert_eq!(found, [plain, compacted], "{source:?} {copy:?}");
    }
}
