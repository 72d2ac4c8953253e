//! `DescribeTopicPartitions`: the topics and partitions of `Metadata`, in pages and in the order of their names.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytestring::ByteString;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::topics::{Topic, topic_ref};
use caudal_kafka::messages::describe_topic_partitions::{
    Cursor, PartitionResult, Request, Response, TopicResult,
};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::limits::DESCRIBED_PARTITIONS_MAX;
use crate::{Kafka, allowed, metadata};

/// Describes one page of the named topics, or of all topics if the request names none.
pub(super) async fn describe(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    // As in Kafka, a page has at least one partition, so that a client always advances.
    let limit =
        usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, DESCRIBED_PARTITIONS_MAX);
    // Each topic once, even if it is named several times: this bounds the response.
    let mut names: BTreeSet<ByteString> = request.topics.into_iter().map(|topic| topic.name).collect();
    if request.cursor.as_ref().is_some_and(|cursor| !is_valid(cursor, &names)) {
        let topics = names.into_iter().map(|name| failed(name, ErrorCode::INVALID_REQUEST)).collect();
        return Response { topics, ..Response::default() };
    }

    let cursor = request.cursor.unwrap_or_default();
    let page = if names.is_empty() {
        Page::of_all(kafka, &cursor, limit)
    } else {
        Page::of_named(kafka, names.split_off(&cursor.topic_name), &cursor, limit).await
    };
    let response = page.into_response(kafka, &cursor).await;

    let here = kafka.context.node();
    let is_led_here = |topic: &TopicResult| {
        topic.error_code == ErrorCode::NONE && topic.partitions.iter().all(|it| it.leader_id == here)
    };
    if response.topics.is_empty() || !response.topics.iter().all(is_led_here) {
        kafka.redirect_if_demoted();
    }
    response
}

fn is_valid(cursor: &Cursor, names: &BTreeSet<ByteString>) -> bool {
    cursor.partition_index >= 0 && (names.is_empty() || names.contains(&cursor.topic_name))
}

fn failed(name: ByteString, error_code: ErrorCode) -> TopicResult {
    TopicResult { error_code, name: Some(name), ..TopicResult::default() }
}

/// How many partitions of a topic earlier pages have described.
fn skipped_partitions(cursor: &Cursor, name: &str) -> usize {
    if *cursor.topic_name == *name { usize::try_from(cursor.partition_index).unwrap_or(0) } else { 0 }
}

/// The topics of one response.
struct Page {
    names: Vec<ByteString>,
    /// The lookup of each name.
    topics: Vec<Result<Arc<Topic>, Refusal>>,
    /// The most partitions in the response. Only its last topic can be incomplete.
    limit: usize,
    partition_count: usize,
    next_cursor: Option<Cursor>,
}

impl Page {
    fn new(limit: usize) -> Page {
        Page { names: Vec::new(), topics: Vec::new(), limit, partition_count: 0, next_cursor: None }
    }

    /// Omits the topics that the client may not describe, so no cursor names one of them.
    fn of_all(kafka: &Kafka, cursor: &Cursor, limit: usize) -> Page {
        let first: &str = &cursor.topic_name;
        let mut topics = Vec::new();
        if !first.is_empty() {
            topics = kafka.context.topics_page(first, "", 1, &|name| name == first);
        }
        // Every topic has a partition, so these fill the page and begin the next one.
        topics.extend(kafka.context.topics_page("", first, limit + 1, &|_| true));
        let mut page = Page::new(limit);
        for topic in topics {
            page.add((&*topic.name).into(), Ok(topic), cursor);
            if page.next_cursor.is_some() {
                break;
            }
        }
        page
    }

    async fn of_named(kafka: &Kafka, names: BTreeSet<ByteString>, cursor: &Cursor, limit: usize) -> Page {
        let mut page = Page::new(limit);
        let mut steps = kafka.context.steps();
        for name in names {
            steps.item().await;
            let topic = kafka.context.topic_by_name(&name);
            page.add(name, topic, cursor);
            if page.next_cursor.is_some() {
                break;
            }
        }
        page
    }

    /// Adds a topic as far as it fits, and sets the next cursor if it does not fit completely.
    fn add(&mut self, name: ByteString, topic: Result<Arc<Topic>, Refusal>, cursor: &Cursor) {
        let free = self.limit - self.partition_count;
        if free == 0 {
            self.next_cursor = Some(Cursor { topic_name: name, partition_index: 0 });
            return;
        }
        let skipped = skipped_partitions(cursor, &name);
        let remaining = topic.as_ref().map_or(0, |topic| topic.partitions.len().saturating_sub(skipped));
        if remaining > free {
            let partition_index =
                i32::try_from(skipped + free).expect("invariant: the topic has this partition");
            self.next_cursor = Some(Cursor { topic_name: name.clone(), partition_index });
        }
        self.partition_count += remaining.min(free);
        self.names.push(name);
        self.topics.push(topic);
    }

    async fn into_response(self, kafka: &Kafka, cursor: &Cursor) -> Response {
        // Only the controller can confirm that a topic does not exist.
        let is_unconfirmed =
            kafka.context.confirm_missing(&self.topics, |at| topic_ref(&self.names[at])).await.is_err();
        let brokers = kafka.brokers();
        let mut steps = kafka.context.steps();
        let mut free = self.limit;
        let mut results = Vec::with_capacity(self.names.len());
        for (name, topic) in self.names.into_iter().zip(self.topics) {
            steps.item().await;
            let topic = match topic {
                Ok(topic) => topic,
                Err(refusal) => {
                    results.push(failed(name, metadata::unknown(&refusal, is_unconfirmed)));
                    continue;
                }
            };
            let placements = topic.placements().skip(skipped_partitions(cursor, &name)).take(free);
            let describe = |(id, placement)| partition(metadata::partition(kafka, &brokers, id, placement));
            let partitions = steps.map(placements, describe).await;
            free -= partitions.len();
            results.push(TopicResult {
                error_code: ErrorCode::NONE,
                topic_authorized_operations: allowed::on_topic(kafka, &name, true),
                name: Some(name),
                topic_id: topic.id.0,
                is_internal: topic.internal,
                partitions,
            });
        }
        Response { topics: results, next_cursor: self.next_cursor, ..Response::default() }
    }
}

/// A partition without a leader has no error code here, as in Kafka. Raft needs no lists of eligible leaders.
fn partition(described: caudal_kafka::messages::metadata::PartitionResult) -> PartitionResult {
    PartitionResult {
        partition_index: described.partition_index,
        leader_id: described.leader_id,
        leader_epoch: described.leader_epoch,
        replica_nodes: described.replica_nodes,
        isr_nodes: described.isr_nodes,
        offline_replicas: described.offline_replicas,
        ..PartitionResult::default()
    }
}
