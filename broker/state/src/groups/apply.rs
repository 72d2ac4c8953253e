//! Applies a round of commands. Conditions that may have changed since they were planned are checked again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::command::{GroupCommand, GroupRound, MemberUpdate};
use super::group::Group;
use super::request::GroupReply;
use super::{Groups, GroupsApplied};
use crate::transactions::TransactionEvent;

/// The effects of a round on one group.
#[derive(Debug, Default)]
pub(super) struct Change {
    /// Members that were changed or removed.
    pub(super) members: BTreeSet<Arc<str>>,
    /// Those whose view has changed.
    pub(super) told: BTreeSet<Arc<str>>,
    /// Whether the group gets a new epoch.
    pub(super) members_changed: bool,
    /// Whether a new assignment is needed.
    pub(super) share: bool,
    /// Partitions that have become free.
    pub(super) free: Vec<PartitionId>,
    /// Whether a member was removed or replaced.
    pub(super) gone: bool,
}

/// The effects of a round on the groups. Most rounds are commits, which have none.
pub(super) type Changes = BTreeMap<GroupName, Change>;

/// The reply to a command, which may depend on the end of the round.
enum Outcome {
    Reply(Result<GroupReply, GroupRefusal>),
    View(GroupName, Arc<str>),
    Classic(GroupName, Arc<str>),
}

impl From<Result<GroupReply, GroupRefusal>> for Outcome {
    fn from(reply: Result<GroupReply, GroupRefusal>) -> Outcome {
        Outcome::Reply(reply)
    }
}

impl Groups {
    /// Applies a round. The same rounds in the same order give the same groups, replies and changes on every replica.
    pub fn apply(&mut self, round: GroupRound) -> GroupsApplied {
        let GroupRound { time_ms, commands } = round;
        let queues = commands.iter().filter_map(|command| match command {
            GroupCommand::Queue(command) => Some(command.request.queue.clone()),
            _ => None,
        });
        let queues = queues.collect();
        let (mut changes, mut transactions) = (Changes::new(), Vec::new());
        let carry_out = |command| self.carry_out(command, time_ms, &mut changes, &mut transactions);
        let outcomes: Vec<Outcome> = commands.into_iter().map(carry_out).collect();
        let mut changed = Vec::new();
        for (name, change) in changes {
            let members = self.finish_round(&name, change, time_ms);
            changed.extend(members.into_iter().map(|member| (name.clone(), member)));
        }
        let reply = |outcome| match outcome {
            Outcome::Reply(reply) => reply,
            Outcome::View(group, member) => self.view(&group, &member).map(GroupReply::Member),
            Outcome::Classic(group, member) => {
                self.classic_view(&group, &member).map(|view| GroupReply::Classic(Box::new(view)))
            }
        };
        GroupsApplied { replies: outcomes.into_iter().map(reply).collect(), changed, transactions, queues }
    }

    fn carry_out(
        &mut self,
        command: GroupCommand,
        time_ms: i64,
        changes: &mut Changes,
        events: &mut Vec<TransactionEvent>,
    ) -> Outcome {
        let done = |result: Result<(), GroupRefusal>| Outcome::Reply(result.map(|()| GroupReply::Done));
        match command {
            GroupCommand::Beat(update) => {
                let (group, member, classic) =
                    (update.group.clone(), Arc::clone(&update.member), update.classic);
                match self.hear(*update, time_ms, changes) {
                    Ok(()) if classic => Outcome::Classic(group, member),
                    Ok(()) => Outcome::View(group, member),
                    Err(refusal) => Outcome::Reply(Err(refusal)),
                }
            }
            GroupCommand::ClassicJoin(joining) => {
                let (group, member) = (joining.group.clone(), Arc::clone(&joining.member));
                match self.join_classic(*joining, time_ms, changes) {
                    Ok(()) => Outcome::Classic(group, member),
                    Err(refusal) => Outcome::Reply(Err(refusal)),
                }
            }
            GroupCommand::ClassicSync { group, member, generation, assignments } => {
                match self.sync_classic(&group, &member, generation, assignments, changes) {
                    Ok(()) => Outcome::Classic(group, member),
                    Err(refusal) => Outcome::Reply(Err(refusal)),
                }
            }
            GroupCommand::Convert { group, epoch, resolution, members } => {
                self.convert(&group, epoch, resolution, members, changes);
                done(Ok(()))
            }
            GroupCommand::Leave { group, member, returns } => {
                done(self.leave(&group, &member, returns, changes))
            }
            GroupCommand::Expire { group, member, since, releasing_since } => {
                self.expire(&group, &member, since, releasing_since, changes);
                done(Ok(()))
            }
            GroupCommand::Commit(commit) => self.commit(commit, time_ms).into(),
            GroupCommand::Seek { group, offsets } => self.seek(&group, offsets, time_ms).into(),
            GroupCommand::Import { group, offsets } => self.import(&group, offsets, time_ms).into(),
            GroupCommand::Delete { group } => self.delete(&group).into(),
            GroupCommand::DeleteOffsets { group, partitions } => {
                let deleted = self.delete_offsets(&group, &partitions);
                changes.entry(group).or_default();
                deleted.into()
            }
            GroupCommand::Resolve { group, resolution, deleted } => {
                self.scan.was_behind(resolution.revision);
                if let Some(known) = self.groups.get_mut(&group) {
                    let change = changes.entry(group).or_default();
                    self.bytes -= known.forget_topics(&deleted, change);
                    known.resolve(&resolution, change);
                }
                done(Ok(()))
            }
            GroupCommand::RaiseCapacity(bytes) => {
                self.raised_capacity = self.raised_capacity.max(bytes);
                done(Ok(()))
            }
            GroupCommand::Forget { group, idle_since_ms } => {
                self.forget(&group, idle_since_ms);
                done(Ok(()))
            }
            GroupCommand::Queue(command) => self.apply_to_queue(*command).into(),
            GroupCommand::Transaction(command) => self.apply_transaction(*command, time_ms, events).into(),
        }
    }

    fn forget(&mut self, group: &GroupName, idle_since_ms: i64) {
        let idle = |known: &Group| known.members.is_empty() && known.idle_since_ms == idle_since_ms;
        // Pending offsets count as use.
        if self.groups.get(group).is_some_and(idle) && self.pending.partitions(group).next().is_none() {
            self.remove(group);
        }
    }

    /// Applies a member's heartbeat.
    fn hear(
        &mut self,
        update: MemberUpdate,
        time_ms: i64,
        changes: &mut Changes,
    ) -> Result<(), GroupRefusal> {
        let joins = update.epoch == 0;
        if joins {
            self.check_kind(&update.group, &update.member)?;
            self.check_room(&update.group, &update.member, update.instance.as_ref())?;
        } else {
            let known = self.group_of(&update.group, &update.member)?;
            known.check_instance(&update.group, &update.member, update.instance.as_ref())?;
            known.member_at(&update.group, &update.member, update.epoch)?;
        }
        if let Some(resolution) = &update.resolution {
            self.check_resolution(&update.group, resolution)?;
        }
        self.scan.was_behind(self.looked_at(&update));
        let group = self.group_or_new(&update.group, time_ms);
        let change = changes.entry(update.group.clone()).or_default();
        if joins {
            group.join(&update, change);
        }
        group.learn(&update, change);
        group.release(&update.member, update.epoch, &update.released, change);
        Ok(())
    }

    /// The revision of the catalog for which the heartbeat's subscription was resolved; 0 if it was not.
    fn looked_at(&self, update: &MemberUpdate) -> u64 {
        let knows =
            |wanted| self.groups.get(&update.group).is_some_and(|group| group.number_of(wanted).is_some());
        match (&update.resolution, &update.subscription) {
            (Some(resolution), _) => resolution.revision,
            (None, Some(wanted)) if !knows(wanted) => 0,
            (None, _) => u64::MAX,
        }
    }

    fn leave(
        &mut self,
        name: &GroupName,
        member: &Arc<str>,
        returns: bool,
        changes: &mut Changes,
    ) -> Result<(), GroupRefusal> {
        self.group_of(name, member)?.member(name, member)?;
        let Some(group) = self.groups.get_mut(name) else { return Ok(()) };
        let change = changes.entry(name.clone()).or_default();
        match group.members.get_mut(member) {
            Some(known) if returns && known.instance.is_some() => {
                known.away = true;
                let released: Vec<PartitionId> = known.releasing().map(|(partition, _)| partition).collect();
                group.release(member, i32::MAX, &released, change);
                change.members.insert(Arc::clone(member));
            }
            _ => group.take_out(member, change),
        }
        Ok(())
    }

    fn expire(
        &mut self,
        name: &GroupName,
        member: &Arc<str>,
        since: i32,
        releasing_since: Option<i32>,
        changes: &mut Changes,
    ) {
        let Some(group) = self.groups.get_mut(name) else { return };
        let Some(known) = group.members.get(member).filter(|known| known.since == since) else { return };
        let waited_for = group.classic.as_ref().and_then(|classic| classic.waits_for(member));
        let earliest = known.releasing().map(|(_, since)| since).chain(waited_for).min();
        if releasing_since.is_none_or(|epoch| earliest.is_some_and(|since| since <= epoch)) {
            group.take_out(member, changes.entry(name.clone()).or_default());
        }
    }
}
