//! The planned cutover: checks that both sides agree, and makes the copies writable.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_client::{OffsetSpec, SeekTo, TopicPartitions};
use caudal_transfer_kafka::Partition;

use super::copies::{Copies, SourceOffsets};
use super::groups::{Difference, GroupCommits, capped, commit_all, differences};
use super::limits::QUIET_PERIOD;
use super::plan::{Status, TargetTopics, TopicPlan, migration_source, target_topics};
use super::{Activity, Error, Event, Migration};
use crate::import::{self, Target};

/// The result of a cutover.
#[derive(Debug)]
pub struct Cutover {
    /// The topics that are now writable.
    pub topics: Vec<FinishedTopic>,
    /// The groups whose offsets were compared.
    pub groups: Vec<String>,
}

/// A topic that has left import mode.
#[derive(Debug)]
pub struct FinishedTopic {
    /// Its name.
    pub name: String,
    /// The offset of the next record in each partition.
    pub ends: Vec<i64>,
}

/// The source at a moment when no client was known to use the topics.
struct Snapshot {
    offsets: SourceOffsets,
    groups: GroupCommits,
}

impl Snapshot {
    /// Fails if records or group offsets were written between the two moments. Retention may move log starts.
    fn check_unchanged(&self, later: &Snapshot) -> Result<(), Error> {
        let end = |partition| self.offsets.get(partition).map(|offsets| offsets.high_watermark);
        if let Some((partition, _)) =
            later.offsets.iter().find(|(it, now)| end(*it) != Some(now.high_watermark))
        {
            return Err(Activity::StillWritten { partition: partition.clone() }.into());
        }
        match later.groups.iter().find(|(group, commits)| self.groups.get(*group) != Some(commits)) {
            Some((group, _)) => Err(Activity::CommittingGroup { group: group.clone() }.into()),
            None => Ok(()),
        }
    }
}

impl Migration {
    /// Waits up to `wait` for the source's clients to stop, copies the remainder, compares both sides, and makes the topics
    /// writable. It can be repeated after an interruption.
    ///
    /// # Errors
    /// The source is still in use, the two sides differ, or a cluster is unavailable.
    pub async fn finish(self: &Arc<Self>, wait: Duration) -> Result<Cutover, Error> {
        let targets = target_topics(&self.target, &self.options.selection).await?;
        let mut plans = self.plan(&targets).await?;
        self.check_plans(&plans, &targets).await?;
        let names: Vec<String> = plans.iter().map(|plan| plan.name.clone()).collect();
        plans.retain(|plan| plan.status == Status::Importing);
        let before = self.quiet_snapshot(&plans, wait).await?;

        let mut copies = Copies::default();
        for plan in &plans {
            copies.start(self, plan, Some(&before.offsets)).await?;
        }
        copies.wait(self).await;
        copies.into_errors().next().map_or(Ok(()), Err)?;
        for (_, result) in commit_all(&self.target, before.groups.clone()).await {
            result?;
        }
        self.compare(&plans, &before).await?;

        import::finish(&self.target, &names.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        // A follower may have imported an older offset after the comparison. From now on it cannot.
        for Difference { group, topic, partition, offset } in
            differences(&self.target, &before.groups).await?
        {
            let partitions = vec![TopicPartitions { topic, partitions: vec![partition] }];
            self.target.admin().seek_group(&group, SeekTo::Offset(offset), partitions, false).await?;
        }
        let topics = plans.iter().map(|plan| FinishedTopic {
            name: plan.name.clone(),
            ends: plan
                .source_partitions()
                .map(|partition| before.offsets[&partition].high_watermark)
                .collect(),
        });
        Ok(Cutover { topics: topics.collect(), groups: before.groups.keys().cloned().collect() })
    }

    /// Requires a copy of every selected topic. A writable one must look like the result of an interrupted cutover.
    async fn check_plans(&self, plans: &[TopicPlan], targets: &TargetTopics) -> Result<(), Error> {
        if plans.is_empty() {
            return Err(Error::NoTopics);
        }
        for plan in plans {
            if plan.status == Status::Missing {
                return Err(plan.error("has not been copied: run `caudal migrate` first, or pass --exclude"));
            }
            if plan.status != Status::Writable {
                plan.check()?;
                continue;
            }
            let source = self.source_offsets(std::slice::from_ref(plan)).await?;
            let admin = self.target.admin();
            let partitions = admin.partitions(&plan.name).await?;
            let ends = admin.list_offsets(&plan.name, &partitions, OffsetSpec::End).await?;
            let ends: BTreeMap<_, _> = ends
                .into_iter()
                .map(|(index, end)| Ok((index, end?.offset)))
                .collect::<Result<_, Error>>()?;
            if !ends.into_values().eq(source.values().map(|offsets| Some(offsets.high_watermark))) {
                return Err(
                    plan.error("is already writable in Caudal, and differs from the source: pass --exclude")
                );
            }
            self.report(Event::Note(format!("topic {} is already writable", plan.name)));
        }
        for (name, topic) in targets {
            if migration_source(topic).is_some()
                && plans.binary_search_by(|plan| plan.name.cmp(name)).is_err()
            {
                self.report(Event::Warning(format!(
                    "topic {name} is not on this source, and stays in import mode; finish it with --force, or delete it"
                )));
            }
        }
        Ok(())
    }

    /// Waits until two consecutive snapshots are equal.
    async fn quiet_snapshot(&self, plans: &[TopicPlan], wait: Duration) -> Result<Snapshot, Error> {
        let (started_ms, mut is_announced) = (self.now_ms(), false);
        loop {
            let first = self.snapshot(plans).await;
            tokio::time::sleep(QUIET_PERIOD).await;
            let result = match first {
                Ok(first) => {
                    self.snapshot(plans).await.and_then(|next| first.check_unchanged(&next).map(|()| next))
                }
                error => error,
            };
            let waited = Duration::from_millis((self.now_ms() - started_ms).max(0).unsigned_abs());
            match result {
                Err(Error::InUse(activity)) if waited < wait => {
                    if !std::mem::replace(&mut is_announced, true) {
                        self.report(Event::Note(format!("waiting, because {activity}")));
                    }
                }
                result => return result,
            }
        }
    }

    async fn snapshot(&self, plans: &[TopicPlan]) -> Result<Snapshot, Error> {
        let offsets = self.source_offsets(plans).await?;
        if let Some((partition, open)) = offsets.iter().find(|(_, it)| it.last_stable < it.high_watermark) {
            return Err(
                Activity::OpenTransaction { partition: partition.clone(), offset: open.last_stable }.into()
            );
        }
        let plan = |topic: &str| {
            plans.binary_search_by(|plan| plan.name.as_str().cmp(topic)).ok().map(|at| &plans[at])
        };
        let end = |topic: &str, index| {
            let partition = Partition { topic: topic.to_owned(), topic_id: plan(topic)?.id, index };
            Some(offsets.get(&partition)?.high_watermark)
        };
        let mut groups = GroupCommits::new();
        for group in self.source_groups().await? {
            let commits = capped(&group, end)?;
            let is_subscribed = group.topics.iter().any(|topic| plan(topic).is_some());
            if group.is_active && (is_subscribed || (group.topics.is_empty() && !commits.is_empty())) {
                return Err(Activity::ActiveGroup { group: group.id }.into());
            }
            if group.unstable.iter().any(|(topic, _)| plan(topic).is_some()) {
                return Err(Activity::CommittingGroup { group: group.id }.into());
            }
            if !commits.is_empty() {
                groups.insert(group.id, commits);
            }
        }
        Ok(Snapshot { offsets, groups })
    }

    /// Checks that the target has the snapshot's offsets, and that the source has not changed since.
    async fn compare(&self, plans: &[TopicPlan], before: &Snapshot) -> Result<(), Error> {
        let mut copies = Vec::new();
        for plan in plans {
            let target = Target::attach(&self.target, &plan.name, &plan.origin.to_string()).await?;
            let importers = target.importers(0..plan.partitions).await?;
            copies.extend(plan.source_partitions().zip(importers.iter().map(|it| it.start()..it.end())));
        }
        let different = differences(&self.target, &before.groups).await?;
        let after = self.snapshot(plans).await?;
        before.check_unchanged(&after)?;
        let partitions: BTreeMap<_, _> = self
            .source
            .cluster()
            .await?
            .topics
            .into_iter()
            .map(|topic| (topic.name, topic.partitions))
            .collect();
        if let Some(plan) = plans.iter().find(|plan| partitions.get(&plan.name) != Some(&plan.partitions)) {
            return Err(plan.error("has changed on the source during the cutover: run finish again"));
        }
        for (partition, copy) in copies {
            let (first, last) = (before.offsets[&partition], after.offsets[&partition]);
            // The copy may start later: after a crash, Kafka can return to an older log start and serve deleted records again.
            if copy.end != last.high_watermark || copy.start < first.log_start.min(last.log_start) {
                return Err(Error::OffsetsDiffer {
                    partition,
                    original: last.log_start..last.high_watermark,
                    copy,
                });
            }
        }
        match different.into_iter().next() {
            Some(Difference { group, topic, partition, offset }) => {
                Err(Error::GroupDiffers { group, topic, partition, offset })
            }
            None => Ok(()),
        }
    }
}

#[test]
fn a_new_record_or_commit_is_a_change_and_retention_is_not() {
    let snapshot = |log_start, end, committed| {
        let partition = Partition { topic: "t".to_owned(), topic_id: Default::default(), index: 0 };
        let offsets = caudal_transfer_kafka::Offsets { log_start, last_stable: end, high_watermark: end };
        let commits = [(("t".to_owned(), 0), (committed, String::new()))].into();
        Snapshot { offsets: [(partition, offsets)].into(), groups: [("g".to_owned(), commits)].into() }
    };
    let check = |later| snapshot(0, 5, 3).check_unchanged(&later);
    assert!(check(snapshot(2, 5, 3)).is_ok());
    assert!(matches!(check(snapshot(0, 6, 3)), Err(Error::InUse(Activity::StillWritten { .. }))));
    assert!(matches!(check(snapshot(0, 5, 4)), Err(Error::InUse(Activity::CommittingGroup { .. }))));
}
