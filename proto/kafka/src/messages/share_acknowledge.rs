//! ShareAcknowledge: acknowledges records of a share group.

use bytestring::ByteString;
use uuid::Uuid;

use crate::error_code::ErrorCode;
use crate::message::message;
use crate::messages::leader::{LeaderIdAndEpoch, NodeEndpoint};

message! {
    pub struct Request {
        group_id: Option<ByteString>,
        member_id: Option<ByteString>,
        /// -1 closes the session.
        share_session_epoch: i32,
        is_renew_ack: bool [2..],
        topics: Vec<Topic>,
    }

    pub struct Topic {
        topic_id: Uuid,
        partitions: Vec<Partition>,
    }

    pub struct Partition {
        partition_index: i32,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    }

    pub struct AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        /// One for all offsets, or one for each: 0 gap, 1 accept, 2 release, 3 reject, 4 renew.
        acknowledge_types: Vec<i8>,
    }

    pub struct Response {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
        acquisition_lock_timeout_ms: i32 [2..],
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
        current_leader: LeaderIdAndEpoch,
    }
}
