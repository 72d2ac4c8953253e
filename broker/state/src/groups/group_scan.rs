//! Finds changes that follow from the catalog, or from time passing. The leader checks a few groups at a time, one after the
//! other, and proposes the changes.
//!
//! A proposal can be dropped, for example during a leadership transfer or on a full disk. So a revision of the catalog is done
//! only when a whole pass over the applied state finds nothing to propose.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_proto::name::GroupName;

use super::command::GroupCommand;
use super::group::{Group, ResolvedSubscription};
use super::subscription::{Reader, Resolution, ResolvedTopic};
use super::{Groups, GroupsContext};
use crate::limits::{GROUP_IDLE_CHECK_MS, GROUP_IDLE_MS, GROUP_PARTITIONS_MAX, GROUP_RESCAN_TICKS};

/// The work of one call, in looked-up names: it takes a few milliseconds.
const WORK_AT_ONCE: usize = 5_000;

/// How far the leader has checked the groups.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupScan {
    /// The revision of the catalog when the last pass began.
    revision: u64,
    /// When the last pass began, in ms since the epoch.
    began_ms: i64,
    /// The ticks between the end of that pass and its repetition; `None` unless it has proposed a change for the catalog.
    repeat_in: Option<u32>,
    /// No broker has a newer catalog than this one.
    is_catalog_newest: bool,
    pass: Option<Pass>,
}

/// One check of all groups, in the order of their names.
#[derive(Debug, Clone)]
struct Pass {
    /// Whether it checks the subscriptions too, and not only the time.
    checks_catalog: bool,
    /// The last checked group.
    last: Option<GroupName>,
}

impl GroupScan {
    /// Called when an older catalog was used for a subscription: everything must be checked again.
    pub(super) fn was_behind(&mut self, revision: u64) {
        if revision < self.revision {
            self.revision = 0;
        }
    }

    /// The next pass, if one is due at this tick.
    fn begin(&mut self, context: &GroupsContext<'_>, retention_ms: i64) -> Option<Pass> {
        assert!(self.pass.is_none(), "passes do not overlap");
        self.repeat_in = self.repeat_in.map(|ticks| ticks.saturating_sub(1));
        let revision = context.topics.revision();
        let checks_catalog = revision != self.revision || self.repeat_in == Some(0);
        let aged =
            context.now_ms.abs_diff(self.began_ms) >= GROUP_IDLE_CHECK_MS.min(retention_ms).unsigned_abs();
        if checks_catalog {
            self.revision = revision;
            self.repeat_in = None;
        } else if !aged {
            return None;
        }
        self.began_ms = context.now_ms;
        Some(Pass { checks_catalog, last: None })
    }
}

impl Groups {
    /// Sets whether this broker's catalog is known to be the newest. If so, it also applies to subscriptions that were resolved
    /// for a higher revision: the control log of a single broker has lost the commands that led to it.
    pub fn set_catalog_newest(&mut self, is_newest: bool) {
        if is_newest && !self.scan.is_catalog_newest {
            self.scan.repeat_in = Some(0);
        }
        self.scan.is_catalog_newest = is_newest;
    }

    /// Commands that follow from changes of the catalog, or from time passing. The leader proposes them, and they are returned
    /// again until they are applied. To be called with every tick: each call does a limited part of the work, or none if
    /// nothing has changed.
    pub fn outdated(
        &mut self,
        context: &GroupsContext<'_>,
        offset_retention_ms: Option<i64>,
    ) -> Vec<GroupCommand> {
        let retention_ms = offset_retention_ms.unwrap_or(GROUP_IDLE_MS);
        let mut commands = Vec::new();
        let Some(mut pass) = self.scan.pass.take().or_else(|| self.scan.begin(context, retention_ms)) else {
            return commands;
        };
        let mut reader = Reader::new(context.topics);
        let after = pass.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        for (name, group) in self.groups.range((after, Bound::Unbounded)) {
            reader.work += 1;
            let mut command = group
                .forgotten(name, context.now_ms, retention_ms)
                .filter(|_| offset_retention_ms.is_some() || group.offsets.is_empty())
                .filter(|_| self.pending.partitions(name).next().is_none());
            if command.is_none() && pass.checks_catalog {
                command = group.resolved(name, context, self.scan.is_catalog_newest, &mut reader);
            }
            commands.extend(command);
            if reader.work >= WORK_AT_ONCE {
                self.scan.pass = Some(Pass { last: Some(name.clone()), ..pass });
                break;
            }
        }
        // A pass that checks only the time is repeated anyway.
        if pass.checks_catalog && !commands.is_empty() {
            self.scan.repeat_in = Some(GROUP_RESCAN_TICKS);
        }
        commands
    }
}

impl Group {
    pub(super) fn forgotten(&self, name: &GroupName, now_ms: i64, retention_ms: i64) -> Option<GroupCommand> {
        let idle_since_ms = self.idle_since_ms;
        let forgotten = self.members.is_empty() && now_ms.saturating_sub(idle_since_ms) >= retention_ms;
        forgotten.then(|| GroupCommand::Forget { group: name.clone(), idle_since_ms })
    }

    /// The changes of the catalog that the group does not know yet.
    fn resolved(
        &self,
        name: &GroupName,
        context: &GroupsContext<'_>,
        is_catalog_newest: bool,
        reader: &mut Reader<'_>,
    ) -> Option<GroupCommand> {
        let mut revision = context.topics.revision();
        if is_catalog_newest {
            revision = self.subscriptions.values().map(|known| known.revision).fold(revision, u64::max);
        }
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
                // A command with fewer partitions has no effect, and would be proposed again and again.
                let is_current =
                    known.is_some_and(|known| *known == shape || known.partitions > shape.partitions);
                if is_current || topics.contains_key(id) {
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
