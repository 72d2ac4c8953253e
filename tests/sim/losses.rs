//! What must hold if a memory topic loses power, or faults destroy all copies: records may go, but their offsets are not reused.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::PartitionId;
use caudal_broker::state::{Request, TopicAlteration};
use caudal_harness::history::{Event, Violation, check};
use caudal_harness::lying_fs::Crash;

use crate::replies::Waiting;
use crate::world::{World, partition_id};

impl World {
    pub(crate) fn may_lose_records(&self) -> bool {
        self.memory && self.power_cuts
    }

    /// Guarantee 2: a power loss can take a record of a memory topic, but not after a majority has synced it.
    /// Guarantee 8: a record is lost if no intact copy remains.
    pub(crate) fn may_lose(&self, id: PartitionId, offset: i64) -> bool {
        (self.may_lose_records() && !self.agreement.was_committed(id, offset))
            || self.is_destroyed(id, offset)
    }

    pub(crate) fn ask_to_alter(&mut self, key: &str, value: &str) {
        let set = [(key.to_owned(), value.to_owned())].into();
        let topics = vec![TopicAlteration { name: "t".into(), set, unset: Vec::new() }];
        self.ask_control(Waiting::Other, Request::AlterTopics { topics, validate_only: false });
    }

    /// The topic's owner changes it, and the brokers learn of that at different times.
    pub(crate) fn switch_durability(&mut self) {
        let keys = [("durability", "synced", "memory"), ("memory.sync", "immediate", "paced")];
        let (key, seldom, often) = keys[self.rng.below(2) as usize];
        let value = if self.rng.once_in(3) { seldom } else { often };
        self.ask_to_alter(key, value);
    }

    fn shows_unsynced_records(&self) -> bool {
        let views = self.hosts.iter().flat_map(|host| &host.broker).flat_map(|broker| broker.views.values());
        views.flat_map(|view| &view.published).any(|view| view.ready && view.high_watermark > view.committed)
    }

    /// Most machines lose power, if a leader shows records that are not committed.
    pub(crate) fn cut_power_before_sync(&mut self) {
        if !self.shows_unsynced_records() {
            return;
        }
        for at in 0..self.hosts.len() {
            if !self.faults.once_in(6) {
                self.crash_as(at, Crash::PowerDies);
            }
        }
    }

    /// Guarantee 4: a recovery may undo a trim, but it cannot bring back what the other replicas have deleted.
    pub(crate) fn is_trimmed_and_recovered(&self, id: PartitionId, offset: i64) -> bool {
        let is_trimmed = self.agreement.committed_trims(id).any(|(_, start)| offset < start);
        is_trimmed && self.operator.has_recovered(id)
    }

    /// What is wrong with the history. A producer may write a lost record again, so order and duplicates are judged among the
    /// offsets that have a record at the end.
    pub(crate) fn check_with_losses(&mut self) -> Vec<Violation> {
        let mut violations = check(&self.history);
        let is_excused = |violation: &mut Violation| match *violation {
            Violation::Lost { partition, offset, .. } => {
                let id = partition_id(partition);
                self.may_lose(id, offset) || self.is_trimmed_and_recovered(id, offset)
            }
            _ => false,
        };
        let lost = violations.extract_if(.., is_excused).count();
        let event = if self.memory { "lost unsynced records" } else { "lost acknowledged records" };
        self.coverage.counts.add(event, lost as u64);
        violations.retain(|it| !matches!(it, Violation::Duplicated { .. } | Violation::Reordered { .. }));
        violations.extend(check(&without_lost(&self.history)));
        violations
    }
}

fn without_lost(history: &[Event]) -> Vec<Event> {
    let (mut partitions, mut left) = (BTreeMap::new(), BTreeSet::new());
    for event in history {
        match *event {
            Event::Sent { partition, record, .. } => drop(partitions.insert(record, partition)),
            Event::Read { partition, offset, .. } => drop(left.insert((partition, offset))),
            Event::FinalReads => left.clear(),
            _ => {}
        }
    }
    let stays = |event: &&Event| match **event {
        Event::Read { partition, offset, .. } => left.contains(&(partition, offset)),
        Event::Acked { record, offset } => left.contains(&(partitions[&record], offset)),
        _ => true,
    };
    history.iter().filter(stays).cloned().collect()
}
