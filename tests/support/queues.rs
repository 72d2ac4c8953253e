//! Queues through `QueueService`, without the SDK's receiver.

use std::ops::RangeInclusive;

use crate::api::Stage;
use caudal_harness::wait;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::{self, Outcome, SettleError};
use tonic::Status;
use tonic::transport::Channel;

/// A broker with the topics `t` and `dead`, and the queue `q` on `t`.
pub struct Setup {
    pub stage: Stage,
}

impl Setup {
    pub async fn start(settings: &[(&str, &str)]) -> Setup {
        let setup = Setup { stage: Stage::new().await };
        setup.stage.api.create("t", 1, &[]).await;
        setup.stage.api.create("dead", 1, &[]).await;
        setup.create("q", "t", settings).await.unwrap();
        setup
    }

    pub fn service(&self) -> QueueServiceClient<Channel> {
        QueueServiceClient::new(self.stage.channel())
    }

    /// The queue has no backoff, and its leases do not expire during a test.
    pub async fn create(&self, queue: &str, topic: &str, settings: &[(&str, &str)]) -> Result<(), Status> {
        let all =
            [("backoff.min.ms", "0"), ("backoff.max.ms", "0"), ("share.record.lock.duration.ms", "3600000")]
                .iter()
                .chain(settings);
        let settings = all.map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let request = v1::CreateQueueRequest {
            queue: queue.into(),
            topics: vec![topic.into()],
            settings,
            ..Default::default()
        };
        self.service().create_queue(request).await.map(drop)
    }

    pub async fn receive(&self, queue: &str, records: u32) -> v1::LeasedRecords {
        self.receive_with(request(queue, records)).await
    }

    pub async fn receive_with(&self, request: v1::ReceiveRequest) -> v1::LeasedRecords {
        self.service().receive(request).await.unwrap().into_inner().leased.pop().expect("records")
    }

    pub async fn settle(
        &self,
        queue: &str,
        lease: &v1::LeasedRecords,
        offsets: RangeInclusive<i64>,
        outcome: Outcome,
    ) -> Vec<SettleError> {
        let ((first_offset, last_offset), token) = (offsets.into_inner(), lease.token.clone());
        let settlements = vec![v1::Settlement {
            token,
            first_offset,
            last_offset,
            outcome: outcome.into(),
            ..Default::default()
        }];
        let request = v1::SettleRequest { queue: queue.into(), settlements, ..Default::default() };
        self.service().settle(request).await.unwrap().get_ref().failures.iter().map(|it| it.error()).collect()
    }

    pub async fn describe(&self, queue: &str) -> v1::QueueDescription {
        let request = v1::DescribeQueueRequest { queue: queue.into(), with_finished: false };
        self.service().describe_queue(request).await.unwrap().into_inner()
    }

    pub async fn until(
        &self,
        queue: &str,
        condition: impl Fn(&v1::QueueDescription) -> bool,
    ) -> v1::QueueDescription {
        let what = format!("the queue {queue} has the expected state");
        wait::until_async(&what, async || wait::that(self.describe(queue).await, &condition)).await
    }
}

pub fn request(queue: &str, max_records: u32) -> v1::ReceiveRequest {
    let (queue, receiver, format) = (queue.into(), "worker".into(), v1::FetchFormat::Records.into());
    v1::ReceiveRequest { queue, receiver, max_records, max_wait_ms: 60_000, format, ..Default::default() }
}

pub fn offsets(lease: &v1::LeasedRecords) -> Vec<i64> {
    lease.records.iter().map(|record| record.offset).collect()
}

pub fn values(lease: &v1::LeasedRecords) -> Vec<&str> {
    let values = lease.records.iter().map(|record| record.record.as_ref().unwrap().value.as_ref().unwrap());
    values.map(|value| str::from_utf8(value).unwrap()).collect()
}

/// Text that compresses to no less than three quarters.
pub fn noise(bytes: usize) -> String {
    let states = std::iter::successors(Some(1_u64), |it| {
        Some(it.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1))
    });
    states.take(bytes).map(|state| char::from(b'0' + (state >> 58) as u8)).collect()
}
