//! The last surveys of the consumer groups that this broker coordinates: their lag for the metrics, and their progress for the
//! next comparison.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_proto::v1::{QueueCounts, QueueForwarding, QueueTotals};
use parking_lot::Mutex;

/// Surveys that are kept: the last one may be too recent to compare with.
const LOOKS_KEPT: usize = 2;

/// The last surveys of all groups, the newest at the back.
#[derive(Debug, Default)]
pub struct GroupsMeter(Mutex<VecDeque<Arc<GroupsLook>>>);

/// All groups at one moment.
#[derive(Debug, Default)]
pub struct GroupsLook {
    /// When, in ms of the monotonic clock.
    pub at_ms: u64,
    /// How many groups this broker coordinates. `groups` has fewer if there are very many.
    pub coordinated: usize,
    /// By name.
    pub groups: BTreeMap<Arc<str>, GroupLook>,
    /// The queues, which have the same coordinators as groups.
    pub queues: QueueSurvey,
}

/// The queues that this broker coordinates.
#[derive(Debug, Default)]
pub struct QueueSurvey {
    /// Their number. `samples` has fewer if there are very many.
    pub coordinated: usize,
    /// Those with unfinished records or dead letters come first.
    pub samples: Vec<QueueSample>,
}

/// One queue.
#[derive(Debug)]
pub struct QueueSample {
    /// Its name.
    pub name: String,
    /// Its unfinished records; `None` if the leader of a partition did not respond.
    pub lag: Option<i64>,
    /// Its dead letters that have not been redriven; `None` without a dead letter topic, or if that is unknown.
    pub dead_letters: Option<u64>,
    /// When the oldest of them reaches its topic's retention, in ms since the epoch.
    pub dead_letters_expire_ms: Option<i64>,
    /// Its dead letters that were deleted while they waited.
    pub dead_letters_expired: Option<u64>,
    /// The records that it has made available before their delivery time, as far as this broker has seen.
    pub early_records: u64,
    /// The unfinished records that it has read, by state.
    pub counts: QueueCounts,
    /// Counts since it was created.
    pub totals: QueueTotals,
    /// The state of delayed delivery, if it forwards its records.
    pub forwarding: Option<QueueForwarding>,
}

/// One group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupLook {
    /// The partition that holds it.
    pub home: PartitionId,
    /// Its members.
    pub members: usize,
    /// The partitions that it reads, if their leaders have responded.
    pub partitions: BTreeMap<PartitionId, PartitionLook>,
    /// The topics in which the lag of a partition is unknown.
    pub partial_topics: BTreeSet<Arc<str>>,
}

/// One partition that a group reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionLook {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The committed offset.
    pub committed: Option<i64>,
    /// Since when that has been the committed offset, in ms of the monotonic clock, as far as surveys tell.
    pub since_ms: u64,
    /// The high watermark of the partition.
    pub high_watermark: i64,
    /// Records that are not committed.
    pub lag_records: i64,
    /// The age of the oldest of them, in ms.
    pub lag_ms: i64,
}

impl GroupsMeter {
    /// The newest survey.
    pub fn newest(&self) -> Option<Arc<GroupsLook>> {
        self.0.lock().back().cloned()
    }

    /// The newest survey up to `at_ms` of the monotonic clock.
    pub fn before(&self, at_ms: u64) -> Option<Arc<GroupsLook>> {
        let looks = self.0.lock();
        looks.iter().rev().find(|look| look.at_ms <= at_ms).cloned()
    }

    /// Adds a survey. Offsets that have not changed since the one before keep their time.
    pub fn keep(&self, mut look: GroupsLook) {
        let mut looks = self.0.lock();
        if let Some(before) = looks.back() {
            for (name, group) in &mut look.groups {
                let Some(known) = before.groups.get(name) else { continue };
                for (id, partition) in &mut group.partitions {
                    let same = known.partitions.get(id).filter(|old| old.committed == partition.committed);
                    partition.since_ms = same.map_or(partition.since_ms, |old| old.since_ms);
                }
            }
        }
        looks.push_back(Arc::new(look));
        while looks.len() > LOOKS_KEPT {
            looks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::TopicId;

    use super::*;

    fn look(at_ms: u64, committed: Option<i64>) -> GroupsLook {
        let partition = PartitionLook {
            topic: "t".into(),
            committed,
            since_ms: at_ms,
            high_watermark: 9,
            lag_records: 0,
            lag_ms: 0,
        };
        let home = PartitionId { topic: TopicId::GROUPS, partition: 3 };
        let partitions = BTreeMap::from([(home, partition)]);
        let group = GroupLook { home, members: 1, partitions, partial_topics: BTreeSet::new() };
        let groups = BTreeMap::from([("g".into(), group)]);
        GroupsLook { at_ms, coordinated: 1, groups, ..GroupsLook::default() }
    }

    #[test]
    fn what_has_not_moved_keeps_its_time() {
        let meter = GroupsMeter::default();
        let since = |meter: &GroupsMeter| {
            let newest = meter.newest().unwrap();
            newest.groups["g"].partitions.values().next().unwrap().since_ms
        };
        for (at_ms, committed, expected) in
            [(10, None, 10), (20, Some(4), 20), (30, Some(4), 20), (40, Some(4), 20)]
        {
            meter.keep(look(at_ms, committed));
            assert_eq!(since(&meter), expected, "at {at_ms}");
        }
        meter.keep(look(50, Some(5)));
        assert_eq!(since(&meter), 50);
    }

    #[test]
    fn one_compares_with_a_look_that_is_old_enough() {
        let meter = GroupsMeter::default();
        assert!(meter.before(100).is_none());
        for at_ms in [10, 20, 30] {
            meter.keep(look(at_ms, None));
        }
        let at = |before| meter.before(before).map(|look| look.at_ms);
        assert_eq!((at(35), at(30), at(29), at(19)), (Some(30), Some(30), Some(20), None));
    }
}
