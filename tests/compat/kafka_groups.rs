//! Groups of Kafka clients, in both protocols: their members continue after an upgrade without joining again.

use bytes::Bytes;
use caudal_client::administration::groups::GroupDescription;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Subscription, Topic};
use caudal_kafka::messages::{consumer_group_heartbeat, heartbeat, join_group, offset_commit, sync_group};
use caudal_kafka::{ErrorCode, Output, Request, read_response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::compat::brokers::Brokers;

/// The longest session that a classic member can request.
const SESSION_MS: i32 = 1_800_000;

/// The generation of a classic group that one member has joined once. The admin API does not show it.
const FIRST_GENERATION: i32 = 1;

/// The value of a client's `group.protocol`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Protocol {
    Classic,
    Consumer,
}

impl Protocol {
    /// How the names of its groups begin.
    fn prefix(self) -> &'static str {
        match self {
            Protocol::Classic => "kafka-classic-",
            Protocol::Consumer => "kafka-consumer-",
        }
    }

    fn of(group: &str) -> Option<Protocol> {
        [Protocol::Classic, Protocol::Consumer]
            .into_iter()
            .find(|protocol| group.starts_with(protocol.prefix()))
    }
}

/// The only member of a group, at a single broker.
pub(crate) struct Member {
    connection: TcpStream,
    protocol: Protocol,
    group: String,
    id: String,
    /// In the classic protocol, the generation.
    epoch: i32,
}

impl Member {
    async fn connect(brokers: &Brokers, protocol: Protocol, group: String, id: String, epoch: i32) -> Member {
        let connection = TcpStream::connect(brokers.all[0].ready("kafka").unwrap()).await.unwrap();
        Member { connection, protocol, group, id, epoch }
    }

    pub(crate) async fn with_new_connection(&self, brokers: &Brokers) -> Member {
        Member::connect(brokers, self.protocol, self.group.clone(), self.id.clone(), self.epoch).await
    }

    /// Joins a new group, whose name ends with `suffix`, and gets all `partitions` of the topic.
    pub(crate) async fn join(
        brokers: &Brokers,
        protocol: Protocol,
        suffix: &str,
        topic: &str,
        partitions: &[i32],
    ) -> Member {
        let group = format!("{}{suffix}", protocol.prefix());
        let mut member = Member::connect(brokers, protocol, group, String::new(), 0).await;
        match protocol {
            Protocol::Classic => member.join_classic(topic, partitions).await,
            Protocol::Consumer => member.join_consumer(topic).await,
        }
        member
    }

    async fn join_classic(&mut self, topic: &str, partitions: &[i32]) {
        let metadata =
            consumer_protocol::write(&Subscription { topics: vec![topic.into()], ..Default::default() });
        // A static member gets its id at once.
        let request = join_group::Request {
            group_id: self.group.as_str().into(),
            group_instance_id: Some("instance-1".into()),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: 60_000,
            protocol_type: "consumer".into(),
            protocols: vec![join_group::Protocol { name: "range".into(), metadata }],
            ..Default::default()
        };
        let joined = self.call(5, &request).await;
        assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::NONE, FIRST_GENERATION));
        (self.id, self.epoch) = (joined.member_id.to_string(), joined.generation_id);
        let assigned_partitions = vec![Topic { topic: topic.into(), partitions: partitions.to_vec() }];
        let assignment = consumer_protocol::write(&Assignment { assigned_partitions, user_data: None });
        let request = sync_group::Request {
            group_id: request.group_id,
            generation_id: self.epoch,
            member_id: joined.member_id.clone(),
            assignments: vec![sync_group::Assignment { member_id: joined.member_id, assignment }],
            ..Default::default()
        };
        assert_eq!(self.call(3, &request).await.error_code, ErrorCode::NONE);
    }

    async fn join_consumer(&mut self, topic: &str) {
        self.id = "member-1".to_owned();
        let request = consumer_group_heartbeat::Request {
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![topic.into()]),
            topic_partitions: Some(Vec::new()),
            ..self.consumer_heartbeat()
        };
        let joined = self.call(1, &request).await;
        assert_eq!(joined.error_code, ErrorCode::NONE);
        self.epoch = joined.member_epoch;
    }

    fn consumer_heartbeat(&self) -> consumer_group_heartbeat::Request {
        consumer_group_heartbeat::Request {
            group_id: self.group.as_str().into(),
            member_id: self.id.as_str().into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: -1,
            ..Default::default()
        }
    }

    async fn heartbeat(&mut self) {
        let error = match self.protocol {
            Protocol::Classic => {
                let request = heartbeat::Request {
                    group_id: self.group.as_str().into(),
                    generation_id: self.epoch,
                    member_id: self.id.as_str().into(),
                    ..Default::default()
                };
                self.call(3, &request).await.error_code
            }
            Protocol::Consumer => {
                let request = self.consumer_heartbeat();
                self.call(1, &request).await.error_code
            }
        };
        assert_eq!(error, ErrorCode::NONE, "a heartbeat in {}", self.group);
    }

    /// Commits an offset as this member.
    pub(crate) async fn commit(&mut self, topic: &str, partition_index: i32, committed_offset: i64) {
        let committed_metadata = Some("from a Kafka client".into());
        let partition = offset_commit::Partition {
            partition_index,
            committed_offset,
            committed_metadata,
            ..Default::default()
        };
        let topic =
            offset_commit::Topic { name: topic.into(), partitions: vec![partition], ..Default::default() };
        let request = offset_commit::Request {
            group_id: self.group.as_str().into(),
            member_id: self.id.as_str().into(),
            generation_id_or_member_epoch: self.epoch,
            topics: vec![topic],
            ..Default::default()
        };
        let error = self.call(9, &request).await.topics[0].partitions[0].error_code;
        assert_eq!(error, ErrorCode::NONE, "a commit in {}", self.group);
    }

    async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let mut output = Output::default();
        output.request(version, 1, "compat", request);
        self.connection.write_all(&output.take().concat()).await.unwrap();
        let mut frame = vec![0; self.connection.read_u32().await.unwrap() as usize];
        self.connection.read_exact(&mut frame).await.unwrap();
        read_response(version, Bytes::from(frame)).unwrap().1
    }
}

/// A line for each member, if this is a group of Kafka clients.
pub(crate) fn members(group: &GroupDescription) -> Vec<String> {
    let (name, kind, state) = (&group.summary.name, group.summary.kind, group.summary.state);
    let members = group.members.iter().filter(|_| Protocol::of(name).is_some());
    let lines = members.map(|member| {
        let assigned: Vec<_> = member.assigned.iter().map(|one| (&one.topic, &one.partitions)).collect();
        let identity = format!("id={} epoch={} instance={:?}", member.id, member.epoch, member.instance);
        format!(
            "member {name} {kind:?} {state:?} {identity} topics={:?} assigned={assigned:?}",
            member.topics
        )
    });
    lines.collect()
}

/// Each member sends a heartbeat and commits, with the id and the epoch that it had before the upgrade.
pub(crate) async fn continue_all(brokers: &Brokers) {
    let admin = brokers.client().await.admin();
    for group in admin.list_groups().await.unwrap().groups {
        let Some(protocol) = Protocol::of(&group.name) else { continue };
        let stored = admin.describe_group(&group.name).await.unwrap().members.remove(0);
        let epoch = match protocol {
            Protocol::Classic => FIRST_GENERATION,
            Protocol::Consumer => stored.epoch,
        };
        let mut member = Member::connect(brokers, protocol, group.name, stored.id, epoch).await;
        member.heartbeat().await;
        for assigned in &stored.assigned {
            for partition in &assigned.partitions {
                member.commit(&assigned.topic, *partition, 10).await;
            }
        }
    }
}
