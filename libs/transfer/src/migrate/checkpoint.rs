//! Keeps group and queue positions from getting ahead of the records.
//!
//! A consumer writes its output before it commits its input, or in the same transaction. So the partition ends that are read
//! *after* the positions include all output that the positions stand for. Any topic may hold such output.

use std::collections::{BTreeMap, BTreeSet};

use caudal_transfer_kafka::{Group, Partition};

use super::copies::{Copies, Ends, SourceOffsets};
use super::plan::{Status, TopicPlan};
use super::queues::SourceQueues;
use super::{Error, Migration, Problem, ProblemKind};

/// The source's positions, and the ends that must be copied before them.
pub(super) struct Checkpoint {
    pub(super) read_ms: i64,
    pub(super) groups: Vec<Group>,
    pub(super) queues: Option<SourceQueues>,
    /// Positions name their topics, so they count only for those that had the same id before and after they were read.
    topics: BTreeSet<String>,
    offsets: SourceOffsets,
}

impl Checkpoint {
    pub(super) async fn read(migration: &Migration, plans: &[TopicPlan]) -> Result<Checkpoint, Error> {
        let read_ms = migration.now_ms();
        let groups = migration.with_offsets(migration.source.groups_with_last_commits().await?);
        let queues = SourceQueues::read(migration).await?;
        let plans: BTreeMap<&str, &TopicPlan> = plans.iter().map(|plan| (plan.name.as_str(), plan)).collect();
        let (mut topics, mut partitions) = (BTreeSet::new(), Vec::new());
        // Listed again, because output may be in a topic or a partition that is newer than the plans.
        for topic in migration.source_topics().await? {
            match plans.get(topic.name.as_str()) {
                Some(plan) if plan.status == Status::Writable => continue,
                Some(plan) if plan.id == topic.id => drop(topics.insert(topic.name.clone())),
                _ => {}
            }
            let partition = |index| Partition { topic: topic.name.clone(), topic_id: topic.id, index };
            partitions.extend((0..topic.partitions).map(partition));
        }
        Ok(Checkpoint { read_ms, groups, queues, topics, offsets: migration.offsets_of(partitions).await? })
    }

    /// Whether there is anything to copy.
    pub(super) fn has_positions(&self) -> bool {
        let is_relevant = |group: &Group| match &group.offsets {
            Ok(offsets) => offsets.iter().any(|offset| self.topics.contains(&offset.topic)),
            Err(_) => true,
        };
        self.queues.is_some() || self.groups.iter().any(is_relevant)
    }

    /// The ends of the copies, if they contain everything that the positions stand for.
    pub(super) fn reached_by(&self, copies: &Copies) -> Option<Ends> {
        self.unreached(copies).next().is_none().then(|| copies.ends(|topic| self.topics.contains(topic)))
    }

    /// The log starts of the running copies. A position there stands for no output.
    pub(super) fn starts(&self, copies: &Copies) -> Ends {
        let mut starts = BTreeMap::<String, Vec<_>>::new();
        for (partition, source) in &self.offsets {
            if self.topics.contains(&partition.topic) && copies.0.contains_key(&partition.topic) {
                let start =
                    copies.position(partition).and_then(|it| it.end).map(|end| end.min(source.log_start));
                starts.entry(partition.topic.clone()).or_default().push(start);
            }
        }
        Ends(starts)
    }

    fn unreached(&self, copies: &Copies) -> impl Iterator<Item = &Partition> {
        let lacking = self.offsets.iter().filter(|(partition, source)| {
            copies.position(partition).is_none_or(|position| position.copied < source.high_watermark)
        });
        lacking.map(|(partition, _)| partition)
    }

    /// Whether a transaction that is open at `now` precedes one of the ends.
    pub(super) fn follows_open_transaction(&self, now: &SourceOffsets) -> bool {
        self.offsets.iter().any(|(partition, then)| {
            now.get(partition).is_some_and(|now| now.last_stable < then.high_watermark)
        })
    }

    /// Stops waiting for records that the source no longer has, and for topics that have been finished.
    pub(super) fn limit_to(&mut self, later: &Checkpoint) {
        if let (Some(queues), Some(later)) = (&mut self.queues, &later.queues) {
            queues.yield_to(later);
        }
        self.offsets.retain(|partition, offsets| {
            let Some(later) = later.offsets.get(partition) else {
                self.topics.remove(&partition.topic);
                return false;
            };
            offsets.high_watermark = offsets.high_watermark.min(later.high_watermark);
            true
        });
    }

    /// What holds the positions back. A cause that needs an operator has priority over lag.
    pub(super) async fn obstacle(&self, migration: &Migration, copies: &Copies) -> Option<Problem> {
        let held =
            |kind, cause| Problem::new(kind, format!("group and queue positions are held back {cause}"));
        let unreached: Vec<&Partition> = self.unreached(copies).collect();
        for partition in &unreached {
            if let Some(position) = copies.position(partition).filter(|it| it.readable_lag == 0 && it.lag > 0)
            {
                let id = migration.source.oldest_transaction(partition).await;
                let name = id.map_or_else(|| "a transaction".to_owned(), |id| format!("transaction {id:?}"));
                let cause = format!(
                    "by {name}, which is open at offset {} of {partition} on the source",
                    position.copied
                );
                return Some(held(ProblemKind::Transaction, cause));
            }
        }
        let cause = match unreached.iter().find(|partition| copies.is_stopped(&partition.topic)) {
            Some(partition) => format!("until topic {} is copied or excluded", partition.topic),
            None => format!("by the lag of topic {}", unreached.first()?.topic),
        };
        Some(held(ProblemKind::Positions, cause))
    }
}
