//! Fetches committed batches from many partitions within a byte budget.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use caudal_kafka::messages::fetch;
use caudal_kafka::{Api, ErrorCode};
use uuid::Uuid;

use crate::client::{Client, Results};
use crate::committed::{Committed, committed};
use crate::error::{Error, check};
use crate::limits::{FETCH_BYTES_MAX, FETCH_PARTS_MAX, FETCH_WAIT_MAX};
use crate::offsets::{Offsets, READ_COMMITTED};
use crate::routes::{Partition, Routed, by_topic};

/// The last version of Fetch that identifies topics by name. Later ones use ids, and so cannot read a recreated topic.
const LAST_WITH_NAMES: i16 = 12;

/// 2³² divided by the golden ratio. Its multiples are spread evenly, however few they are.
const GOLDEN_STEP: u32 = 0x9e37_79b9;

/// What a fetch returned for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fetched {
    /// Whole batches with verified checksums, without markers, aborted batches and empty ones. The first may begin before the
    /// requested offset. They are slices of the response.
    pub batches: Vec<Bytes>,
    /// Where to continue: after the last batch, whether it was returned or dropped.
    pub next_offset: i64,
    /// Whether the log lacks a record before `next_offset`, as it does after compaction. Dropped batches do not count.
    pub holes: bool,
    /// The bounds of the partition.
    pub offsets: Offsets,
    /// The epoch of the leader that responded.
    pub leader_epoch: i32,
}

/// The bounds of one request.
#[derive(Debug, Clone, Copy)]
struct Budget {
    bytes: usize,
    wait: Duration,
}

impl Client {
    /// Reads committed batches from each partition, at the offset given with it.
    ///
    /// The leaders share `max_bytes`, which each may exceed by one batch. A partition may therefore get nothing although it has
    /// records; it comes first in a later call. The call waits for up to `max_wait` only if no partition has records.
    ///
    /// Nothing is retried, because the log may have been truncated during an outage, and only the caller can check that.
    pub async fn fetch(
        &self,
        positions: &[(Partition, i64)],
        max_bytes: usize,
        max_wait: Duration,
    ) -> Vec<Result<Fetched, Error>> {
        // An idle leader must not delay the records of the others, so the first round does not wait.
        let all: Vec<_> = positions.iter().collect();
        let mut results = self.fetch_round(&all, Budget { bytes: max_bytes, wait: Duration::ZERO }).await;
        let has_advanced = results
            .iter()
            .zip(positions)
            .any(|(result, (_, offset))| result.as_ref().is_ok_and(|one| one.next_offset > *offset));
        if has_advanced || max_wait.is_zero() {
            return results;
        }
        let (places, idle): (Vec<_>, Vec<_>) =
            results.iter_mut().zip(positions).filter(|(result, _)| result.is_ok()).unzip();
        if !idle.is_empty() {
            let budget = Budget { bytes: max_bytes, wait: max_wait.min(FETCH_WAIT_MAX) };
            for (place, result) in places.into_iter().zip(self.fetch_round(&idle, budget).await) {
                *place = result;
            }
        }
        results
    }

    async fn fetch_round(
        &self,
        positions: &[&(Partition, i64)],
        budget: Budget,
    ) -> Vec<Result<Fetched, Error>> {
        let partitions: Vec<&Partition> = positions.iter().map(|(partition, _)| partition).collect();
        let turn = u64::from(self.next_fetch().wrapping_mul(GOLDEN_STEP));
        let request = |address, mut routed: Vec<Routed>, leaders: usize| {
            // Brokers fill a response in the order of the request.
            let first = ((turn * routed.len() as u64) >> 32) as usize;
            routed.rotate_left(first);
            let offsets = routed.iter().map(|one| (one.position, positions[one.position].1)).collect();
            let budget = Budget { bytes: (budget.bytes / leaders).clamp(1, FETCH_BYTES_MAX), ..budget };
            let response = self.clone().fetch_on(address, routed, offsets, budget);
            async move {
                let mut results = response.await?;
                results.rotate_right(first);
                Ok(results)
            }
        };
        self.on_leaders(&partitions, request).await
    }

    /// `offsets` has the offset for each position.
    async fn fetch_on(
        self,
        address: String,
        routed: Vec<Routed>,
        offsets: BTreeMap<usize, i64>,
        budget: Budget,
    ) -> Results<Fetched> {
        let mut connection = self.acquire(&address).await?;
        let mut version = connection.version(Api::Fetch)?;
        if routed.iter().any(|one| one.partition.topic_id.is_nil()) {
            version = version.min(LAST_WITH_NAMES);
        }
        let response = connection.call_version(version, &request(&routed, &offsets, budget)).await;
        let response = self.release(connection, response)?;
        check(response.error_code, "a fetch")?;
        let mut results = BTreeMap::new();
        for topic in &response.responses {
            let key = |index| (&*topic.topic, topic.topic_id, index);
            results.extend(topic.partitions.iter().map(|one| (key(one.partition_index), one)));
        }
        let fetched = routed.iter().map(|one| {
            let Partition { topic, topic_id, index } = &one.partition;
            let key = match version {
                ..=LAST_WITH_NAMES => (topic.as_str(), Uuid::nil(), *index),
                _ => ("", *topic_id, *index),
            };
            let result =
                results.get(&key).ok_or_else(|| Error::Omitted { subject: one.partition.to_string() })?;
            fetched(one, offsets[&one.position], result)
        });
        Ok(fetched.collect())
    }
}

fn request(routed: &[Routed], offsets: &BTreeMap<usize, i64>, budget: Budget) -> fetch::Request {
    let entry = |one: &Routed| fetch::Partition {
        partition: one.partition.index,
        current_leader_epoch: one.leader_epoch,
        fetch_offset: offsets[&one.position],
        partition_max_bytes: budget.bytes.div_ceil(routed.len().min(FETCH_PARTS_MAX)) as i32,
        ..Default::default()
    };
    let topics = by_topic(routed).map(|(first, run)| fetch::Topic {
        topic: first.topic.as_str().into(),
        topic_id: first.topic_id,
        partitions: run.iter().map(entry).collect(),
    });
    fetch::Request {
        max_wait_ms: budget.wait.as_millis() as i32,
        min_bytes: 1,
        max_bytes: budget.bytes as i32,
        isolation_level: READ_COMMITTED,
        topics: topics.collect(),
        ..Default::default()
    }
}

fn fetched(routed: &Routed, offset: i64, result: &fetch::PartitionResult) -> Result<Fetched, Error> {
    let partition = &routed.partition;
    if result.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
        return Err(Error::OffsetOutOfRange { partition: partition.clone(), offset });
    }
    check(result.error_code, partition)?;
    let records = result.records.0.first().cloned().unwrap_or_default();
    let aborted = result.aborted_transactions.as_deref().unwrap_or_default();
    let Committed { batches, next_offset, holes } = committed(partition, offset, records, aborted)?;
    let offsets = Offsets {
        log_start: result.log_start_offset,
        last_stable: result.last_stable_offset,
        high_watermark: result.high_watermark,
    };
    Ok(Fetched { batches, next_offset, holes, offsets, leader_epoch: routed.leader_epoch })
}
