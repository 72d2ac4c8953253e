//! Reads ranges of the topic outside the consumer group.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::LazyLock;

use caudal_client::{Consumer, Record, Start};
use caudal_lake_decode::Parsed;

use super::Job;
use super::error::Error;

const BUFFER_BYTES: usize = 1 << 20;

/// Some offsets of each partition.
pub(super) type Ranges = BTreeMap<i32, Range<i64>>;

/// The committed records in some ranges.
pub(super) struct Reader(Option<Consumer>);

impl Reader {
    /// Reads those parts of `ranges` that are within `logs`.
    pub(super) async fn open(job: &Job, logs: &Ranges, mut ranges: Ranges) -> Result<Reader, Error> {
        ranges.retain(|partition, range| {
            *range =
                logs.get(partition).map_or(0..0, |log| range.start.max(log.start)..range.end.min(log.end));
            range.start < range.end
        });
        if ranges.is_empty() {
            return Ok(Reader(None));
        }
        let mut consumer = job.client.consumer().buffer_bytes(BUFFER_BYTES).build().await?;
        for (partition, range) in ranges {
            consumer
                .assign_until(&job.options.topic, partition, Start::Offset(range.start), range.end)
                .await?;
        }
        Ok(Reader(Some(consumer)))
    }

    pub(super) async fn next(&mut self) -> Result<Option<Record>, Error> {
        let Some(consumer) = &mut self.0 else { return Ok(None) };
        Ok(consumer.next().await?)
    }
}

/// Stands for a key within this process.
pub(super) type KeyHash = u128;

pub(super) fn key_hash(key: Option<&[u8]>) -> KeyHash {
    static HASHERS: LazyLock<[RandomState; 2]> = LazyLock::new(Default::default);
    HASHERS.iter().fold(0, |hash, hasher| (hash << 64) | KeyHash::from(hasher.hash_one(key)))
}

/// What a record does to an upsert table.
#[derive(Default)]
pub(super) struct Effect {
    /// The identity of the row; the raw key if the record cannot be decoded.
    pub(super) key: KeyHash,
    /// That identity, the raw key, and `_src_key`.
    pub(super) keys: [KeyHash; 3],
    pub(super) writes_row: bool,
    /// Whether the row keeps some values of the previous one.
    pub(super) is_partial: bool,
}

impl Effect {
    pub(super) async fn of(job: &Job, record: &Record) -> Effect {
        Effect::new(record, &job.decoder.parse(std::slice::from_ref(record)).await)
    }

    pub(super) fn new(record: &Record, parsed: &Parsed) -> Effect {
        let raw = key_hash(record.key.as_deref());
        // The complement keeps an identity apart from another row's raw key with the same bytes.
        let keys = parsed.changes.first().map_or([raw; 3], |change| {
            [!key_hash(Some(&change.decoded.identity)), raw, key_hash(Some(&change.key))]
        });
        Effect { key: keys[0], keys, writes_row: parsed.row_count() > 0, is_partial: parsed.has_unchanged() }
    }
}
