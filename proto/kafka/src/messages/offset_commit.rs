//! OffsetCommit: stores offsets of a group.

use bytestring::ByteString;
use uuid::Uuid;

use crate::error_code::ErrorCode;
use crate::message::message;

message! {
    pub struct Request {
        group_id: ByteString,
        /// -1 if the sender is not a member.
        generation_id_or_member_epoch: i32 = -1,
        member_id: ByteString,
        group_instance_id: Option<ByteString> [7..],
        retention_time_ms: i64 [2..=4] = -1,
        topics: Vec<Topic>,
    }

    pub struct Topic {
        name: ByteString [..=9],
        topic_id: Uuid [10..],
        partitions: Vec<Partition>,
    }

    pub struct Partition {
        partition_index: i32,
        committed_offset: i64,
        committed_leader_epoch: i32 [6..] = -1,
        /// Brokers ignore it. Kafka 4 has dropped version 1, which sarama 1.38 sends by default.
        commit_timestamp: i64 [..=1] = -1,
        committed_metadata: Option<ByteString>,
    }

    pub struct Response {
        throttle_time_ms: i32 [3..],
        topics: Vec<TopicResult>,
    }

    pub struct TopicResult {
        name: ByteString [..=9],
        topic_id: Uuid [10..],
        partitions: Vec<PartitionResult>,
    }

    pub struct PartitionResult {
        partition_index: i32,
        error_code: ErrorCode,
    }
}
