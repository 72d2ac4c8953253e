//! A transactional producer, and what readers of the topic `t` see.

pub mod producer;

use caudal_kafka::messages::fetch;
use caudal_proto::batch::{self, Marker};

use crate::kafka::client::{Client, fetch_request};

pub const UNCOMMITTED: i8 = 0;
pub const COMMITTED: i8 = 1;

/// Reads a partition of `t` from its start, in one response.
pub async fn fetch(client: &mut Client, partition: i32, isolation_level: i8) -> fetch::PartitionResult {
    let request = fetch::Request { isolation_level, ..fetch_request("t", partition, 0, 0) };
    client.ask(12, &request).await.responses.remove(0).partitions.remove(0)
}

/// The values of the records, with `COMMIT` and `ABORT` for markers.
pub fn values(result: &fetch::PartitionResult) -> Vec<String> {
    let mut values = Vec::new();
    for batch in batch::batches(&result.records.0.concat().into()) {
        let batch = batch.unwrap();
        match Marker::parse(&batch) {
            Some(marker) => values.push(if marker.commit { "COMMIT" } else { "ABORT" }.to_owned()),
            None => values.extend(
                batch::records(&batch, 1 << 20)
                    .unwrap()
                    .map(|record| String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap()),
            ),
        }
    }
    values
}
