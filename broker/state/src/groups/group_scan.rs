//! Finds changes that follow from the catalog, or from time passing. The leader checks a few groups at a time, one after the
//! other, and proposes the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_proto::name::GroupName;

use super::command::GroupCommand;
use super::group::{Group, ResolvedSubscription};
use super::subscription::{Reader, Resolution, ResolvedTopic};
use super::{Groups, GroupsContext};
use crate::limits::{GROUP_IDLE_CHECK_MS, GROUP_PARTITIONS_MAX};

/// The work of one call, in looked-up names: it takes a few milliseconds.
const WORK_AT_ONCE: usize = 5_000;

/// How far the leader has checked the groups.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupScan {
    /// The revision of the catalog that this round checks, or the last one did.
    revision: u64,
    /// When this round began, in ms since the epoch.
    began_ms: i64,
    /// Whether it checks the subscriptions too, and not only the time.
    catalog: bool,
    /// The last checked group.
    last: Option<GroupName>,
    /// How many groups remain.
    left: usize,
}

impl GroupScan {
    /// Called when an older catalog was used for a subscription: everything must be checked again.
    pub(super) fn was_behind(&mut self, revision: u64) {
        if revision < self.revision {
            self.revision = 0;
        }
    }

    fn begin(&mut self, context: &GroupsContext<'_>, groups: usize, retention_ms: i64) {
        let revision = context.topics.revision();
        let new = revision != self.revision;
        let aged =
            context.now_ms.abs_diff(self.began_ms) >= GROUP_IDLE_CHECK_MS.min(retention_ms).unsigned_abs();
        if new || (aged && self.left == 0) {
            (self.revision, self.began_ms, self.left) = (revision, context.now_ms, groups);
            self.catalog = new;
        }
    }
}

impl Groups {
    /// Commands that follow from changes of the catalog, or from time passing. The leader proposes them. To be called with
    /// every tick or pass: each call does a limited part of the work, or none if nothing has changed.
    pub fn outdated(&mut self, context: &GroupsContext<'_>, retention_ms: i64) -> Vec<GroupCommand> {
        self.scan.begin(context, self.groups.len(), retention_ms);
        let mut commands = Vec::new();
        let mut reader = Reader::new(context.topics);
        while self.scan.left > 0 && reader.work < WORK_AT_ONCE {
            let after = self.scan.last.take().map_or(Bound::Unbounded, Bound::Excluded);
            let next = self.groups.range((after, Bound::Unbounded)).next().or(self.groups.iter().next());
            let Some((name, group)) = next else { break };
            reader.work += 1;
            let mut command = group
                .forgotten(name, context.now_ms, retention_ms)
                .filter(|_| self.pending.partitions(name).next().is_none());
            if command.is_none() && self.scan.catalog {
                command = group.resolved(name, context, &mut reader);
            }
            commands.extend(command);
            self.scan.last = Some(name.clone());
            self.scan.left -= 1;
        }
        commands
    }
}

impl Group {
    fn forgotten(&self, name: &GroupName, now_ms: i64, retention_ms: i64) -> Option<GroupCommand> {
        let idle_since_ms = self.idle_since_ms;
        let forgotten = self.members.is_empty() && now_ms.saturating_sub(idle_since_ms) >= retention_ms;
        forgotten.then(|| GroupCommand::Forget { group: name.clone(), idle_since_ms })
    }

    /// The changes of the catalog that the group does not know yet.
    fn resolved(
        &self,
        name: &GroupName,
        context: &GroupsContext<'_>,
        reader: &mut Reader<'_>,
    ) -> Option<GroupCommand> {
        let revision = context.topics.revision();
        let known = self.topics.keys().copied().chain(self.topics_of_offsets());
        let deleted: BTreeSet<TopicId> = known.filter(|id| context.topics.is_deleted(*id)).collect();
        let kept = self.topics.iter().filter(|(id, _)| !deleted.contains(id));
        let kept: usize = kept.map(|(_, shape)| usize::try_from(shape.partitions).unwrap_or(0)).sum();
        let mut room = GROUP_PARTITIONS_MAX.saturating_sub(kept);
        let mut topics = BTreeMap::new();
        let mut subscriptions = Vec::new();
        for ResolvedSubscription { subscription, revision: looked, topics: before } in
            self.subscriptions.values()
        {
            // This broker may be behind the previous leader. A pattern that was accepted once is valid.
            let Some(mut now) = reader.topics(subscription).ok().filter(|_| *looked <= revision) else {
                continue;
            };
            now.retain(|id, topic| {
                let shape = reader.shape(topic);
                let known = self.topics.get(id);
                if known == Some(&shape) || topics.contains_key(id) {
                    return true;
                }
                // No request can be refused here: a full group ignores further topics.
                if known.is_none() && topic.partitions.len() > room {
                    return false;
                }
                room -= if known.is_none() { topic.partitions.len() } else { 0 };
                topics.insert(*id, ResolvedTopic { id: *id, shape });
                true
            });
            if !now.keys().eq(before) {
                subscriptions.push((Arc::clone(subscription), now.into_keys().collect()));
            }
        }
        if deleted.is_empty() && topics.is_empty() && subscriptions.is_empty() {
            return None;
        }
        let resolution = Resolution { revision, topics: topics.into_values().collect(), subscriptions };
        let deleted = deleted.into_iter().collect();
        Some(GroupCommand::Resolve { group: name.clone(), resolution, deleted })
    }

    /// The topics with committed offsets.
    fn topics_of_offsets(&self) -> impl Iterator<Item = TopicId> {
        let after = |topic| (Bound::Excluded(PartitionId { topic, partition: i32::MAX }), Bound::Unbounded);
        let first = self.offsets.keys().next().map(|partition| partition.topic);
        std::iter::successors(first, move |topic| {
            self.offsets.range(after(*topic)).next().map(|(partition, _)| partition.topic)
        })
    }
}
