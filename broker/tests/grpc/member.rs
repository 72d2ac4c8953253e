//! The client's half of a consumer session.

use caudal_proto::v1;
use caudal_proto::v1::consumer_session_request::Message as Asked;
use caudal_proto::v1::consumer_session_response::Message as Told;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::broker::Broker;

/// A client of the group service, once the broker coordinates groups.
pub(crate) async fn groups(running: &Broker) -> GroupServiceClient<Channel> {
    let mut client = GroupServiceClient::new(running.channel().await);
    loop {
        let answers = client.list_groups(v1::ListGroupsRequest::default()).await;
        if answers.is_ok_and(|answer| answer.into_inner().errors.is_empty()) {
            return client;
        }
        tokio::task::yield_now().await;
    }
}

/// A member by its stream.
pub(crate) struct Member {
    pub(crate) requests: mpsc::Sender<v1::ConsumerSessionRequest>,
    responses: Streaming<v1::ConsumerSessionResponse>,
    pub(crate) id: String,
    pub(crate) epoch: i32,
    /// What it has, in order.
    pub(crate) has: Vec<i32>,
}

/// What is said to join group `g` for topic `t`.
pub(crate) fn join() -> v1::SessionJoin {
    let subscription = v1::Subscription { topics: vec!["t".to_owned()], pattern: String::new() };
    v1::SessionJoin { group_id: "g".to_owned(), subscription: Some(subscription), ..Default::default() }
}

impl Member {
    /// Opens a session and takes its first assignment.
    pub(crate) async fn join(client: &mut GroupServiceClient<Channel>, join: v1::SessionJoin) -> Member {
        Member::try_join(client, join).await.unwrap()
    }

    /// The same, or why not.
    pub(crate) async fn try_join(
        client: &mut GroupServiceClient<Channel>,
        join: v1::SessionJoin,
    ) -> Result<Member, Status> {
        let (requests, receiver) = mpsc::channel(1000);
        requests.send(v1::ConsumerSessionRequest { message: Some(Asked::Join(join)) }).await.unwrap();
        let responses = client.consumer_session(ReceiverStream::new(receiver)).await?.into_inner();
        let mut member = Member { requests, responses, id: String::new(), epoch: 0, has: Vec::new() };
        match member.hear().await? {
            Some(Told::Assignment(_)) => Ok(member),
            other => panic!("not an assignment: {other:?}"),
        }
    }

    /// Says something.
    pub(crate) async fn say(&self, message: Asked) {
        self.requests.send(v1::ConsumerSessionRequest { message: Some(message) }).await.unwrap();
    }

    /// The next answer; nothing where the stream has ended in order.
    pub(crate) async fn hear(&mut self) -> Result<Option<Told>, Status> {
        let Some(response) = self.responses.message().await? else { return Ok(None) };
        if let Some(Told::Assignment(assignment)) = &response.message {
            self.id.clone_from(&assignment.member_id);
            self.epoch = assignment.member_epoch;
            let partitions = assignment.topics.iter().flat_map(|topic| &topic.partitions);
            self.has = partitions.map(|partition| partition.partition).collect();
        }
        Ok(response.message)
    }

    /// Says that it has let go of everything that is not in its assignment.
    pub(crate) async fn acknowledge(&self) {
        self.say(Asked::Ack(v1::SessionAck { member_epoch: self.epoch })).await;
    }

    /// Waits until it has so many partitions, and acts on every assignment on the way.
    pub(crate) async fn until_it_has(&mut self, count: usize) {
        self.acknowledge().await;
        while self.has.len() != count {
            match self.hear().await.unwrap() {
                Some(Told::Assignment(_)) => self.acknowledge().await,
                Some(Told::Pong(_)) => {}
                other => panic!("{other:?} while {count} partitions are waited for"),
            }
        }
    }

    /// Commits an offset of topic `t`: what is not committed.
    pub(crate) async fn commit(&mut self, partition: i32, offset: i64) -> Vec<v1::OffsetError> {
        let offsets = vec![to_commit(partition, offset)];
        self.say(Asked::Commit(v1::SessionCommit { sequence: 7, member_epoch: self.epoch, offsets })).await;
        loop {
            match self.hear().await.unwrap() {
                Some(Told::CommitResult(result)) => {
                    assert_eq!(result.sequence, 7);
                    return result.errors;
                }
                Some(Told::Assignment(_) | Told::Pong(_)) => {}
                other => panic!("{other:?} while a commit is waited for"),
            }
        }
    }
}

/// An offset of topic `t`.
pub(crate) fn to_commit(partition: i32, offset: i64) -> v1::OffsetToCommit {
    v1::OffsetToCommit { topic: "t".to_owned(), partition, offset, ..Default::default() }
}
