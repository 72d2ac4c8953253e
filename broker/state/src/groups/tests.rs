//! Tests of requests to groups: planned, encoded as rounds, and applied.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, TopicId};
use caudal_proto::name::GroupName;
use uuid::Uuid;

use super::*;
use crate::{Command, Growth, NewMember, TopicSpec, TopicValues};

mod bad_input;
mod classic;
mod conversion;
mod joining;
mod offsets;
mod rounds;
mod scans;
mod topics;

/// A coordinator and its catalog, used as a leader does.
struct Coordinator {
    groups: Groups,
    catalog: Catalog,
    now_ms: i64,
}

fn name(name: &str) -> GroupName {
    GroupName::new(name).unwrap()
}

fn topic(number: u128) -> TopicId {
    TopicId(Uuid::from_u128(0x7000 + number))
}

fn part(topic_number: u128, partition: i32) -> PartitionId {
    PartitionId { topic: topic(topic_number), partition }
}

/// A heartbeat without any changes.
fn beat(member: &str, epoch: i32) -> Beat {
    Beat {
        group: name("g"),
        member: member.into(),
        epoch,
        instance: None,
        rack: None,
        client: "c".into(),
        host: "h".into(),
        subscription: None,
        assignor: None,
        owned: None,
        session_timeout_ms: None,
        rebalance_timeout_ms: None,
        polled_ms_ago: None,
    }
}

fn topics(names: &[&str]) -> Option<Subscription> {
    Some(Subscription { topics: names.iter().map(|name| Arc::from(*name)).collect(), ..Default::default() })
}

fn join(member: &str, names: &[&str]) -> Beat {
    Beat { subscription: topics(names), ..beat(member, 0) }
}

fn new_offset(partition: PartitionId, offset: i64) -> NewOffset {
    NewOffset { partition, offset: Offset(offset), leader_epoch: -1, metadata: "".into() }
}

impl Coordinator {
    /// Topic 1 is named `t1`, and so on; `partitions` is the size of each.
    fn with_topics(partitions: &[usize]) -> Coordinator {
        Coordinator::with_racks(&[None], partitions)
    }

    /// One broker in each rack; they take turns in leading the partitions of each topic.
    fn with_racks(racks: &[Option<&str>], partitions: &[usize]) -> Coordinator {
        let mut coordinator =
            Coordinator { groups: Groups::default(), catalog: Catalog::default(), now_ms: 1_000 };
        let said = |(at, rack): (u128, &Option<&str>)| NewMember {
            uuid: Uuid::from_u128(at),
            address: String::new(),
            peer_address: String::new(),
            rack: rack.map(str::to_owned),
            level: 1,
            name: None,
        };
        coordinator.catalog.apply(Command::Found { members: (1..).zip(racks).map(said).collect() });
        for (at, partitions) in partitions.iter().enumerate() {
            coordinator.create(at as u128 + 1, *partitions);
        }
        coordinator
    }

    fn places(&self, partitions: usize) -> Vec<Vec<NodeId>> {
        let nodes = self.catalog.members().map(|member| vec![member.id]);
        nodes.collect::<Vec<_>>().into_iter().cycle().take(partitions).collect()
    }

    fn create(&mut self, number: u128, partitions: usize) {
        let spec = TopicSpec {
            id: topic(number),
            name: format!("t{number}"),
            partitions: self.places(partitions),
            values: TopicValues::default(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        self.catalog.apply(Command::CreateTopics { topics: vec![spec], if_not_exists: false });
    }

    fn grow(&mut self, number: u128, more: usize) {
        let partitions = self.places(more);
        self.catalog.apply(Command::AddPartitions(Growth {
            id: topic(number),
            name: format!("t{number}"),
            partitions,
            from: None,
            pinned: false,
        }));
    }

    fn drop_topic(&mut self, number: u128) {
        self.catalog.apply(Command::DeleteTopics { topics: vec![(format!("t{number}"), topic(number))] });
    }

    fn plan(&self, request: GroupRequest) -> GroupPlan {
        self.groups.plan(request, &GroupsContext { topics: &self.catalog, now_ms: self.now_ms })
    }

    /// Encodes the round, and restores the groups from a snapshot, as on a new replica.
    fn apply(&mut self, commands: Vec<GroupCommand>) -> GroupsApplied {
        let round = GroupRound { time_ms: self.now_ms, commands };
        let bytes = round.encode();
        let mut follower = Groups::restore(&self.groups.snapshot()).unwrap();
        assert_eq!(follower, self.groups, "a snapshot changes something");
        let there = follower.apply(GroupRound::decode(&bytes).unwrap());
        let applied = self.groups.apply(round);
        assert_eq!(there, applied, "leader and follower differ");
        assert_eq!(follower, self.groups);
        assert!(self.groups.snapshot().len() as u64 <= self.groups.bytes + 64, "more bytes than counted");
        applied
    }

    fn ask(&mut self, request: GroupRequest) -> Result<GroupReply, GroupRefusal> {
        match self.plan(request) {
            GroupPlan::Answer(reply) => reply,
            GroupPlan::Propose(command) => self.apply(vec![command]).replies.remove(0),
        }
    }

    /// The refusal of a request that changes nothing.
    fn ask_in_vain(&mut self, request: GroupRequest) -> GroupRefusal {
        let before = self.groups.clone();
        let refusal = self.ask(request).unwrap_err();
        assert!(self.groups == before, "something has changed");
        refusal
    }

    fn leave(&mut self, member: &str, returns: bool) {
        self.ask(GroupRequest::Leave { group: name("g"), member: member.into(), returns }).unwrap();
    }

    /// Ends the member's session.
    fn expire(&mut self, member: &str) {
        let Membership { since, .. } = self.groups.membership(&name("g"), member).unwrap();
        let (group, member) = (name("g"), member.into());
        self.apply(vec![GroupCommand::Expire { group, member, since, releasing_since: None }]);
    }

    /// The member's view after a heartbeat.
    fn beat(&mut self, beat: Beat) -> MemberView {
        match self.ask(GroupRequest::Beat(beat)) {
            Ok(GroupReply::Member(view)) => view,
            other => panic!("{other:?}"),
        }
    }

    fn view(&self, member: &str) -> MemberView {
        self.groups.view(&name("g"), member).unwrap()
    }

    /// The partitions that the member may work on.
    fn has(&self, member: &str) -> Vec<PartitionId> {
        self.view(member).partitions.into_iter().map(|(partition, _)| partition).collect()
    }

    /// The member follows its assignment: it has exactly these partitions.
    fn ack(&mut self, member: &str) -> MemberView {
        let view = self.view(member);
        let owned = view.partitions.into_iter().map(|(partition, _)| partition).collect();
        self.beat(Beat { owned: Some(owned), ..beat(member, view.epoch) })
    }

    /// All members follow their assignments until nothing changes any more.
    fn settle(&mut self) {
        loop {
            let before = self.groups.clone();
            let members: Vec<Membership> = self.groups.members().filter(|member| !member.away).collect();
            members.iter().for_each(|member| drop(self.ack(&member.member)));
            if self.groups == before {
                return;
            }
        }
    }

    /// Checks the groups against the catalog until nothing changes.
    fn look(&mut self) {
        loop {
            let context = GroupsContext { topics: &self.catalog, now_ms: self.now_ms };
            let commands = self.groups.outdated(&context, Some(crate::limits::GROUP_IDLE_MS));
            if commands.is_empty() {
                return;
            }
            self.apply(commands);
        }
    }

    fn commit(
        &mut self,
        member: Option<(&str, i32)>,
        offsets: Vec<NewOffset>,
    ) -> Result<GroupReply, GroupRefusal> {
        let member = member.map(|(member, epoch)| (Arc::from(member), epoch));
        self.ask(GroupRequest::Commit(Commit { group: name("g"), member, offsets }))
    }

    fn committed(&mut self, partition: PartitionId) -> Option<i64> {
        let request = GroupRequest::Offsets { group: name("g"), partitions: vec![partition] };
        match self.ask(request) {
            Ok(GroupReply::Offsets(offsets)) => offsets.first().map(|(_, committed)| committed.offset.0),
            other => panic!("{other:?}"),
        }
    }
}
