//! A share consumer that sends single requests, for one topic.

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::share_acknowledge::{self, AcknowledgementBatch, Partition, Topic};
use caudal_kafka::messages::{incremental_alter_configs, share_fetch, share_group_heartbeat};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::kafka::client::Client;

pub const GROUP: &str = "billing";
pub const TOPIC: &str = "orders";

pub const ACCEPT: i8 = 1;
pub const RELEASE: i8 = 2;
pub const REJECT: i8 = 3;
pub const RENEW: i8 = 4;

/// Start at the first record, with locks that outlast any test.
pub const SETTINGS: &[(&str, &str)] =
    &[("share.auto.offset.reset", "earliest"), ("share.record.lock.duration.ms", "3600000")];

/// The first offset, the last offset, and the types.
pub type Acks<'a> = &'a [(i64, i64, &'a [i8])];

pub struct Consumer<Io = TcpStream> {
    pub client: Client<Io>,
    pub member: &'static str,
    pub topic: Topic,
    pub partition: i32,
    /// Of the next request of its share session.
    pub epoch: i32,
}

pub fn heartbeat(member: &str, member_epoch: i32, topics: Option<&[&str]>) -> share_group_heartbeat::Request {
    let subscribed_topic_names = topics.map(|topics| topics.iter().map(|topic| (*topic).into()).collect());
    share_group_heartbeat::Request {
        group_id: GROUP.into(),
        member_id: member.into(),
        member_epoch,
        rack_id: None,
        subscribed_topic_names,
    }
}

/// An empty value deletes the setting.
pub fn configure(settings: &[(&str, &str)]) -> incremental_alter_configs::Request {
    use incremental_alter_configs::{Config, Request, Resource};
    let config = |&(name, value): &(&str, &str)| Config {
        name: name.into(),
        config_operation: value.is_empty().into(),
        value: Some(value.into()),
    };
    let configs = settings.iter().map(config).collect();
    Request {
        resources: vec![Resource { resource_type: 32, resource_name: GROUP.into(), configs }],
        validate_only: false,
    }
}

/// The offsets with their delivery counts.
pub fn acquired(response: &share_fetch::Response) -> Vec<(i64, i16)> {
    assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
    let spans = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions)
        .flat_map(|partition| &partition.acquired_records);
    spans
        .flat_map(|span| (span.first_offset..=span.last_offset).map(|offset| (offset, span.delivery_count)))
        .collect()
}

/// The number of assigned partitions of each topic, if the response has a new assignment.
pub fn partition_counts(response: &share_group_heartbeat::Response) -> Option<Vec<usize>> {
    assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
    assert!((1..1 << 24).contains(&response.member_epoch), "librdkafka 2.16 misreads larger epochs");
    Some(response.assignment.as_ref()?.topic_partitions.iter().map(|topic| topic.partitions.len()).collect())
}

impl<Io: AsyncRead + AsyncWrite + Unpin> Consumer<Io> {
    pub async fn new(mut client: Client<Io>, member: &'static str) -> Consumer<Io> {
        let topic_id = client
            .ask(12, &caudal_kafka::messages::metadata::Request::default())
            .await
            .topics
            .into_iter()
            .find(|topic| topic.name.as_deref() == Some(TOPIC))
            .unwrap()
            .topic_id;
        Consumer { client, member, topic: Topic { topic_id, partitions: Vec::new() }, partition: 0, epoch: 0 }
    }

    pub async fn join(mut client: Client<Io>, member: &'static str) -> Consumer<Io> {
        let response = client.ask(1, &heartbeat(member, 0, Some(&[TOPIC]))).await;
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        Consumer::new(client, member).await
    }

    /// The next request of the session.
    pub fn request(&mut self, max_records: i32, acks: Acks<'_>) -> share_fetch::Request {
        let batch = |&(first_offset, last_offset, types): &(_, _, &[i8])| AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: types.to_vec(),
        };
        let partition = Partition {
            partition_index: self.partition,
            acknowledgement_batches: acks.iter().map(batch).collect(),
        };
        self.epoch += 1;
        share_fetch::Request {
            group_id: Some(GROUP.into()),
            member_id: Some(self.member.into()),
            share_session_epoch: self.epoch - 1,
            max_records,
            is_renew_ack: acks.iter().any(|ack| ack.2.contains(&RENEW)),
            topics: vec![Topic { partitions: vec![partition], ..self.topic.clone() }],
            ..Default::default()
        }
    }

    pub async fn fetch(&mut self, max_records: i32, acks: Acks<'_>) -> share_fetch::Response {
        let request = self.request(max_records, acks);
        self.client.ask(2, &request).await
    }

    /// Fetches until it has acquired this many records.
    pub async fn take(&mut self, count: usize) -> Vec<(i64, i16)> {
        let mut records = Vec::new();
        wait::until_async("the consumer has acquired the records", async || {
            records.extend(acquired(&self.fetch((count - records.len()).try_into().unwrap(), &[]).await));
            wait::that(&records, |records| records.len() >= count).map(drop)
        })
        .await;
        records
    }

    /// The code of the partition, or else that of the request.
    pub async fn acknowledge(&mut self, acks: Acks<'_>) -> ErrorCode {
        let share_fetch::Request { group_id, member_id, share_session_epoch, is_renew_ack, topics, .. } =
            self.request(0, acks);
        let request =
            share_acknowledge::Request { group_id, member_id, share_session_epoch, is_renew_ack, topics };
        let response = self.client.ask(2, &request).await;
        response.responses.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
    }
}
