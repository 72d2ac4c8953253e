//! ShareGroupHeartbeat: joins, stays in and leaves a share group (KIP-932).

use bytestring::ByteString;

use crate::error_code::ErrorCode;
use crate::message::message;
use crate::messages::consumer_group_heartbeat::Assignment;

message! {
    pub struct Request {
        group_id: ByteString,
        member_id: ByteString,
        /// 0 joins, -1 leaves.
        member_epoch: i32,
        rack_id: Option<ByteString>,
        /// Null if nothing has changed.
        subscribed_topic_names: Option<Vec<ByteString>>,
    }

    pub struct Response {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<ByteString>,
        member_id: Option<ByteString>,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        /// Null if nothing has changed.
        assignment: Option<Assignment>,
    }
}
