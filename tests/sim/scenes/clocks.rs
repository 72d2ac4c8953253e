//! Clocks that are wrong: what the brokers delete, refuse and lead then.

use std::sync::Arc;

use caudal_broker::ids::{Offset, PartitionId, TopicId};
use caudal_broker::limits::{CLOCK_FOLLOWED_MS, RETENTION_TICKS};
use caudal_broker::node::{Call, Input, Release, Reply};
use caudal_broker::refusal::Refusal;
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{GroupReply, GroupRequest, NewOffset};
use caudal_proto::name::GroupName;

use super::three;
use crate::replies::Waiting;
use crate::world::{PARTITIONS, World, partition_id};

const HOUR_MS: i64 = 60 * 60 * 1000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The partition that holds the group of the scenes.
const HOME: PartitionId = PartitionId { topic: TopicId::GROUPS, partition: 0 };

fn group() -> GroupName {
    GroupName::new("idle").expect("a name")
}

impl World {
    /// Where the log of a partition begins for readers, as each broker has it.
    fn log_starts(&self, partition: PartitionId) -> Vec<i64> {
        let start = |at: usize| {
            let view = self.hosts[at].broker.as_ref()?.views.get(&partition)?;
            Some(view.published.as_ref()?.log_start.0)
        };
        (0..self.hosts.len()).filter_map(start).collect()
    }

    /// Whether a broker leads a partition of the topic.
    fn leads_records(&self, at: usize) -> bool {
        (0..PARTITIONS as u32).any(|number| self.leader(partition_id(number)) == Some(at))
    }

    /// What the coordinator answers to a question about the group of the scenes.
    fn ask_home(&mut self, request: GroupRequest) -> Reply {
        self.answers.clear();
        let at = self.leader(HOME).expect("a coordinator");
        let ticket = self.ticket(at, Waiting::Scene);
        self.input(
            at,
            HOME,
            ShardInput::Machine(Input::Call(ticket, Call::Group { partition: HOME, request })),
        );
        self.pulses(3);
        self.answers.pop().expect("an answer")
    }

    /// The leader's answer to a batch.
    fn acknowledged(&mut self, partition: PartitionId) -> Option<Reply> {
        self.is_acknowledged(partition).then(|| self.answers.pop()).flatten()
    }

    /// A group that nobody is a member of has an offset.
    fn commit_at_rest(&mut self) {
        let offset = NewOffset {
            partition: partition_id(0),
            offset: Offset(1),
            leader_epoch: -1,
            metadata: "".into(),
        };
        let request = GroupRequest::Seek { group: group(), offsets: vec![offset], validate_only: false };
        let answer = self.ask_home(request);
        assert!(matches!(answer, Reply::Group(Ok(GroupReply::Committed(_)))), "{answer:?}");
    }

    fn has_offsets(&mut self) -> bool {
        let request = GroupRequest::Offsets { group: group(), partitions: Vec::new() };
        matches!(self.ask_home(request), Reply::Group(Ok(GroupReply::Offsets(all))) if !all.is_empty())
    }
}

#[test]
fn a_clock_that_is_days_ahead_for_seconds_deletes_and_forgets_nothing() {
    let mut world = three(false);
    for number in 0..PARTITIONS as u32 {
        assert!((0..5).all(|_| world.is_acknowledged(partition_id(number))));
    }
    world.commit_at_rest();
    for at in 0..3 {
        world.hosts[at].ahead_ms = 8 * DAY_MS;
        world.pulses(120);
        assert!(!world.leads_records(at), "others can");
        world.hosts[at].ahead_ms = 0;
        world.pulses(120);
    }
    for number in 0..PARTITIONS as u32 {
        assert_eq!(world.log_starts(partition_id(number)), [0, 0, 0]);
    }
    assert!(world.has_offsets());
}

#[test]
fn a_broker_that_starts_hours_slow_leads_nothing_and_nobody_is_refused() {
    let mut world = three(false);
    let late = world.leader(partition_id(0)).expect("a leader");
    world.crash(late);
    world.hosts[late].ahead_ms = -2 * HOUR_MS;
    world.start(late);
    world.pulses(60);
    let mut acked = 0;
    for _ in 0..200 {
        acked += usize::from(world.is_acknowledged(partition_id(0)));
        let refused =
            |answer: &Reply| matches!(answer, Reply::Produced(Err(Refusal::InvalidTimestamp { .. })));
        assert!(!world.answers.iter().any(refused), "{:?}", world.answers);
        assert!(!world.leads_records(late));
    }
    assert!(acked > 190, "{acked} of 200 batches: no more than a change of leaders costs");
}

#[test]
fn alone_a_clock_that_jumps_for_seconds_leaves_no_trace() {
    let mut world = World::new(7, 1);
    world.found();
    world.network.faulty = false;
    world.pulses(CLOCK_FOLLOWED_MS as usize / 100);
    world.commit_at_rest();
    assert!((0..5).all(|_| world.is_acknowledged(partition_id(0))));
    for ahead_ms in [8 * DAY_MS, -2 * HOUR_MS] {
        world.hosts[0].ahead_ms = ahead_ms;
        for _ in 0..40 {
            assert!(world.is_acknowledged(partition_id(0)), "its producers have the right time, or the same");
        }
        world.hosts[0].ahead_ms = 0;
        world.pulses(120);
        let Some(Reply::Produced(Ok(receipt))) = world.acknowledged(partition_id(0)) else { panic!() };
        assert!(receipt.append_time <= world.now.wall_ms, "nothing came from the future");
    }
    assert_eq!(world.log_starts(partition_id(0)), [0]);
    assert!(world.has_offsets());
}

#[test]
fn alone_a_clock_that_jumps_and_stays_is_followed_and_deletes_nothing() {
    let mut world = World::new(7, 1);
    world.found();
    world.network.faulty = false;
    world.pulses(CLOCK_FOLLOWED_MS as usize / 100);
    world.commit_at_rest();
    assert!((0..5).all(|_| world.is_acknowledged(partition_id(0))));
    world.hosts[0].ahead_ms = 400 * DAY_MS;
    world.pulses(CLOCK_FOLLOWED_MS as usize / 100 + 2 * RETENTION_TICKS as usize);
    let Some(Reply::Produced(Ok(receipt))) = world.acknowledged(partition_id(0)) else { panic!() };
    assert!(receipt.append_time > world.now.wall_ms + 399 * DAY_MS, "it was followed");
    assert_eq!(world.log_starts(partition_id(0)), [0]);
    assert!(world.has_offsets());
}

#[test]
fn records_from_the_future_go_when_they_have_been_there_for_long_enough() {
    let mut world = three(false);
    let partition = partition_id(0);
    // As a broker took them that went by its own clock.
    for host in &mut world.hosts {
        host.ahead_ms = 30 * DAY_MS;
    }
    world.pulses(CLOCK_FOLLOWED_MS as usize / 100 + 10);
    assert!(world.is_acknowledged(partition));
    for host in &mut world.hosts {
        host.ahead_ms = 0;
    }
    world.pulses(CLOCK_FOLLOWED_MS as usize / 100 + 10);
    assert!(world.is_acknowledged(partition));
    world.pulses(RETENTION_TICKS as usize);
    assert_eq!(world.log_starts(partition), [0, 0, 0]);
    // A week, of which the brokers see the beginning and the end.
    world.now.wall_ms += 7 * DAY_MS;
    world.now.mono_ms += 7 * DAY_MS as u64;
    world.pulses(220);
    assert_eq!(world.log_starts(partition), [0, 0, 0], "a queue may need the records");

    // A release deletes only what has expired, however far it reaches.
    assert!(world.is_acknowledged(partition));
    let release =
        Arc::new(Release { log_starts: [(partition, Offset(i64::MAX))].into(), ..Release::default() });
    for at in 0..3 {
        world.tell(at, &|| ShardInput::Machine(Input::Release(Arc::clone(&release))));
    }
    world.pulses(20);
    assert!(world.log_starts(partition).iter().all(|start| (1..=2).contains(start)));
}
