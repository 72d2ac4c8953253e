//! Decides where each leased record goes next, and with which headers.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_broker_queues::ladder::rung_for;
use caudal_proto::delay::{self, DELIVER_AT, DUE_HEADER, FORWARD_DELAY_MS, SOURCE_HEADER};
use caudal_proto::redrive::{DIGEST_HEADER, QUEUE_HEADER};
use caudal_proto::v1;

use crate::forward::Route;

/// A leased record.
pub(super) struct Job {
    pub token: Bytes,
    pub offset: i64,
    /// `None` for a record of an input topic.
    pub rung: Option<i32>,
    /// Its next copy.
    pub record: v1::Record,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Destination {
    /// With the partition.
    Target(i32),
    Rung(i32),
    /// With the reason.
    DeadLetters(String),
}

fn header<'a>(record: &'a v1::Record, key: &str) -> Option<&'a [u8]> {
    let header = record.headers.iter().rfind(|header| header.key == key)?;
    Some(header.value.as_deref().unwrap_or_default())
}

fn text_header<'a>(record: &'a v1::Record, key: &str) -> Option<&'a str> {
    str::from_utf8(header(record, key)?).ok()
}

impl Route {
    /// Groups the records of a lease by destination. `turn` spreads the records that nothing ties to a partition.
    pub(super) fn sort(&self, lease: Vec<v1::LeasedRecords>, turn: u16) -> BTreeMap<Destination, Vec<Job>> {
        let now_ms = self.owner.now().wall_ms;
        let mut sorted = BTreeMap::<_, Vec<Job>>::new();
        for v1::LeasedRecords { topic, partition, token, records, .. } in lease {
            let rung = (*topic == *self.waiting.name).then_some(partition);
            for v1::FetchedRecord { offset, record } in records {
                let mut record = record.unwrap_or_default();
                let due_ms = match rung {
                    None => self.schedule(&mut record, format!("{topic}:{partition}:{offset}"), now_ms),
                    Some(_) => {
                        text_header(&record, DUE_HEADER).and_then(|it| it.parse().ok()).ok_or_else(|| {
                            "the record was written to the waiting topic: write to an input topic instead"
                                .to_owned()
                        })
                    }
                };
                let destination = match due_ms.map(|due_ms| rung_for(due_ms, now_ms)) {
                    Ok(Some(next)) => Destination::Rung(next),
                    Ok(None) => Destination::Target(self.target_partition(&record, turn)),
                    Err(reason) => Destination::DeadLetters(reason),
                };
                // A hold counts from this timestamp. In the target, the leader sets one that its topic accepts.
                record.timestamp_ms = matches!(destination, Destination::Rung(_)).then_some(now_ms);
                record.headers.retain(|header| ![QUEUE_HEADER, DIGEST_HEADER].contains(&&*header.key));
                // A waiting copy that release 0.7.0 wrote may still have the spelling `deliver_at`.
                record.headers.retain(|header| !delay::is_deliver_at(&header.key));
                sorted.entry(destination).or_default().push(Job {
                    token: token.clone(),
                    offset,
                    rung,
                    record,
                });
            }
        }
        sorted
    }

    /// Returns the due time of an input record, and fixes it in the headers. Those of an earlier delivery do not count.
    fn schedule(&self, record: &mut v1::Record, source: String, now_ms: i64) -> Result<i64, String> {
        // Kafka producers write -1 if a record has no timestamp.
        let timestamp_ms = record.timestamp_ms.filter(|ms| *ms >= 0).unwrap_or(now_ms);
        let due_ms = match (delay::deliver_at(|name| header(record, name)), self.delay_ms) {
            (Some(value), _) => delay::due_time(value, timestamp_ms).map_err(|error| error.to_string())?,
            (None, Some(delay_ms)) => timestamp_ms.saturating_add(delay_ms),
            (None, None) => {
                return Err(format!(
                    "the record has no header {DELIVER_AT}, and the queue has no {FORWARD_DELAY_MS}"
                ));
            }
        };
        record.headers.retain(|header| ![DUE_HEADER, SOURCE_HEADER].contains(&&*header.key));
        for (key, value) in [(DUE_HEADER, due_ms.to_string()), (SOURCE_HEADER, source)] {
            record.headers.push(v1::RecordHeader { key: key.to_owned(), value: Some(value.into()) });
        }
        Ok(due_ms)
    }

    fn target_partition(&self, record: &v1::Record, turn: u16) -> i32 {
        let count = self.target.partition_count();
        let by_key = record.key.as_ref().map(|key| self.target.config.partitioner.partition(key, count));
        let required = by_key.filter(|_| self.target.config.has_key_index);
        required
            .or_else(|| self.source_partition(record, count))
            .or(by_key)
            .unwrap_or(i32::from(turn) % count)
    }

    /// The partition that the producer chose, if its topic has `count` partitions too, and would place its key alike.
    fn source_partition(&self, record: &v1::Record, count: i32) -> Option<i32> {
        let mut source = text_header(record, SOURCE_HEADER)?.split(':');
        let topic = self.owner.api.views().topic_by_name(source.next()?)?;
        let partition = source.next()?.parse().ok()?;
        let places_alike = record.key.is_none() || topic.config.partitioner == self.target.config.partitioner;
        (places_alike && topic.partition_count() == count && (0..count).contains(&partition))
            .then_some(partition)
    }
}
