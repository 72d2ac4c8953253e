//! `Fetch`: returns stored batches unchanged, and waits for new ones.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::{
    Item, Nearby, Offset, PartitionHandle, Poll, PollResult, Sizes, Visibility, Waiter,
};
use caudal_kafka::messages::fetch::{Partition, PartitionResult, Request, Response, TopicResult};
use caudal_kafka::messages::leader::NodeEndpoint;
use caudal_kafka::{ErrorCode, Records, RequestHeader};
use caudal_proto::batch;

use super::{Kafka, codes, read_replicas};
use crate::limits::{FETCH_BYTES_MAX, FETCH_WAIT_MS_MAX, ITEMS_PER_REQUEST_MAX};
use crate::topic_lookup;
use crate::transactions::READ_COMMITTED;

/// From this version on, skipped offsets that no record follows are sent as an empty batch, as Kafka does after compaction.
/// Clients of older versions cannot read one alone: kafka-go starts again at offset 1, and kafka-python 2.0 crashes.
const EMPTY_BATCHES_FROM: i16 = 11;

/// The versions of kafka-go's reader that have an isolation level.
const KAFKA_GO_VERSIONS: [i16; 2] = [5, 10];

/// Answers when there are enough bytes, a partition is refused, or the time is over.
pub(super) async fn fetch(
    kafka: &Kafka,
    header: &RequestHeader,
    request: Request,
    waiter: &mut Waiter,
) -> Response {
    let partitions: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    // Other brokers do not replicate by this protocol.
    let is_replica = request.replica_id >= 0 || request.replica_state.replica_id >= 0;
    if is_replica || partitions > ITEMS_PER_REQUEST_MAX {
        return refused(ErrorCode::INVALID_REQUEST);
    }
    let asked =
        FetchCall { kafka, header, request: &request, nearby: kafka.context.nearby(&request.rack_id) };
    if request.session_epoch > 0 {
        return asked.news(waiter).await.unwrap_or_else(refused);
    }
    if request.session_id != 0 {
        drop(kafka.session.take());
    }
    // A client that only ends its session does not want to wait.
    if partitions == 0 {
        return Response::default();
    }
    let mut response = asked.all(waiter).await;
    if request.session_epoch == 0 {
        response.session_id = kafka.session.begin(asked.is_by_id(), &request.topics, &response.responses);
    }
    response
}

fn refused(error_code: ErrorCode) -> Response {
    Response { error_code, ..Response::default() }
}

/// A request with its header.
struct FetchCall<'a> {
    kafka: &'a Kafka,
    header: &'a RequestHeader,
    request: &'a Request,
    /// Set if the client has a rack, and follower fetching is on.
    nearby: Option<Nearby>,
}

impl<'a> FetchCall<'a> {
    /// Whether topics are named by their ids.
    fn is_by_id(&self) -> bool {
        self.header.version >= topic_lookup::IDS_FROM
    }

    /// Reads the partitions that the request names.
    async fn all(&self, waiter: &mut Waiter) -> Response {
        let FetchCall { kafka, request, .. } = self;
        let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let (mut items, mut steps) = (Vec::with_capacity(count), kafka.context.steps());
        for topic in &request.topics {
            let found = topic_lookup::topic(&kafka.context, &topic.topic, topic.topic_id);
            for wanted in &topic.partitions {
                steps.item().await;
                items.push(item(topic_lookup::view(&kafka.context, &found, wanted.partition), wanted));
            }
        }
        let is_due = kafka.session.turns.apply(&mut items);
        let poll = self.poll(items);
        let deadline = waiter.alarm.after(poll.max_wait);
        let (found, _) = poll.run_beside(None, waiter, deadline).await;
        kafka.session.turns.note(&poll.items, &found, is_due);
        let mut found = found.into_iter().zip(&poll.items);
        let mut response =
            Response { responses: Vec::with_capacity(request.topics.len()), ..Response::default() };
        for topic in &request.topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (wanted, (found, item)) in topic.partitions.iter().zip(&mut found) {
                steps.item().await;
                let result = self.result(found, item, &mut response.node_endpoints);
                partitions.push(PartitionResult { partition_index: wanted.partition, ..result });
            }
            let (topic, topic_id) = (topic.topic.clone(), topic.topic_id);
            response.responses.push(TopicResult { topic, topic_id, partitions });
        }
        response
    }

    /// Reads what is new in the partitions of the connection's session. The request names only those whose offset has changed.
    async fn news(&self, waiter: &mut Waiter) -> Result<Response, ErrorCode> {
        let context = &self.kafka.context;
        let mut session = self.kafka.session.take().ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        session.go_on(self.is_by_id(), self.request)?;
        let deadline = waiter.alarm.after(self.max_wait());
        let (poll, found) = loop {
            let poll = self.poll(session.items(context));
            let (found, others) = poll.run_beside(Some(session.watcher()), waiter, deadline).await;
            if !others {
                break (poll, found);
            }
        };
        let mut response = Response { session_id: session.id(), ..Response::default() };
        let mut results = Vec::with_capacity(found.len());
        for (found, item) in found.into_iter().zip(&poll.items) {
            results.push(self.result(found, item, &mut response.node_endpoints));
        }
        response.responses = session.news(results);
        self.kafka.session.keep(session);
        Ok(response)
    }

    fn max_wait(&self) -> Duration {
        let wait_ms = u64::try_from(self.request.max_wait_ms).unwrap_or(0);
        Duration::from_millis(wait_ms.min(u64::from(FETCH_WAIT_MS_MAX)))
    }

    fn poll(&self, mut items: Vec<Item>) -> Poll<'a> {
        if let Some(Nearby::Others(nodes)) = &self.nearby {
            read_replicas::redirect(self.kafka, &mut items, nodes);
        }
        Poll {
            context: &self.kafka.context,
            items,
            max_wait: self.max_wait(),
            min_bytes: usize::try_from(self.request.min_bytes).unwrap_or(0),
            max_bytes: at_most(self.request.max_bytes),
            sizes: Sizes::Exact,
            visibility: visibility(self.request),
            // The response has the throttle time instead.
            quota_wait: Duration::ZERO,
            ahead: Some(&self.kafka.session.ahead),
            stops_in_aborted: self.hides_markers(),
            skips_accepted_losses: true,
            reads_followers: matches!(self.nearby, Some(Nearby::Here)),
        }
    }

    /// Whether a [`filler`] is safe. kafka-python 2.0 delivers markers as records, and so does kafka-go at both isolation levels.
    /// Without `read_committed`, only librdkafka needs one: other current clients pass an empty batch.
    fn hides_markers(&self) -> bool {
        (self.header.version >= EMPTY_BATCHES_FROM && self.kafka.is_librdkafka.load(Relaxed))
            || (self.request.isolation_level == READ_COMMITTED
                && !KAFKA_GO_VERSIONS.contains(&self.header.version))
    }

    /// The result for the client, without the partition's number.
    fn result(&self, found: PollResult, item: &Item, endpoints: &mut Vec<NodeEndpoint>) -> PartitionResult {
        let elsewhere = self.nearby.as_ref().and_then(|_| read_replicas::result(self.kafka, &found, item));
        let mut result = elsewhere.unwrap_or_else(|| match found {
            PollResult::Gap { next, has_omitted: true } if self.hides_markers() => {
                result(PollResult::Batches(vec![filler(next, item)]), item)
            }
            // To this client the partition ends here until a record follows the gap.
            PollResult::Gap { .. } if self.header.version < EMPTY_BATCHES_FROM => PartitionResult {
                high_watermark: item.offset.0,
                last_stable_offset: item.offset.0,
                ..result(PollResult::Nothing, item)
            },
            found => result(found, item),
        });
        if !self.is_by_id() {
            result.error_code = codes::by_name(result.error_code);
        }
        // The list is empty, because the broker has left the aborted batches out.
        result.aborted_transactions = (self.request.isolation_level == READ_COMMITTED).then(Vec::new);
        let id = item.view.as_ref().ok().map(|view| view.id());
        result.current_leader = topic_lookup::leader(self.kafka, result.error_code, id, endpoints);
        result
    }
}

fn result(found: PollResult, item: &Item) -> PartitionResult {
    let refused = |refusal: &Refusal| (codes::partition(refusal), Records::default());
    let (error_code, records) = match found {
        PollResult::Nothing | PollResult::NoRoom => (ErrorCode::NONE, Records::default()),
        // Another replica repairs it: the client asks again.
        PollResult::Damage => (ErrorCode::KAFKA_STORAGE_ERROR, Records::default()),
        PollResult::Leaderless => refused(&Refusal::LeaderNotReady),
        PollResult::Refused(refusal) => refused(&refusal),
        // Without a batch the client would never reach the high watermark.
        PollResult::Gap { next, .. } => {
            let epoch = item.view.as_ref().map_or(-1, |view| view.leader_epoch());
            (ErrorCode::NONE, Records(vec![batch::gap(item.offset.0..next.0, epoch)]))
        }
        PollResult::Batches(batches) => (ErrorCode::NONE, Records(batches)),
    };
    let (last_stable_offset, high_watermark, log_start_offset) = match &item.view {
        // As in Kafka. librdkafka would reset to this log start, subtract the count of a tail offset from it, and fail forever.
        Ok(_) if error_code == ErrorCode::OFFSET_OUT_OF_RANGE => (-1, -1, -1),
        Ok(view) => (view.last_stable().0, view.high_watermark().0, view.log_start().0),
        Err(_) => (-1, -1, -1),
    };
    PartitionResult {
        error_code,
        high_watermark,
        last_stable_offset,
        log_start_offset,
        records,
        ..PartitionResult::default()
    }
}

/// An abort marker that takes a reader to `next`, if the real marker is further on or was removed by compaction.
/// An empty batch would not do: librdkafka takes it for a record that is too large, and fails after the tenth.
fn filler(next: Offset, item: &Item) -> Bytes {
    let epoch = item.view.as_ref().map_or(-1, |view| view.leader_epoch());
    let marker = batch::Marker { producer_id: i64::MAX, epoch: 0, number: 0, commit: false };
    let mut batch = marker.to_batch(-1).to_vec();
    batch::stamp(&mut batch, next.0 - 1, epoch);
    batch.into()
}

/// The batches that a request reads. Kafka's clients need the markers to advance past them.
pub(super) fn visibility(request: &Request) -> Visibility {
    Visibility { committed_only: request.isolation_level == READ_COMMITTED, markers: true }
}

/// What to read of a partition, or why that is not possible.
pub(super) fn item(view: Result<PartitionHandle, Refusal>, wanted: &Partition) -> Item {
    Item {
        view,
        offset: Offset(wanted.fetch_offset),
        epoch: Some(wanted.current_leader_epoch).filter(|epoch| *epoch >= 0),
        max_bytes: at_most(wanted.partition_max_bytes),
    }
}

/// A client's limit in bytes, but at least one: the first batch of a response is always sent whole.
fn at_most(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(1).clamp(1, FETCH_BYTES_MAX)
}
