//! The `Produce` requests of a connection that are not answered yet, with the results that their responses will have.
//!
//! Requests are answered in order, so all their parts share three queues, and a request needs no memory of its own:
//!
//! ```text
//!   requests  │ 7: two topics           │ 8: one topic │
//!   topics    │ a: two      │ b: one    │ a: one       │
//!   results   │ 20   │ 21   │ 22        │ 23           │
//! ```

use std::cell::Cell;
use std::collections::VecDeque;

use bytestring::ByteString;
use caudal_broker_api::budget::FreeExcess;
use caudal_broker_api::records::Acks;
use caudal_kafka::Output;
use caudal_kafka::messages::leader::NodeEndpoint;
use caudal_kafka::messages::produce::{PartitionResult, Response, TopicResult};
use uuid::Uuid;

use crate::sequence_gaps::{BatchSequence, SequenceGaps};

/// Requests and results are numbered from the beginning of the connection.
#[derive(Default)]
pub(super) struct Pending {
    requests: VecDeque<PendingRequest>,
    topics: VecDeque<PendingTopic>,
    results: VecDeque<(PartitionResult, Option<BatchSequence>)>,
    /// The numbers of the first ones in the queues.
    first: Place,
}

/// The number of a request, and that of one of its results.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Place {
    request: u64,
    result: u64,
}

pub(super) struct PendingRequest {
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) acks: Acks,
    /// When it began, by the broker's clock.
    pub(super) since_micros: u64,
    /// When it is answered although some batches have no outcome.
    pub(super) due_micros: u64,
    /// The same, if one of them waits for other replicas.
    pub(super) replicas_due_micros: u64,
    /// Batches without an outcome.
    pub(super) open: usize,
    /// Batches with an error.
    pub(super) rejected: usize,
    pub(super) topics: usize,
    pub(super) throttle_time_ms: i32,
    pub(super) node_endpoints: Vec<NodeEndpoint>,
}

struct PendingTopic {
    name: ByteString,
    id: Uuid,
    results: usize,
}

impl Pending {
    /// How many requests have been answered.
    pub(super) fn answered(&self) -> u64 {
        self.first.request
    }

    pub(super) fn oldest(&self) -> Option<&PendingRequest> {
        self.requests.front()
    }

    pub(super) fn newest(&mut self) -> &mut PendingRequest {
        self.requests.back_mut().expect("invariant: a request is there before its batches")
    }

    pub(super) fn push_request(&mut self, request: PendingRequest) {
        self.requests.push_back(request);
    }

    /// Adds a topic to the newest request.
    pub(super) fn push_topic(&mut self, name: ByteString, id: Uuid) {
        self.newest().topics += 1;
        self.topics.push_back(PendingTopic { name, id, results: 0 });
    }

    /// Adds a result to the newest topic.
    pub(super) fn push_result(&mut self, result: PartitionResult, sequence: Option<BatchSequence>) -> Place {
        self.topics.back_mut().expect("invariant: a topic is there before its results").results += 1;
        self.results.push_back((result, sequence));
        let last = |first: u64, count: usize| first + count as u64 - 1;
        Place {
            request: last(self.first.request, self.requests.len()),
            result: last(self.first.result, self.results.len()),
        }
    }

    /// `None` if the request has been answered, which it was if it timed out.
    pub(super) fn get_mut(&mut self, place: Place) -> Option<(&mut PendingRequest, &mut PartitionResult)> {
        let request = self.requests.get_mut(place.request.checked_sub(self.first.request)? as usize)?;
        Some((request, &mut self.results[(place.result - self.first.result) as usize].0))
    }

    /// Removes the oldest request, and appends its response if its producer wants one.
    pub(super) fn respond_to_oldest(&mut self, gaps: &mut SequenceGaps, output: &mut Output) {
        // The results of the thread's last response, for their memory.
        thread_local!(static TOPICS: Cell<Vec<TopicResult>> = const { Cell::new(Vec::new()) });
        let request = self.requests.pop_front().expect("invariant: only a pending request is answered");
        self.first.request += 1;
        let mut responses = TOPICS.take();
        responses.resize_with(request.topics, TopicResult::default);
        for (response, topic) in responses.iter_mut().zip(self.topics.drain(..request.topics)) {
            response.partition_responses.reserve(topic.results);
            for (mut result, sequence) in self.results.drain(..topic.results) {
                if let Some(sequence) = sequence {
                    gaps.review((&topic.name, topic.id), sequence, &mut result);
                }
                response.partition_responses.push(result);
            }
            response.name = topic.name;
            response.topic_id = topic.id;
            response.partition_responses.free_excess();
            self.first.result += topic.results as u64;
        }
        let PendingRequest { throttle_time_ms, node_endpoints, .. } = request;
        let mut response = Response { responses, throttle_time_ms, node_endpoints };
        if request.acks != Acks::None {
            output.response(request.version, request.correlation_id, &response);
        }
        for topic in &mut response.responses {
            // The name is a slice of the connection's buffer.
            topic.name = ByteString::new();
            topic.partition_responses.clear();
        }
        response.responses.free_excess();
        TOPICS.set(response.responses);
        if self.requests.is_empty() {
            assert!(
                self.topics.is_empty() && self.results.is_empty(),
                "invariant: all parts belong to a request"
            );
            self.requests.free_excess();
            self.topics.free_excess();
            self.results.free_excess();
        }
    }
}
