//! The cluster's consumer groups: one coordinator, members that share partitions, and offsets. Sessions end only when a test
//! says so.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;

use caudal_proto::v1 as wire;
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_types::{ErrorDetails, StatusExt as _};
use wire::consumer_session_request::Message;
use wire::consumer_session_response::Message as Word;
use wire::group_service_server::{GroupService, GroupServiceServer};

use super::{Broker, Cluster, State, refusal};

pub(crate) fn service(broker: Broker) -> GroupServiceServer<Broker> {
    GroupServiceServer::new(broker)
}

type Place = (String, i32);
pub(crate) type Words = mpsc::UnboundedSender<Result<wire::ConsumerSessionResponse, Status>>;

/// A group of the cluster.
#[derive(Default)]
pub(crate) struct Group {
    epoch: i32,
    /// Partitions that are assigned to no member.
    away: BTreeSet<Place>,
    stale: bool,
    pub(crate) members: BTreeMap<String, Member>,
    pub(crate) offsets: BTreeMap<Place, i64>,
    /// Messages from members in the order of arrival, without heartbeats.
    pub(crate) heard: Vec<String>,
    pub(crate) pings: Vec<u64>,
    /// Errors for the next commits. Each refuses a whole commit.
    pub(crate) refuse_commits: Vec<wire::PartitionError>,
    /// While this is set, the streams of members that have left stay open.
    pub(crate) farewells: Option<Vec<Words>>,
}

/// A member of a group.
pub(crate) struct Member {
    epoch: i32,
    instance: String,
    topics: Vec<String>,
    pub(crate) has: BTreeSet<Place>,
    /// Partitions that it must release, and the epoch since which that is so.
    pub(crate) releasing: BTreeMap<Place, i32>,
    words: Option<Words>,
    /// If it has too many partitions, it keeps this one.
    preferred: i32,
}

fn word(message: Word) -> Result<wire::ConsumerSessionResponse, Status> {
    Ok(wire::ConsumerSessionResponse { message: Some(message) })
}

impl Group {
    /// Assigns free partitions, and revokes partitions from members that have too many.
    fn share(&mut self, topics: &BTreeMap<String, super::FakeTopic>) {
        let count =
            |name: &String| topics.get(name).map_or(0, |t| i32::try_from(t.partitions.len()).unwrap());
        let away = self.away.clone();
        let wanted = |member: &Member, place: &Place| {
            member.topics.contains(&place.0) && place.1 < count(&place.0) && !away.contains(place)
        };
        let all: BTreeSet<Place> = self
            .members
            .values()
            .flat_map(|member| &member.topics)
            .flat_map(|topic| (0..count(topic)).map(|partition| (topic.clone(), partition)))
            .collect();
        let fair = all.len().div_ceil(self.members.len().max(1));
        let mut changed = BTreeSet::new();
        let epoch = self.epoch + 1;
        for (id, member) in &mut self.members {
            let mut kept: Vec<&Place> = member.has.iter().filter(|place| wanted(member, place)).collect();
            kept.sort_by_key(|place| place.1 != member.preferred);
            let kept: BTreeSet<Place> = kept.into_iter().take(fair).cloned().collect();
            for place in member.has.difference(&kept) {
                member.releasing.insert(place.clone(), epoch);
                changed.insert(id.clone());
            }
            member.has = kept;
        }
        for place in all {
            let is_held = |m: &Member| m.has.contains(&place) || m.releasing.contains_key(&place);
            if self.members.values().any(is_held) {
                continue;
            }
            let takers = self.members.iter_mut().filter(|(_, member)| wanted(member, &place));
            if let Some((id, member)) = takers.min_by_key(|(_, member)| member.has.len()) {
                member.has.insert(place);
                changed.insert(id.clone());
            }
        }
        if std::mem::take(&mut self.stale) {
            changed.extend(self.members.keys().cloned());
        }
        if !changed.is_empty() {
            self.epoch = epoch;
        }
        for id in changed {
            self.members.get_mut(&id).unwrap().epoch = epoch;
            self.tell(&id, topics);
        }
    }

    /// Sends a member its assignment.
    fn tell(&self, id: &str, known: &BTreeMap<String, super::FakeTopic>) {
        let member = &self.members[id];
        let mut topics: BTreeMap<&String, Vec<wire::AssignedPartition>> = BTreeMap::new();
        for place in &member.has {
            topics.entry(&place.0).or_default().push(wire::AssignedPartition {
                partition: place.1,
                committed_offset: self.offsets.get(place).copied(),
                metadata: String::new(),
            });
        }
        let topics = topics.into_iter().map(|(topic, partitions)| wire::AssignedTopic {
            topic_id: known[topic].id.as_bytes().to_vec().into(),
            topic: topic.clone(),
            partitions,
        });
        let assignment = wire::SessionAssignment {
            member_id: id.to_owned(),
            member_epoch: member.epoch,
            heartbeat_interval_ms: 300,
            topics: topics.collect(),
        };
        member.say(Word::Assignment(assignment));
    }

    fn commit(
        &mut self,
        id: &str,
        commit: &wire::SessionCommit,
        topics: &BTreeMap<String, super::FakeTopic>,
    ) -> Vec<wire::OffsetError> {
        let refused = self.refuse_commits.pop();
        let mut errors = Vec::new();
        for offset in &commit.offsets {
            let by_id = topics.iter().find(|(_, topic)| topic.id.as_bytes() == offset.topic_id.as_ref());
            let topic = by_id.map_or(&offset.topic, |(name, _)| name).clone();
            let place = (topic, offset.partition);
            let member = &self.members[id];
            let is_held = member.has.contains(&place) || member.releasing.contains_key(&place);
            let not_its = (!is_held).then(|| refusal(wire::Reason::NotAssigned, false));
            match refused.clone().or(not_its) {
                None => {
                    self.heard.push(format!("commit {}:{}@{}", place.0, place.1, offset.offset));
                    self.offsets.insert(place, offset.offset);
                }
                Some(error) => errors.push(wire::OffsetError {
                    topic_id: offset.topic_id.clone(),
                    topic: place.0,
                    partition: place.1,
                    error: Some(error),
                }),
            }
        }
        errors
    }

    /// The assignments have another meaning now, so the next change sends them to all members.
    pub(crate) fn tell_all(&mut self) {
        self.stale = true;
    }

    /// Assigns a partition to another member, which never sends a message.
    pub(crate) fn give_away(&mut self, topic: &str, partition: i32) {
        self.away.insert((topic.to_owned(), partition));
    }

    /// Removes a member.
    fn fence(&mut self, id: &str, reason: wire::Reason) {
        let Some(member) = self.members.remove(id) else { return };
        member.say(Word::Fenced(wire::SessionFenced { error: Some(refusal(reason, false)) }));
    }
}

impl Member {
    /// If the member has too many partitions, it keeps this one.
    pub(crate) fn prefers(&mut self, partition: i32) {
        self.preferred = partition;
    }

    fn say(&self, message: Word) {
        if let Some(words) = &self.words {
            // A member without a stream is told when it returns.
            let _ = words.send(word(message));
        }
    }
}

impl Cluster {
    /// Changes a group, and assigns its partitions again.
    pub(crate) fn group<T>(&self, name: &str, change: impl FnOnce(&mut Group) -> T) -> T {
        let mut state = self.lock();
        let State { groups, topics, .. } = &mut *state;
        let group = groups.entry(name.to_owned()).or_default();
        let answer = change(group);
        group.share(topics);
        answer
    }

    /// Ends the sessions of all members of a group, as if they had been silent.
    pub(crate) fn expire(&self, name: &str) {
        self.group(name, |group| {
            for id in group.members.keys().cloned().collect::<Vec<_>>() {
                group.fence(&id, wire::Reason::UnknownMember);
            }
        });
    }

    /// Breaks all streams of a group's members.
    pub(crate) fn cut_sessions(&self, name: &str) {
        self.group(name, |group| {
            for member in group.members.values_mut() {
                member.words = None;
            }
        });
    }

    /// Ends the streams of a group as a broker does when their login has ended.
    pub(crate) fn log_out_sessions(&self, name: &str) {
        self.group(name, |group| {
            for words in group.members.values_mut().filter_map(|member| member.words.take()) {
                drop(words.send(Err(super::access::not_authenticated("the login has ended"))));
            }
        });
    }

    /// Makes another broker the coordinator. The sessions with the old one become silent, or end.
    pub(crate) fn move_coordinator(&self, name: &str, node: i32, silently: bool) {
        self.lock().coordinator = node;
        if !silently {
            self.cut_sessions(name);
        }
    }
}

/// The stream of one member.
struct Session {
    broker: Broker,
    group: String,
    member: String,
    words: Words,
}

impl Session {
    async fn run(self, mut requests: Streaming<wire::ConsumerSessionRequest>) {
        while let Ok(Some(request)) = requests.message().await {
            let Some(message) = request.message else { return };
            if self.broker.cluster.lock().coordinator != self.broker.node {
                // Another broker has replaced it, and it does not know that yet: it sends nothing.
                continue;
            }
            if !self.told(message) {
                return;
            }
        }
    }

    /// Returns whether the stream continues.
    fn told(&self, message: Message) -> bool {
        let mut state = self.broker.cluster.lock();
        let State { groups, topics, .. } = &mut *state;
        let group = groups.get_mut(&self.group).unwrap();
        let Some(member) = group.members.get_mut(&self.member) else { return false };
        if member.words.as_ref().is_none_or(|words| !words.same_channel(&self.words)) {
            // The test has closed the stream, or the member has returned over another one.
            return false;
        }
        match message {
            Message::Join(_) => panic!("a session joins once"),
            Message::Ack(ack) => {
                member.releasing.retain(|_, since| *since > ack.member_epoch);
                group.heard.push(format!("ack {}", ack.member_epoch));
                group.share(topics);
            }
            Message::Commit(commit) => {
                let errors = group.commit(&self.member, &commit, topics);
                let result = wire::SessionCommitResult { sequence: commit.sequence, errors };
                group.members[&self.member].say(Word::CommitResult(result));
            }
            Message::Subscribe(subscribe) => {
                let subscription = subscribe.subscription.unwrap_or_default();
                if subscription.pattern.contains('(') {
                    group.fence(&self.member, wire::Reason::InvalidPattern);
                    return false;
                }
                member.topics = resolve(topics, &subscription);
                group.heard.push(format!("subscribe {:?}", member.topics));
                group.share(topics);
            }
            Message::Ping(ping) => {
                group.pings.push(ping.polled_ms_ago);
                group.members[&self.member].say(Word::Pong(wire::SessionPong {}));
            }
            Message::Leave(leave) => {
                group.heard.push(format!("leave{}", if leave.returns { " returns" } else { "" }));
                if let Some(farewells) = &mut group.farewells {
                    farewells.push(self.words.clone());
                }
                if leave.returns {
                    member.words = None;
                } else {
                    group.members.remove(&self.member);
                    group.share(topics);
                }
                return false;
            }
        }
        true
    }
}

/// The topics of a subscription. The only patterns here are a prefix with `.*`.
fn resolve(known: &BTreeMap<String, super::FakeTopic>, wanted: &wire::Subscription) -> Vec<String> {
    let prefix = wanted.pattern.strip_suffix(".*");
    let matches =
        |name: &&String| wanted.topics.contains(name) || prefix.is_some_and(|p| name.starts_with(p));
    known.keys().filter(matches).cloned().collect()
}

impl Broker {
    /// A member joins or returns. An error ends the stream.
    fn join(&self, join: &wire::SessionJoin, words: &Words) -> Result<(), Status> {
        let mut state = self.cluster.lock();
        if state.coordinator != self.node {
            return Err(self.not_coordinator(&state));
        }
        let State { groups, topics, .. } = &mut *state;
        let group = groups.entry(join.group_id.clone()).or_default();
        group.heard.push(format!("join {}", if join.member_epoch == 0 { "anew" } else { "again" }));
        let subscription = join.subscription.clone().unwrap_or_default();
        if subscription.pattern.contains('(') {
            return Err(super::status(Code::InvalidArgument, wire::Reason::InvalidPattern, "by script"));
        }
        assert!(!join.member_id.is_empty(), "the client draws its id, so that no join is doubled");
        let before = match join.member_epoch {
            0 => {
                let same = |m: &Member| !join.instance_id.is_empty() && m.instance == join.instance_id;
                let same = group.members.iter().find(|(_, m)| same(m)).map(|(id, _)| id.clone());
                let has = same.as_ref().map(|id| group.members[id].has.clone()).unwrap_or_default();
                if let Some(id) = same {
                    group.fence(&id, wire::Reason::FencedInstance);
                }
                Some((group.epoch + 1, has, BTreeMap::new()))
            }
            epoch => group.members.remove(&join.member_id).filter(|m| m.epoch >= epoch).map(|mut member| {
                let owns = |place: &Place| {
                    join.owned.iter().any(|t| t.topic == place.0 && t.partitions.contains(&place.1))
                };
                member.releasing.retain(|place, since| *since > epoch || owns(place));
                (member.epoch, member.has, member.releasing)
            }),
        };
        let Some((epoch, has, releasing)) = before else {
            return Err(super::status(Code::Aborted, wire::Reason::UnknownMember, "no such member"));
        };
        group.epoch = group.epoch.max(epoch);
        let member = Member {
            epoch,
            instance: join.instance_id.clone(),
            topics: resolve(topics, &subscription),
            has,
            releasing,
            words: Some(words.clone()),
            preferred: -1,
        };
        group.members.insert(join.member_id.clone(), member);
        let before = group.epoch;
        group.share(topics);
        if group.members[&join.member_id].epoch == epoch || group.epoch == before {
            group.tell(&join.member_id, topics);
        }
        Ok(())
    }

    fn not_coordinator(&self, state: &State) -> Status {
        let address = usize::try_from(state.coordinator).ok().and_then(|node| state.addresses.get(node));
        let hint = address.map(|address| ("leader_address".to_owned(), address.clone()));
        let reason = wire::Reason::NotCoordinator.as_str_name();
        let details = ErrorDetails::with_error_info(
            reason,
            "caudal",
            hint.into_iter().collect::<std::collections::HashMap<_, _>>(),
        );
        Status::with_error_details(Code::Unavailable, "another broker coordinates", details)
    }
}

#[tonic::async_trait]
impl GroupService for Broker {
    type ConsumerSessionStream =
        Pin<Box<dyn Stream<Item = Result<wire::ConsumerSessionResponse, Status>> + Send>>;

    async fn find_coordinator(
        &self,
        _request: Request<wire::FindCoordinatorRequest>,
    ) -> Result<Response<wire::FindCoordinatorResponse>, Status> {
        let state = self.cluster.lock();
        if state.cut_off == Some(self.node) {
            let address = "127.0.0.1:1".to_owned();
            return Ok(Response::new(wire::FindCoordinatorResponse { node_id: 9, address }));
        }
        let node_id = state.coordinator;
        let address = usize::try_from(node_id).ok().and_then(|node| state.addresses.get(node)).cloned();
        Ok(Response::new(wire::FindCoordinatorResponse { node_id, address: address.unwrap_or_default() }))
    }

    async fn consumer_session(
        &self,
        request: Request<Streaming<wire::ConsumerSessionRequest>>,
    ) -> Result<Response<Self::ConsumerSessionStream>, Status> {
        let mut requests = request.into_inner();
        let first = requests.message().await?.and_then(|first| first.message);
        let Some(Message::Join(join)) = first else { panic!("a session begins with a join: {first:?}") };
        #[expect(clippy::disallowed_methods, reason = "a test's members say little")]
        let (words, heard) = mpsc::unbounded_channel();
        self.join(&join, &words)?;
        let session = Session { broker: self.clone(), group: join.group_id, member: join.member_id, words };
        tokio::spawn(session.run(requests));
        Ok(Response::new(Box::pin(UnboundedReceiverStream::new(heard))))
    }

    async fn list_groups(
        &self,
        _request: Request<wire::ListGroupsRequest>,
    ) -> Result<Response<wire::ListGroupsResponse>, Status> {
        self.admin_list_groups().map(Response::new)
    }

    async fn describe_group(
        &self,
        request: Request<wire::DescribeGroupRequest>,
    ) -> Result<Response<wire::DescribeGroupResponse>, Status> {
        self.admin_describe_group(request.into_inner()).map(Response::new)
    }

    async fn explain_group(
        &self,
        request: Request<wire::ExplainGroupRequest>,
    ) -> Result<Response<wire::ExplainGroupResponse>, Status> {
        self.admin_explain_group(request.into_inner()).map(Response::new)
    }

    async fn seek_group(
        &self,
        request: Request<wire::SeekGroupRequest>,
    ) -> Result<Response<wire::SeekGroupResponse>, Status> {
        self.admin_seek_group(request.into_inner()).map(Response::new)
    }

    async fn delete_groups(
        &self,
        request: Request<wire::DeleteGroupsRequest>,
    ) -> Result<Response<wire::DeleteGroupsResponse>, Status> {
        self.admin_delete_groups(request.into_inner()).map(Response::new)
    }

    async fn delete_offsets(
        &self,
        request: Request<wire::DeleteOffsetsRequest>,
    ) -> Result<Response<wire::DeleteOffsetsResponse>, Status> {
        self.admin_delete_offsets(request.into_inner()).map(Response::new)
    }
}
