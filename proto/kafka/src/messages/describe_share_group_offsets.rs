//! DescribeShareGroupOffsets: the start offsets and the lag of share groups.

use bytestring::ByteString;
use uuid::Uuid;

use crate::error_code::ErrorCode;
use crate::message::message;

message! {
    pub struct Request {
        groups: Vec<Group>,
    }

    pub struct Group {
        group_id: ByteString,
        /// Null for all.
        topics: Option<Vec<Topic>>,
    }

    pub struct Topic {
        topic_name: ByteString,
        partitions: Vec<i32>,
    }

    pub struct Response {
        throttle_time_ms: i32,
        groups: Vec<GroupResult>,
    }

    pub struct GroupResult {
        group_id: ByteString,
        topics: Vec<TopicResult>,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
    }

    pub struct TopicResult {
        topic_name: ByteString,
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }

    pub struct PartitionResult {
        partition_index: i32,
        start_offset: i64,
        leader_epoch: i32,
        lag: i64 [1..] = -1,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
    }
}
