//! Checks the first message of a stream, and applies its defaults.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, invalid};
use caudal_broker_api::groups::group_name;
use caudal_broker_api::limits::{CATALOG_WAIT_MS, CLIENT_NAME_CHARS_MAX, TOPICS_PER_REQUEST_MAX};
use caudal_broker_api::topics::topic_ref;
use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_proto::name::GroupName;
use caudal_proto::v1;

use super::limits::{
    ACK_TIMEOUT_MS, ACK_TIMEOUT_MS_DEFAULT, FIXED_WINDOW_MAX, MESSAGE_BYTES_DEFAULT, MESSAGE_BYTES_MIN,
};

pub(super) struct Options {
    pub group: GroupName,
    /// Sorted, and each once.
    pub topics: Vec<String>,
    pub client_id: String,
    /// `None` if it adapts.
    pub window: Option<usize>,
    pub skip_deleted: bool,
    /// The largest response that the client accepts.
    pub message_bytes: usize,
    pub ack_timeout_ms: u32,
    start_at_end: bool,
    /// The partition counts when the stream was opened.
    partitions: BTreeMap<TopicId, i32>,
}

/// Where a partition without a committed offset begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Earliest,
    Latest,
    /// The partition is newer than the stream, so none of its records may be skipped.
    Zero,
}

impl Options {
    /// # Errors
    /// A field is invalid, a topic does not exist, or the caller lacks a permission.
    pub(super) async fn new(
        context: &RequestContext,
        open: v1::ConsumeOpen,
        user_agent: &str,
    ) -> Result<Options, Refusal> {
        let group = group_name(&open.group_id)?;
        context.on_group(group.as_str())?;
        check_numbers(&open)?;

        let mut topics = open.topics;
        topics.sort_unstable();
        topics.dedup();
        let references: Vec<_> = topics.iter().map(|name| topic_ref(name)).collect();
        let mut partitions = BTreeMap::new();
        for topic in context.wait_for_topics(&references, Duration::from_millis(CATALOG_WAIT_MS)).await {
            let topic = topic?;
            partitions.insert(topic.id, topic.partition_count());
        }

        let name = if open.client_id.is_empty() { user_agent } else { &open.client_id };
        Ok(Options {
            group,
            topics,
            client_id: name.chars().take(CLIENT_NAME_CHARS_MAX).collect(),
            window: Some(open.window as usize).filter(|window| *window > 0),
            skip_deleted: open.skip_deleted,
            message_bytes: match open.max_record_bytes {
                0 => MESSAGE_BYTES_DEFAULT,
                bytes => bytes as usize,
            },
            ack_timeout_ms: if open.ack_timeout_ms == 0 {
                ACK_TIMEOUT_MS_DEFAULT
            } else {
                open.ack_timeout_ms
            },
            start_at_end: open.start_at_end,
            partitions,
        })
    }

    pub(super) fn start_of(&self, id: PartitionId) -> Start {
        let has_existed = self.partitions.get(&id.topic).is_some_and(|count| id.partition < *count);
        match (has_existed, self.start_at_end) {
            (false, _) => Start::Zero,
            (true, true) => Start::Latest,
            (true, false) => Start::Earliest,
        }
    }
}

fn check_numbers(open: &v1::ConsumeOpen) -> Result<(), Refusal> {
    if open.topics.is_empty() {
        return Err(invalid("topics", "at least one topic is required"));
    }
    check_count("topics", open.topics.len(), TOPICS_PER_REQUEST_MAX)?;

    if open.window as usize > FIXED_WINDOW_MAX {
        return Err(invalid(
            "window",
            format!("{} exceeds the limit of {FIXED_WINDOW_MAX} records", open.window),
        ));
    }
    if (1..MESSAGE_BYTES_MIN).contains(&(open.max_record_bytes as usize)) {
        let why = format!("{} is too small: expected at least {MESSAGE_BYTES_MIN}", open.max_record_bytes);
        return Err(invalid("max_record_bytes", why));
    }
    if open.ack_timeout_ms != 0 && !ACK_TIMEOUT_MS.contains(&open.ack_timeout_ms) {
        let (least, most) = ACK_TIMEOUT_MS.into_inner();
        let why = format!("{} is out of range: expected {least} to {most}", open.ack_timeout_ms);
        return Err(invalid("ack_timeout_ms", why));
    }
    if open.client_id.chars().count() > CLIENT_NAME_CHARS_MAX || open.client_id.contains(char::is_control) {
        let why = format!("expected at most {CLIENT_NAME_CHARS_MAX} characters, and no control characters");
        return Err(invalid("client_id", why));
    }
    Ok(())
}
