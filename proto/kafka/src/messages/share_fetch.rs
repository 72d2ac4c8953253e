//! ShareFetch: acknowledges records of a share group, and acquires more.

use bytestring::ByteString;
use uuid::Uuid;

use crate::error_code::ErrorCode;
use crate::field::Records;
use crate::message::message;
use crate::messages::leader::{LeaderIdAndEpoch, NodeEndpoint};
use crate::messages::share_acknowledge::Topic;

message! {
    pub struct Request {
        group_id: Option<ByteString>,
        member_id: Option<ByteString>,
        /// 0 opens the session, -1 closes it.
        share_session_epoch: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        max_records: i32,
        batch_size: i32,
        /// 0 allows more than `max_records` to complete a batch, 1 does not.
        share_acquire_mode: i8 [2..],
        is_renew_ack: bool [2..],
        topics: Vec<Topic>,
        forgotten_topics_data: Vec<ForgottenTopic>,
    }

    pub struct ForgottenTopic {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }

    pub struct Response {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
        acquisition_lock_timeout_ms: i32,
        responses: Vec<TopicResult>,
        node_endpoints: Vec<NodeEndpoint>,
    }

    pub struct TopicResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }

    pub struct PartitionResult {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
        acknowledge_error_code: ErrorCode,
        acknowledge_error_message: Option<ByteString>,
        current_leader: LeaderIdAndEpoch,
        records: Records,
        acquired_records: Vec<AcquiredRecords>,
    }

    pub struct AcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        delivery_count: i16,
    }
}
