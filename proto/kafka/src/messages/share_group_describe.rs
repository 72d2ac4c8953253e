//! ShareGroupDescribe: share groups and their members.

use bytestring::ByteString;

use crate::error_code::ErrorCode;
use crate::message::message;
use crate::messages::consumer_group_describe::Assignment;

message! {
    pub struct Request {
        group_ids: Vec<ByteString>,
        include_authorized_operations: bool,
    }

    pub struct Response {
        throttle_time_ms: i32,
        groups: Vec<Group>,
    }

    pub struct Group {
        error_code: ErrorCode,
        error_message: Option<ByteString>,
        group_id: ByteString,
        group_state: ByteString,
        group_epoch: i32,
        assignment_epoch: i32,
        assignor_name: ByteString,
        members: Vec<Member>,
        authorized_operations: i32 = i32::MIN,
    }

    pub struct Member {
        member_id: ByteString,
        rack_id: Option<ByteString>,
        member_epoch: i32,
        client_id: ByteString,
        client_host: ByteString,
        subscribed_topic_names: Vec<ByteString>,
        assignment: Assignment,
    }
}
