//! A member of a group whose coordinator has to ask the log about it, while the log stands still.

use caudal_broker::ids::{Offset, TopicId};
use caudal_broker::node::{Call, Input};
use caudal_broker::refusal::{GroupRefusal, Refusal};
use caudal_broker::state::{Beat, Commit, GroupReply, GroupRequest, NewOffset, Subscription};
use caudal_proto::name::GroupName;

use super::*;

const SESSION_TICKS: usize = 30;

/// The partition that holds the group.
pub(super) const HOME: PartitionId = PartitionId { topic: TopicId::GROUPS, partition: 0 };

impl World {
    /// The one member speaks to its coordinator; the answer will be among `answers`.
    pub(super) fn speak(&mut self, coordinator: usize, epoch: i32) {
        let subscription = Subscription { topics: ["t".into()].into_iter().collect(), ..Default::default() };
        let beat = Beat {
            group: GroupName::new("g").expect("a name"),
            member: "m".into(),
            epoch,
            instance: None,
            rack: None,
            client: "sim".into(),
            host: "sim".into(),
            subscription: (epoch == 0).then_some(subscription),
            assignor: None,
            owned: None,
            session_timeout_ms: Some(SESSION_TICKS as u32 * 100),
            rebalance_timeout_ms: None,
            polled_ms_ago: None,
        };
        self.ask_group(coordinator, GroupRequest::Beat(beat));
    }

    fn ask_group(&mut self, coordinator: usize, request: GroupRequest) {
        let ticket = self.ticket(coordinator, Waiting::Scene);
        let input = Input::Call(ticket, Call::Group { partition: HOME, request });
        self.input(coordinator, HOME, ShardInput::Machine(input));
    }

    /// Takes all the room that the coordinator's log has, on a disk that gives no more. The one member speaks meanwhile.
    pub(super) fn fill(&mut self, coordinator: usize, epoch: i32) {
        let fs = &self.hosts[coordinator].fs;
        fs.set_quota(Some(fs.used()));
        let commit = |metadata: usize| {
            let metadata = "m".repeat(metadata).into();
            let new = NewOffset { partition: partition_id(0), offset: Offset(0), leader_epoch: -1, metadata };
            let group = GroupName::new("h").expect("a name");
            GroupRequest::Commit(Commit { group, member: None, offsets: vec![new] })
        };
        let question =
            GroupRequest::Offsets { group: GroupName::new("h").expect("a name"), partitions: Vec::new() };
        for request in [commit(4000), commit(400), question] {
            let full = |answer: &Reply| matches!(answer, Reply::Group(Err(Refusal::DiskFull { .. })));
            while !std::mem::take(&mut self.answers).iter().any(full) {
                self.speak(coordinator, epoch);
                self.ask_group(coordinator, request.clone());
                self.pulse();
            }
        }
    }

    /// The epochs that the member was told, or that it is none.
    fn epochs_told(&mut self) -> Vec<Option<i32>> {
        let epoch = |answer| match answer {
            Reply::Group(Ok(GroupReply::Member(view))) => Some(view.epoch),
            Reply::Group(Err(Refusal::Group(GroupRefusal::UnknownMember { .. }))) => None,
            other => panic!("{other:?}"),
        };
        std::mem::take(&mut self.answers).into_iter().map(epoch).collect()
    }

    /// A member joins, and speaks shortly before its session ends. By then nothing is committed any more, and the
    /// coordinator stood still, so that it must ask the log. That moves again so many ticks later.
    fn speak_while_the_log_stands_still(&mut self, ticks: usize) -> (usize, i32) {
        let coordinator = self.leader(HOME).expect("a leader");
        self.speak(coordinator, 0);
        self.pulses(3);
        let epoch = self.epochs_told()[0].expect("it has joined");
        let others = [(coordinator + 1) % 3, (coordinator + 2) % 3];
        others.iter().for_each(|other| self.hosts[*other].slow_until = u64::MAX);
        self.pulses(SESSION_TICKS - 5);
        self.now.mono_ms += 5_000;
        self.speak(coordinator, epoch);
        self.pulses(ticks);
        assert_eq!(self.epochs_told(), [], "the log has not answered");
        others.iter().for_each(|other| self.hosts[*other].slow_until = 0);
        self.pulses(5);
        (coordinator, epoch)
    }
}

#[test]
fn a_member_is_not_silent_while_its_coordinator_asks_the_log() {
    let mut world = three(false);
    let (coordinator, epoch) = world.speak_while_the_log_stands_still(SESSION_TICKS / 2);
    assert_eq!(world.epochs_told(), [Some(epoch)]);
    world.speak(coordinator, epoch);
    world.pulses(3);
    assert_eq!(world.epochs_told(), [Some(epoch)], "it was told that it lives");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn nobody_is_told_that_a_member_lives_whose_end_is_on_its_way() {
    let mut world = three(false);
    world.speak_while_the_log_stands_still(SESSION_TICKS + 5);
    assert_eq!(world.epochs_told(), [None], "it asked before its session ended, and is answered afterwards");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_member_lives_on_whose_end_found_no_room() {
    let mut world = World::new(7, 1);
    world.found();
    world.pulses(30);
    world.speak(0, 0);
    world.pulses(3);
    let epoch = world.epochs_told()[0].expect("it has joined");
    world.fill(0, epoch);
    // It is silent for too long, and a full disk does not let its end into the log.
    world.pulses(SESSION_TICKS + 3);
    world.hosts[0].fs.set_quota(None);
    world.hosts[0].slow_until = u64::MAX;
    world.speak(0, epoch);
    world.pulses(SESSION_TICKS / 2);
    world.hosts[0].slow_until = 0;
    world.pulses(5);
    world.speak(0, epoch);
    world.pulses(3);
    assert_eq!(world.epochs_told(), [Some(epoch); 2], "it was told that it lives");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
