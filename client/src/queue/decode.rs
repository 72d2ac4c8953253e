//! Picks the leased records out of the batches of a response.

use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::batch::{self, INFLATE_BYTES_MAX};
use caudal_proto::v1::LeasedRecords;

use crate::config::QUEUE_RECEIVE_RECORDS;
use crate::record::{Header, Record};

/// The records of one partition in one lease.
pub(super) struct Decoded {
    pub(super) token: Bytes,
    /// Every leased offset with its delivery count, in ascending order.
    pub(super) offsets: Vec<(i64, u32)>,
    /// The records of these offsets, up to the first that cannot be read: a later one could have the same key.
    pub(super) records: Vec<Record>,
}

pub(super) fn decode(leased: &LeasedRecords) -> Decoded {
    let offsets = leased
        .spans
        .iter()
        .flat_map(|span| (span.first_offset..=span.last_offset).map(|offset| (offset, span.delivery_count)));
    let offsets: Vec<_> = offsets.take(QUEUE_RECEIVE_RECORDS).collect();
    let mut records = Vec::with_capacity(offsets.len());
    let result = read(leased, &offsets, &mut records);
    if let Some((offset, _)) = offsets.get(records.len()) {
        let cause = result.map_or_else(|error| error.to_string(), |()| "the response lacks it".to_owned());
        tracing::warn!(
            "cannot read offset {offset} of {}:{}: {cause}; releasing it",
            leased.topic,
            leased.partition
        );
    }
    // A slice would keep the whole response in memory.
    Decoded { token: Bytes::copy_from_slice(&leased.token), offsets, records }
}

fn read(leased: &LeasedRecords, offsets: &[(i64, u32)], found: &mut Vec<Record>) -> Result<(), batch::Error> {
    let topic: Arc<str> = leased.topic.as_str().into();
    for bytes in &leased.batches {
        let records = batch::records(bytes, INFLATE_BYTES_MAX)?;
        let leader_epoch = records.header().leader_epoch;
        for record in records {
            let Some(&(wanted, _)) = offsets.get(found.len()) else { return Ok(()) };
            let batch::Record { offset, timestamp, key, value, headers } = record?;
            if offset == wanted {
                let headers = headers.iter().map(|(key, value)| Header { key, value }).collect();
                let (topic, partition) = (topic.clone(), leased.partition);
                found.push(Record {
                    topic,
                    partition,
                    offset,
                    leader_epoch,
                    timestamp_ms: timestamp,
                    key,
                    value,
                    headers,
                });
            }
        }
    }
    Ok(())
}
