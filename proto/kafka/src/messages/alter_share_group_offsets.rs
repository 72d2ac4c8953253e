//! AlterShareGroupOffsets: sets the start offsets of a share group.

use bytestring::ByteString;
use uuid::Uuid;

use crate::error_code::ErrorCode;
use crate::message::message;

message! {
    pub struct Request {
        group_id: ByteString,
        topics: Vec<Topic>,
    }

    pub struct Topic {
        topic_name: ByteString,
        partitions: Vec<Partition>,
    }

    pub struct Partition {
        partition_index: i32,
        start_offset: i64,
    }

    pub struct Response {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
        responses: Vec<TopicResult>,
    }

    pub struct TopicResult {
        topic_name: ByteString,
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }

    pub struct PartitionResult {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
    }
}
