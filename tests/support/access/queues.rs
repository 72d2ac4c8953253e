//! Requests about the queue [`QUEUE`].

use caudal_harness::wait;
use caudal_proto::v1::{self, AccessRule, Operation, ResourceType};
use prost::Message;
use tonic::Status;

use super::{Grpc, reason, rule};
use crate::api::named;

pub const QUEUE: &str = "jobs";

pub fn on_queue(operation: Operation) -> AccessRule {
    rule(ResourceType::Group, QUEUE, operation)
}

pub fn creation(topics: &[&str], dead_letters: &str) -> v1::CreateQueueRequest {
    let setting = ("errors.deadletterqueue.topic.name".to_owned(), dead_letters.to_owned());
    v1::CreateQueueRequest {
        queue: QUEUE.into(),
        topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
        settings: [setting].into(),
        ..Default::default()
    }
}

/// Its lease outlasts every test.
pub fn receive(max_wait_ms: u32) -> v1::ReceiveRequest {
    v1::ReceiveRequest {
        queue: QUEUE.into(),
        receiver: "worker".into(),
        max_wait_ms,
        lease_ms: 3_600_000,
        format: v1::FetchFormat::Records.into(),
        ..Default::default()
    }
}

pub fn settlement(leased: &v1::LeasedRecords, outcome: v1::Outcome) -> v1::SettleRequest {
    let (token, v1::LeasedSpan { first_offset, last_offset, .. }) = (leased.token.clone(), leased.spans[0]);
    let settlement =
        v1::Settlement { token, first_offset, last_offset, outcome: outcome.into(), ..Default::default() };
    v1::SettleRequest { queue: QUEUE.into(), settlements: vec![settlement], ..Default::default() }
}

impl Grpc {
    pub async fn append(&self, topic: &str) {
        self.clone().relaying().write(&named(topic), &[0], "secret").await.remove(0).unwrap();
    }

    pub async fn lease(&self) -> v1::LeasedRecords {
        wait::until_async("a record is leased", async || {
            Ok(self
                .ask::<v1::ReceiveResponse>("Receive", receive(0))
                .await
                .unwrap()
                .leased
                .pop()
                .ok_or("no record")?)
        })
        .await
    }

    pub async fn queue(&self) -> Result<v1::QueueDescription, Status> {
        self.ask("DescribeQueue", v1::DescribeQueueRequest { queue: QUEUE.into(), with_finished: true }).await
    }

    pub async fn assert_denied(&self, method: &str, request: impl Message + 'static) -> Status {
        let status = self.ask::<()>(method, request).await.expect_err(method);
        assert_eq!(reason(&status), "NOT_ALLOWED", "{method}: {status:?}");
        status
    }
}
