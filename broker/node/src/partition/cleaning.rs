//! Compaction of one replica: passes the leader's targets to its log, and fetches the records that it lacks from other replicas.

use caudal_broker_base::ids::{Offset, ReplicaId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{CleanProgress, OffsetRange};
use caudal_proto::peer;

use super::clean_targets::{Circumstances, CleanTargets, committed};
use super::{OpenReplica, Partition, ReplicaState, new_message};
use crate::deletions::Target;
use crate::event::{CleanOutput, DiskSpace, Now, Output};
use crate::shard_state::ShardState;

impl Partition {
    /// Called about once a second with the state of the log's clean files.
    pub(super) fn clean_progress(
        &mut self,
        now: Now,
        progress: CleanProgress,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, config, .. } = self else {
            return;
        };
        let stable = live.stable();
        let OpenReplica { replica, clean_targets, full_disks, .. } = &mut **live;
        // Otherwise no message may mention compaction: the cluster may have brokers that do not know it.
        let is_compacted = config.compacts || progress.clean_to > Offset(0) || clean_targets.is_some();
        if !is_compacted || replica.restarts_log() {
            return;
        }
        let targets = clean_targets.get_or_insert_default();
        targets.set_own(progress);
        targets.set_stable(stable);
        let mut wanted = Vec::new();
        if replica.is_ready_leader() && !shard.stopping {
            let config = (config.compacts && shard.is_caught_up).then_some(&**config);
            let lacks_space = placement.nodes.keys().any(|replica| full_disks.is_full(*replica));
            wanted = targets.decide(&Circumstances { replica, placement, config, lacks_space }, now);
        }
        let are_complete = targets.own().missing.is_empty()
            && placement.nodes.keys().all(|id| *id == placement.here || targets.is_complete(*id));
        if replica.is_leader()
            && !(std::mem::replace(&mut targets.were_complete, are_complete) && are_complete)
        {
            // An idle leader would neither hand over nor update its status.
            shard.dirty.insert(*id);
        }
        for (target, to) in wanted {
            // The log finds expired tombstones by its own copy of the settings, which is outdated until the pass ends.
            let is_change = |output: &Output| matches!(output, Output::Configure { partition, .. } if *partition == self.id);
            if target == Target::TombstonesTo && shard.outputs.iter().any(is_change) {
                continue;
            }
            self.delete_when_confirmed(now, target, to, disk, shard);
        }
        if let Some(OpenReplica { replica, clean_targets: Some(targets), .. }) = self.live() {
            shard.outputs.push_back(Output::Clean(self.id, CleanOutput::Order(targets.order(replica))));
        }
    }

    /// Asks another replica for missing records: the first one that is up and has not been asked, beginning with the leader.
    pub(super) fn request_clean_range(
        &self,
        range: OffsetRange,
        asked: &[ReplicaId],
        shard: &mut ShardState,
    ) {
        let live = self.live().filter(|live| live.clean_targets.is_some());
        let leader = live.and_then(|live| live.replica.leader());
        let candidates = self.placement.nodes.iter().filter(|(replica, node)| {
            live.is_some()
                && **replica != self.placement.here
                && !shard.down.contains(node)
                && !asked.contains(replica)
        });
        let source =
            candidates.min_by_key(|(replica, _)| Some(**replica) != leader).map(|(replica, _)| *replica);
        if let Some(source) = source {
            let request =
                peer::CleanRange { first: range.first.0, next: range.last.0 + 1, ..Default::default() };
            self.send_clean_range(source, request, shard);
        }
        shard.outputs.push_back(Output::Clean(self.id, CleanOutput::Requested(source)));
    }

    pub(super) fn send_clean_range(&self, to: ReplicaId, range: peer::CleanRange, shard: &mut ShardState) {
        if let Some(node) = self.placement.nodes.get(&to) {
            let clean_range = Some(Box::new(range));
            let message = peer::Message { clean_range, ..new_message(self.id, self.placement.here, to) };
            shard.send(*node, peer::Class::Bulk, message);
        }
    }

    /// Handles another replica's request for records, or its response.
    pub(super) fn receive_clean_range(
        &self,
        from: ReplicaId,
        range: peer::CleanRange,
        shard: &mut ShardState,
    ) {
        let Some(live) = self.live() else { return };
        let first = Offset(range.first);
        // A lost marker keeps its transaction open until the loss is accepted, and that needs this response.
        let missing = live.clean_targets.as_ref().and_then(|targets| targets.own().missing.last());
        let is_held_back = first >= live.stable() && missing.is_some_and(|missing| first <= missing.last);
        let next =
            Offset(range.next).min(if is_held_back { committed(&live.replica) } else { live.stable() });

        let output = if range.response {
            CleanOutput::Received { from, range }
        } else if first < next {
            CleanOutput::Read { to: from, first, next, can_wait: !live.replica.voters().has(from.0) }
        } else if first >= live.replica.next_offset() {
            return self.send_clean_range(
                from,
                peer::CleanRange { response: true, lacks: true, ..range },
                shard,
            );
        } else {
            // It is not known yet that they are committed. The request is repeated.
            return;
        };
        shard.outputs.push_back(Output::Clean(self.id, output));
    }

    /// Turns the offsets that no replica has into an ordinary gap, or says which they are.
    ///
    /// # Errors
    /// Another broker leads, or one that is down or has not responded may have the records.
    pub(crate) fn skip_lost(
        &self,
        validate_only: bool,
        shard: &mut ShardState,
    ) -> Result<Vec<OffsetRange>, Refusal> {
        let live = self.writable()?;
        let progress = live.clean_targets.as_ref().map(|targets| targets.own());
        let lost = progress.map(|progress| progress.lost.clone()).unwrap_or_default();
        let is_expected_back = |node| shard.down.contains(node) && !shard.leaving.contains(node);
        if let Some(node) =
            self.placement.nodes.values().find(|node| is_expected_back(*node) && !lost.is_empty())
        {
            let why = format!(
                "node {node} is down and may have the missing records: start it, replace it, or remove it with \
                 `caudal cluster remove {node}`"
            );
            return Err(Refusal::InvalidArgument { field: "partition".into(), why });
        }
        let unconfirmed = progress.and_then(|progress| {
            // A broker that is being removed may have returned since the last report.
            let is_current = progress.abandoned == self.repair_peers(shard).abandoned;
            if is_current { progress.unconfirmed.first() } else { progress.lost.first() }
        });
        if let Some(range) = unconfirmed {
            let why = format!(
                "a replica that may have offsets {} to {} has not responded yet: try again in a minute, and run `caudal \
                 cluster health` if this persists",
                range.first, range.last
            );
            return Err(Refusal::InvalidArgument { field: "partition".into(), why });
        }
        if !validate_only {
            shard.outputs.push_back(Output::Clean(self.id, CleanOutput::Skip(lost.clone())));
        }
        Ok(lost)
    }
}

impl OpenReplica {
    /// The offset below which all records are committed and all transactions have ended.
    pub(super) fn stable(&self) -> Offset {
        let committed = committed(&self.replica);
        self.producers.first_unstable().map_or(committed, |first| first.min(committed))
    }

    /// Takes in the fields about compaction of a message that Raft has handled.
    pub(super) fn note_cleaning(&mut self, sender: ReplicaId, term: Term, fields: Option<&peer::Cleaning>) {
        if let Some(fields) = fields {
            self.clean_targets.get_or_insert_default().receive(&self.replica, (sender, term), *fields);
        }
    }

    /// The fields about compaction for a message from this replica.
    pub(super) fn cleaning_fields(&self) -> Option<Box<peer::Cleaning>> {
        self.clean_targets.as_ref().map(|targets| Box::new(targets.fields(&self.replica)))
    }

    /// Whether a follower has the first record that the log here lacks.
    pub(super) fn has_missing_record(&self, follower: ReplicaId) -> bool {
        self.clean_targets.as_ref().is_some_and(|targets| targets.has_missing_record(follower))
    }

    /// Whether a replica can serve the whole partition, as far as compaction is concerned.
    pub(super) fn is_complete(&self, replica: ReplicaId) -> bool {
        self.clean_targets.as_ref().is_none_or(|targets| match replica == self.replica.id() {
            true => targets.own().missing.is_empty(),
            false => targets.is_complete(replica),
        })
    }
}

/// The state of a replica that opens; `None` unless it has or lacks clean files.
pub(super) fn clean_targets_at(progress: Option<CleanProgress>) -> Option<Box<CleanTargets>> {
    let mut targets = Box::<CleanTargets>::default();
    targets.set_own(progress?);
    Some(targets)
}

/// How many offsets a replica lacks.
pub(super) fn missing_offsets(progress: Option<&CleanProgress>) -> u64 {
    let missing = progress.iter().flat_map(|progress| &progress.missing);
    missing.map(|range| range.last.0.abs_diff(range.first.0) + 1).sum()
}
