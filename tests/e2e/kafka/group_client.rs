//! Requests of members of the group `g`, which reads the topic `t`.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::consumer_protocol::{self, Subscription};
use caudal_kafka::messages::{
    consumer_group_heartbeat, heartbeat, join_group, leave_group, offset_commit, sync_group,
};
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::Client;
use tonic::transport::Channel;

use super::with_topic;

/// A broker with the topic `t` of two partitions, and a client.
pub(super) async fn start() -> (Stage, Client) {
    with_topic(2, &[]).await
}

pub(super) async fn grpc(stage: &Stage) -> GroupServiceClient<Channel> {
    GroupServiceClient::connect(stage.broker.uri()).await.unwrap()
}

/// What a client sends to identify itself.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) id: String,
    pub(super) instance: Option<&'static str>,
    pub(super) generation: i32,
}

impl Identity {
    pub(super) fn new(id: &str, instance: Option<&'static str>) -> Identity {
        Identity { id: id.to_owned(), instance, generation: -1 }
    }

    /// Joins a classic group, without asking for the assignment.
    pub(super) async fn enter(client: &mut Client, instance: Option<&'static str>) -> Identity {
        // From version 4 on a member without an instance id has to ask for its id first.
        let version = if instance.is_some() { 5 } else { 3 };
        let response = client.ask(version, &Identity::new("", instance).join()).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        Identity { id: response.member_id.to_string(), instance, generation: response.generation_id }
    }

    /// Joins a classic group as its only member, and assigns.
    pub(super) async fn stable(client: &mut Client, instance: Option<&'static str>) -> Identity {
        let member = Identity::enter(client, instance).await;
        assert_eq!(client.ask(5, &member.sync()).await.error_code, ErrorCode::NONE);
        member
    }

    pub(super) fn join(&self) -> join_group::Request {
        let metadata =
            consumer_protocol::write(&Subscription { topics: vec!["t".into()], ..Default::default() });
        join_group::Request {
            group_id: "g".into(),
            session_timeout_ms: 600_000,
            rebalance_timeout_ms: 600_000,
            member_id: self.id.as_str().into(),
            group_instance_id: self.instance.map(Into::into),
            protocol_type: "consumer".into(),
            protocols: vec![join_group::Protocol { name: "range".into(), metadata }],
            ..Default::default()
        }
    }

    pub(super) fn sync(&self) -> sync_group::Request {
        sync_group::Request {
            group_id: "g".into(),
            generation_id: self.generation,
            member_id: self.id.as_str().into(),
            group_instance_id: self.instance.map(Into::into),
            ..Default::default()
        }
    }

    pub(super) async fn heartbeat(&self, client: &mut Client) -> ErrorCode {
        let request = heartbeat::Request {
            group_id: "g".into(),
            generation_id: self.generation,
            member_id: self.id.as_str().into(),
            group_instance_id: self.instance.map(Into::into),
        };
        client.ask(4, &request).await.error_code
    }

    pub(super) async fn commit(&self, client: &mut Client, partition_index: i32, offset: i64) -> ErrorCode {
        let partition = offset_commit::Partition {
            partition_index,
            committed_offset: offset,
            committed_metadata: Some("note".into()),
            ..Default::default()
        };
        let request = offset_commit::Request {
            group_id: "g".into(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.as_str().into(),
            group_instance_id: self.instance.map(Into::into),
            topics: vec![offset_commit::Topic {
                name: "t".into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        client.ask(9, &request).await.topics[0].partitions[0].error_code
    }

    pub(super) async fn leave(&self, client: &mut Client) -> ErrorCode {
        let member = leave_group::Member {
            member_id: self.id.as_str().into(),
            group_instance_id: self.instance.map(Into::into),
            ..Default::default()
        };
        let request =
            leave_group::Request { group_id: "g".into(), members: vec![member], ..Default::default() };
        client.ask(4, &request).await.members[0].error_code
    }

    /// A heartbeat of the consumer protocol.
    pub(super) fn consumer(&self, member_epoch: i32) -> consumer_group_heartbeat::Request {
        consumer_group_heartbeat::Request {
            group_id: "g".into(),
            member_id: self.id.as_str().into(),
            member_epoch,
            instance_id: self.instance.map(Into::into),
            subscribed_topic_names: (member_epoch == 0).then(|| vec!["t".into()]),
            ..Default::default()
        }
    }
}
