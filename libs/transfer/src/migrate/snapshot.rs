//! Waits until no client uses the source's topics.

use std::mem::discriminant;
use std::time::Duration;

use caudal_transfer_kafka::Partition;
use tokio::time::sleep;

use super::copies::SourceOffsets;
use super::groups::{GroupCommits, capped};
use super::limits::QUIET_POLL_INTERVAL;
use super::plan::TopicPlan;
use super::queues::SourceQueues;
use super::{Activity, Error, Event, Migration};

/// The source at a moment when no client was known to use the topics.
pub(super) struct Snapshot {
    pub(super) offsets: SourceOffsets,
    pub(super) groups: GroupCommits,
    pub(super) queues: Option<SourceQueues>,
}

impl Snapshot {
    /// Fails if records or positions were written between the two moments. Retention may move log starts.
    pub(super) fn check_unchanged(&self, later: &Snapshot) -> Result<(), Error> {
        let end = |partition| self.offsets.get(partition).map(|offsets| offsets.high_watermark);
        if let Some((partition, _)) =
            later.offsets.iter().find(|(it, now)| end(*it) != Some(now.high_watermark))
        {
            return Err(Activity::StillWritten { partition: partition.clone() }.into());
        }
        if let (Some(earlier), Some(later)) = (&self.queues, &later.queues)
            && let Some(queue) = later.active_since(earlier)
        {
            return Err(Activity::ActiveQueue { queue: queue.clone() }.into());
        }
        match later.groups.iter().find(|(group, commits)| self.groups.get(*group) != Some(commits)) {
            Some((group, _)) => Err(Activity::CommittingGroup { group: group.clone() }.into()),
            None => Ok(()),
        }
    }
}

impl Migration {
    /// Waits until the source has not changed for `period`. Fails if it is still in use after `wait`.
    pub(super) async fn quiet_snapshot(
        &self,
        plans: &[TopicPlan],
        wait: Duration,
        period: Duration,
    ) -> Result<Snapshot, Error> {
        let (started_ms, mut announced) = (self.now_ms(), Vec::new());
        loop {
            match self.unchanged_snapshot(plans, period).await {
                Err(Error::InUse(activity)) if self.since(started_ms) < wait => {
                    if !announced.contains(&discriminant(&activity)) {
                        announced.push(discriminant(&activity));
                        self.report(Event::Note(format!("waiting, because {activity}")));
                    }
                    sleep(QUIET_POLL_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    async fn unchanged_snapshot(&self, plans: &[TopicPlan], period: Duration) -> Result<Snapshot, Error> {
        let first = self.snapshot(plans).await?;
        let first_ms = self.now_ms();
        loop {
            let remaining = period.saturating_sub(self.since(first_ms));
            sleep(remaining.min(QUIET_POLL_INTERVAL)).await;
            let next = self.snapshot(plans).await?;
            first.check_unchanged(&next)?;
            if remaining <= QUIET_POLL_INTERVAL {
                return Ok(next);
            }
        }
    }

    pub(super) async fn snapshot(&self, plans: &[TopicPlan]) -> Result<Snapshot, Error> {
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
        for group in self.with_offsets(self.source.groups().await?) {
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
        let mut queues = SourceQueues::read(self).await?;
        if let Some(queues) = &mut queues {
            // An interrupted cutover has copied the queues of the topics that it made writable.
            queues.omit(|topic| (self.options.selection)(topic) && plan(topic).is_none());
        }
        Ok(Snapshot { offsets, groups, queues })
    }
}

#[test]
fn a_new_record_or_commit_is_a_change_and_retention_is_not() {
    let snapshot = |log_start, end, committed| {
        let partition = Partition { topic: "t".to_owned(), topic_id: Default::default(), index: 0 };
        let offsets = caudal_transfer_kafka::Offsets { log_start, last_stable: end, high_watermark: end };
        let commits = [(("t".to_owned(), 0), (committed, String::new()))].into();
        Snapshot {
            offsets: [(partition, offsets)].into(),
            groups: [("g".to_owned(), commits)].into(),
            queues: None,
        }
    };
    let check = |later| snapshot(0, 5, 3).check_unchanged(&later);
    assert!(check(snapshot(2, 5, 3)).is_ok());
    assert!(matches!(check(snapshot(0, 6, 3)), Err(Error::InUse(Activity::StillWritten { .. }))));
    assert!(matches!(check(snapshot(0, 5, 4)), Err(Error::InUse(Activity::CommittingGroup { .. }))));
}
