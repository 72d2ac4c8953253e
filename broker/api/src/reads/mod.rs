//! Reads by key, and reads of whole topics, for clients that know no partitions and have no group (ADR 102).
//!
//! A stream first has the leaders confirm the ends of all partitions, and then has them scan up to those ends. A get is one call
//! to each leader that it needs.
//!
//! # Invariants
//! * A result includes every record that was committed before the request arrived.
//! * A key has "no record" only if every partition that may hold it was searched to its start.

mod cursor;
mod ends;
mod get;
mod lanes;
mod routes;
mod stream;

use std::time::Duration;

use caudal_broker_base::ids::TopicId;
use caudal_proto::v1;

pub(crate) use self::routes::Routes;
pub use self::stream::TopicRead;
use crate::limits::RELAY_MS;
use crate::records::version;
use crate::topics::locate;

const PATIENCE: Duration = Duration::from_millis(RELAY_MS);

fn set_version(topic: TopicId, record: &mut v1::StoredRecord) {
    record.version = version(topic, record.partition, record.offset);
}

/// Orders records of different partitions: by timestamp, and then by partition.
fn recency(record: &v1::StoredRecord) -> (Option<i64>, i32) {
    (record.record.as_ref().and_then(|record| record.timestamp_ms), record.partition)
}

fn scan_item(topic: TopicId, partition: i32, offset: Option<i64>, end_offset: Option<i64>) -> v1::ScanItem {
    let topic = Some(locate::identified(topic));
    v1::ScanItem { topic, partition: Some(partition), offset, end_offset, keys: Vec::new() }
}
