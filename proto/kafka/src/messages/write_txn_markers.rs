//! WriteTxnMarkers: ends transactions in partitions.

use bytestring::ByteString;

use crate::error_code::ErrorCode;
use crate::message::message;

message! {
    pub struct Request {
        markers: Vec<Marker>,
    }

    pub struct Marker {
        producer_id: i64,
        producer_epoch: i16,
        /// `true` for a commit.
        transaction_result: bool,
        topics: Vec<Topic>,
        coordinator_epoch: i32,
        transaction_version: i8 [2..],
    }

    pub struct Topic {
        name: ByteString,
        partition_indexes: Vec<i32>,
    }

    pub struct Response {
        markers: Vec<MarkerResult>,
    }

    pub struct MarkerResult {
        producer_id: i64,
        topics: Vec<TopicResult>,
    }

    pub struct TopicResult {
        name: ByteString,
        partitions: Vec<PartitionResult>,
    }

    pub struct PartitionResult {
        partition_index: i32,
        error_code: ErrorCode,
    }
}
