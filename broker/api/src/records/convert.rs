//! Converts between the gRPC messages about records and the broker's types.

use bytes::Bytes;
use caudal_broker_log::Visibility;
use caudal_broker_node::{Acks, Now, Receipt, Voter};
use caudal_proto::batch::{self, Builder, Codec};
use caudal_proto::v1;

use super::leader_epoch;
use crate::errors::{Refusal, check_count, invalid, partition_error};
use crate::limits;
use crate::topics::topic_id_bytes;

/// When a batch is answered.
pub fn acks(acks: i32) -> Result<Acks, Refusal> {
    match v1::Acks::try_from(acks) {
        Ok(v1::Acks::Unspecified | v1::Acks::All) => Ok(Acks::All),
        Ok(v1::Acks::Leader) => Ok(Acks::Leader),
        Ok(v1::Acks::None) => Ok(Acks::None),
        Err(_) => {
            Err(invalid("acks", format!("invalid value {acks}: expected ACKS_ALL, ACKS_LEADER or ACKS_NONE")))
        }
    }
}

/// Which batches a reader gets.
pub fn visibility(isolation: i32) -> Result<Visibility, Refusal> {
    match v1::Isolation::try_from(isolation) {
        Ok(v1::Isolation::Unspecified | v1::Isolation::Committed) => Ok(Visibility::COMMITTED_RECORDS),
        Ok(v1::Isolation::Uncommitted) => Ok(Visibility { committed_only: false, markers: false }),
        Err(_) => Err(invalid("isolation", format!("{isolation} is not a valid Isolation"))),
    }
}

/// Encodes plain records as a batch; a record without a timestamp gets the broker's time.
pub fn plain_records(records: &[v1::Record], now: Now) -> Result<Bytes, Refusal> {
    check_count("records", records.len(), limits::PLAIN_RECORDS_MAX)?;
    if records.is_empty() {
        return Err(batch::Error::Count { count: 0, last_offset_delta: -1 }.into());
    }
    let mut builder = Builder::new();
    for record in records {
        if record.id.is_some() {
            return Err(invalid("id", "only StreamService.Publish checks ids, outside transactions"));
        }
        let headers = record.headers.iter().map(|header| (header.key.as_str(), header.value.as_deref()));
        let timestamp = record.timestamp_ms.unwrap_or(now.wall_ms);
        builder.push(timestamp, record.key.as_deref(), record.value.as_deref(), headers)?;
    }
    Ok(builder.finish(Codec::None, None)?)
}

/// A record of a stored batch as a plain record.
pub fn fetched_record(record: batch::Record) -> v1::FetchedRecord {
    let headers = record
        .headers
        .iter()
        .map(|(key, value)| v1::RecordHeader { key: String::from_utf8_lossy(&key).into_owned(), value });
    v1::FetchedRecord {
        offset: record.offset,
        record: Some(v1::Record {
            headers: headers.collect(),
            key: record.key,
            value: record.value,
            timestamp_ms: (record.timestamp >= 0).then_some(record.timestamp),
            id: None,
        }),
    }
}

/// The outcome of a batch as a gRPC message.
pub fn result(outcome: Result<Receipt, Refusal>) -> v1::ProduceResult {
    let result = match outcome {
        Ok(written) => v1::produce_result::Result::Receipt(receipt(&written)),
        Err(refusal) => v1::produce_result::Result::Error(partition_error(&refusal)),
    };
    v1::ProduceResult { result: Some(result) }
}

/// A receipt as a gRPC message.
pub fn receipt(receipt: &Receipt) -> v1::Receipt {
    v1::Receipt {
        topic_id: topic_id_bytes(receipt.partition.topic),
        partition: receipt.partition.partition,
        base_offset: receipt.base_offset.0,
        last_offset: receipt.last_offset.0,
        append_time_ms: receipt.append_time,
        term: leader_epoch(receipt.term),
        index: receipt.index.0,
        voters: replicas(receipt.voters.iter()),
        synced: replicas(receipt.synced()),
        written: replicas(receipt.written()),
        duplicate: receipt.duplicate,
        duplicates: Vec::new(),
    }
}

fn replicas<'a>(voters: impl Iterator<Item = &'a Voter>) -> Vec<v1::ReplicaRef> {
    voters.map(|voter| v1::ReplicaRef { node_id: voter.node.0, replica_id: voter.replica.0 }).collect()
}

#[cfg(test)]
#[path = "convert_tests.rs"]
mod tests;
