//! A client of `Publish` and `Consume` with only the generated messages.

use std::collections::VecDeque;
use std::ops::Range;

use caudal_harness::wait;
use caudal_proto::v1::consume_request::Message;
use caudal_proto::v1::{self, ConsumeOpen, ConsumedRecord};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::access::{GROUP, Grpc, TOPIC};

/// A record whose key and value are its number.
pub fn numbered(number: usize) -> v1::Record {
    let text = bytes::Bytes::from(number.to_string());
    v1::Record { key: Some(text.clone()), value: Some(text), ..Default::default() }
}

pub fn sized(bytes: usize) -> v1::Record {
    v1::Record { value: Some(vec![b'x'; bytes].into()), ..Default::default() }
}

pub fn values(records: &[ConsumedRecord]) -> Vec<String> {
    let value = |consumed: &ConsumedRecord| consumed.record.clone().unwrap().value.unwrap_or_default();
    records.iter().map(|consumed| String::from_utf8(value(consumed).to_vec()).unwrap()).collect()
}

/// The sorted numbers of records from [`numbered`].
pub fn numbers(records: &[ConsumedRecord]) -> Vec<usize> {
    let mut numbers: Vec<usize> = values(records).iter().map(|value| value.parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

/// Reads [`TOPIC`] in [`GROUP`] with a fixed window, or with 0 an adaptive one.
pub fn reading(window: u32) -> ConsumeOpen {
    ConsumeOpen { group_id: GROUP.into(), topics: vec![TOPIC.into()], window, ..Default::default() }
}

impl Grpc {
    pub async fn publish(&self, topic: &str, records: Vec<v1::Record>) -> Result<Vec<(i32, i64)>, Status> {
        let response: v1::PublishResponse = self
            .ask("Publish", v1::PublishRequest { topic: topic.into(), records, conditional: None })
            .await?;
        Ok(response.positions.iter().map(|position| (position.partition, position.offset)).collect())
    }

    pub async fn publish_numbers(&self, numbers: Range<usize>) -> Vec<(i32, i64)> {
        self.publish(TOPIC, numbers.map(numbered).collect()).await.unwrap()
    }

    pub async fn consume(&self, open: ConsumeOpen) -> Consumer {
        self.consume_with(Message::Open(open)).await
    }

    pub async fn consume_with(&self, first: Message) -> Consumer {
        let (requests, receiver) = mpsc::channel(16);
        requests.send(v1::ConsumeRequest { message: Some(first) }).await.unwrap();
        let responses =
            wait::done("a stream", self.open("Consume", ReceiverStream::new(receiver))).await.unwrap();
        Consumer { requests: Some(requests), responses, received: VecDeque::new(), skipped: Vec::new() }
    }

    /// Waits until the description of a group meets a condition.
    pub async fn group_when(
        &self,
        group: &str,
        condition: impl Fn(&v1::DescribeGroupResponse) -> bool,
    ) -> v1::DescribeGroupResponse {
        wait::until_async("the group is as expected", async || {
            let request = v1::DescribeGroupRequest { group_id: group.into() };
            wait::that(self.ask("DescribeGroup", request).await?, &condition)
        })
        .await
    }

    /// The sum of the committed offsets of [`GROUP`], and the number of its members.
    pub async fn group_state(&self) -> (i64, usize) {
        let group = self.group_when(GROUP, |_| true).await;
        (committed(&group), group.members.len())
    }

    /// Waits until [`GROUP`] has this many members, each with partitions, and every partition has a committed offset.
    pub async fn wait_for_members(&self, count: usize) -> v1::DescribeGroupResponse {
        self.group_when(GROUP, |group| {
            group.members.len() == count
                && group
                    .members
                    .iter()
                    .all(|member| !member.assigned.is_empty() && member.releasing.is_empty())
                && group
                    .partitions
                    .iter()
                    .all(|one| one.committed_offset.is_some() && !one.member_id.is_empty())
        })
        .await
    }
}

pub fn committed(group: &v1::DescribeGroupResponse) -> i64 {
    group.partitions.iter().filter_map(|partition| partition.committed_offset).sum()
}

pub struct Consumer {
    requests: Option<mpsc::Sender<v1::ConsumeRequest>>,
    responses: Streaming<v1::ConsumeResponse>,
    received: VecDeque<ConsumedRecord>,
    pub skipped: Vec<v1::SkippedRange>,
}

impl Consumer {
    /// The next response; `None` if the stream has ended with OK. Safe to cancel.
    pub async fn response(&mut self) -> Result<Option<v1::ConsumeResponse>, Status> {
        wait::done("a response", self.responses.message()).await
    }

    /// The next records, without acknowledging them.
    pub async fn take(&mut self, count: usize) -> Vec<ConsumedRecord> {
        wait::done("the records", async {
            while self.received.len() < count {
                let response = self.response().await.unwrap().expect("the stream goes on");
                self.received.extend(response.records);
                self.skipped.extend(response.skipped);
            }
        })
        .await;
        self.received.drain(..count).collect()
    }

    /// The next records, each acknowledged as it arrives.
    pub async fn handle(&mut self, count: usize) -> Vec<ConsumedRecord> {
        let mut handled = Vec::new();
        while handled.len() < count {
            handled.extend(self.take(self.received.len().clamp(1, count - handled.len())).await);
            self.done(handled.last().unwrap().sequence).await;
        }
        handled
    }

    pub async fn done(&self, sequence: u64) {
        self.send(Message::Done(sequence)).await;
    }

    pub async fn send(&self, message: Message) {
        // The stream may have ended.
        let _ = self.requests.as_ref().unwrap().send(v1::ConsumeRequest { message: Some(message) }).await;
    }

    /// Fails unless the next two responses are empty, which takes the broker two seconds without anything to send.
    pub async fn assert_idle(&mut self) {
        assert_eq!(self.received, []);
        for _ in 0..2 {
            assert_eq!(self.response().await.unwrap(), Some(v1::ConsumeResponse::default()));
        }
    }

    /// Closes the request stream, and returns the status. Records that arrive until then are not acknowledged.
    pub async fn close(mut self) -> Result<(), Status> {
        self.requests = None;
        while self.response().await?.is_some() {}
        Ok(())
    }

    /// The error that ends the stream, which must come before any further record.
    pub async fn error(mut self) -> Status {
        assert_eq!(self.received, []);
        wait::done("the end of the stream", async {
            loop {
                match self.response().await {
                    Ok(response) => assert_eq!(response, Some(v1::ConsumeResponse::default())),
                    Err(status) => return status,
                }
            }
        })
        .await
    }
}
