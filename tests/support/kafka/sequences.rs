//! Batches of an idempotent producer, with chosen sequence numbers, for the topic `t`.

use bytes::Bytes;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::produce;
use caudal_proto::batch::{Builder, Codec, Producer};

use crate::batches::WHEN;
use crate::kafka::client::{Client, produce_request};

pub const RETRY: (ErrorCode, i64) = (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1);

pub fn written(offset: i64) -> (ErrorCode, i64) {
    (ErrorCode::NONE, offset)
}

pub fn sized(sequence: i32, bytes: usize) -> Bytes {
    let mut builder = Builder::new();
    builder.push(WHEN, None, Some(&vec![0; bytes]), []).expect("a small record");
    builder.finish(Codec::None, Some(Producer { id: 7, epoch: 0, sequence })).expect("a small batch")
}

/// Sends all batches before it reads the first response. Returns their codes and offsets.
pub async fn pipeline(client: &mut Client, sequences: &[i32]) -> Vec<(ErrorCode, i64)> {
    let (mut numbers, mut results) = (Vec::new(), Vec::new());
    for sequence in sequences {
        numbers.push(client.send(9, &produce_request("t", -1, &[(0, sized(*sequence, 1))])).await);
    }
    for number in numbers {
        let response = client.answer::<produce::Request>(9, number).await;
        let result = &response.responses[0].partition_responses[0];
        results.push((result.error_code, result.base_offset));
    }
    results
}
