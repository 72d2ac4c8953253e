//! The operator after the faults: reads the problems that the brokers report, and applies the remedies that they name.
//!
//! A problem that names no remedy is left alone, so a partition that does not heal by itself then fails the run.

pub(crate) mod setbacks;

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::path::Path;
use std::rc::Rc;

use caudal_broker::ids::{Index, Offset, PartitionId};
use caudal_broker::log::{Acceptance, Fs, OffsetRange, OpenMode, paths};
use caudal_broker::node::{Call, Input, Reply};
use caudal_broker::refusal::Refusal;
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{self, Recovery, Request, accepted_losses};
use caudal_harness::lying_fs::{Crash, ROOT};

use self::setbacks::Setbacks;
use crate::agreement::catalog;
use crate::faults::stored_log::readable_bytes;
use crate::hosts::node;
use crate::replies::{Slot, Waiting};
use crate::rot::segments;
use crate::runner::healing::has_converged_without;
use crate::world::{World, record_partitions};

/// The words by which a report names a remedy.
const RECOVER: &str = "cluster recover";
const START_BROKERS: &str = "start the brokers that are down";
const ACCEPT_LOSS: &str = "cluster accept-loss";
pub(crate) const COPY_SEGMENT: &str = "a copy of its readable blocks";
const MISSING: &str = "missing on every replica";
const DISK_SPACE: &str = "disk space";

/// How long a trim has to free disk space.
const TRIM_SECONDS: u64 = 3;

/// Longer than the pauses between the attempts of a repair.
const REPAIR_SECONDS: u64 = 30;

#[derive(Default)]
pub(crate) struct Operator {
    /// A broker that the operator has given up. The runbook then applies, whether or not a report names it.
    pub(crate) lost_host: Option<usize>,
    pub(crate) setbacks: Setbacks,
    /// For how many seconds each partition has been unable to commit.
    outages: BTreeMap<PartitionId, u64>,
    /// For how many seconds health has advised a recovery of each partition.
    advised: BTreeMap<PartitionId, u64>,
    /// For how many seconds disks have been full.
    full_seconds: u64,
    recovered: BTreeSet<PartitionId>,
    /// The partitions for which health has named a loss that was being examined again.
    unaccepted: BTreeSet<PartitionId>,
    /// The partitions whose replication factor a recovery has lowered.
    narrowed: BTreeSet<PartitionId>,
}

impl Operator {
    pub(crate) fn has_recovered(&self, id: PartitionId) -> bool {
        self.recovered.contains(&id)
    }
}

impl World {
    /// What `caudal cluster health` lists about a partition's replica on a host.
    pub(crate) fn replica_problems(&self, at: usize, id: PartitionId) -> Vec<&str> {
        let Some(broker) = &self.hosts[at].broker else { return Vec::new() };
        let damage = broker.damage.get(&id).and_then(Option::as_deref);
        damage.into_iter().chain(broker.closures.get(&id).map(|why| &**why)).collect()
    }

    /// All problems of the partitions with records.
    pub(crate) fn health_report(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for id in record_partitions() {
            for at in 0..self.hosts.len() {
                lines.extend(
                    self.replica_problems(at, id).iter().map(|text| format!("{id} on broker {at}: {text}")),
                );
            }
        }
        lines
    }

    /// All brokers run, so advice for the case that one is down does not count.
    fn is_recovery_advised(&self, id: PartitionId) -> bool {
        let mut texts = (0..self.hosts.len()).flat_map(|at| self.replica_problems(at, id));
        texts.any(|text| text.contains(RECOVER) && !text.contains(START_BROKERS))
    }

    /// Called once a second.
    pub(crate) fn apply_remedies(&mut self) {
        self.end_setbacks();
        self.free_disk_space();
        for id in record_partitions() {
            self.copy_unreadable_segments(id);
            // Within the budget, nothing may be given up.
            if self.copies.is_some() {
                self.give_up_if_missing(id);
                self.recover_if_advised(id);
            }
            self.end_outage(id);
            self.restore_replication(id);
            self.accept_reported_losses(id);
        }
    }

    /// Fails while the operator has work left.
    pub(crate) fn check_remedies_are_done(&self) -> Result<(), String> {
        if let Some(at) = self.hosts.iter().position(|host| host.stays_full) {
            return Err(format!(
                "a trim frees nothing on broker {at}, and health does not ask for disk space"
            ));
        }
        if self.operator.setbacks.has_full_disk() {
            return Err("a disk is still full".to_owned());
        }
        if self.copies.is_some() && !self.health_report().is_empty() {
            return Err("health still reports a problem".to_owned());
        }
        match self.operator.narrowed.first() {
            Some(id) => Err(format!("the replication factor of {id} is not restored")),
            None => Ok(()),
        }
    }

    /// The runbook "A disk is full". Health always suggests a larger disk too, which would hide a repair that ignores the trim.
    /// So a broker with a quarantined replica gets one only if the report about that replica asks for it.
    fn free_disk_space(&mut self) {
        if !self.hosts.iter().any(|host| host.stays_full) || self.delays_disk_space() {
            return;
        }
        self.operator.full_seconds += 1;
        if self.operator.full_seconds == TRIM_SECONDS {
            record_partitions().into_iter().for_each(|id| self.trim_most(id));
        }
        if self.operator.full_seconds < 2 * TRIM_SECONDS {
            return;
        }

        for at in 0..self.hosts.len() {
            let is_silent = |id: &PartitionId| {
                self.is_in_quarantine(at, *id)
                    && !self.is_recovery_advised(*id)
                    && !self.replica_problems(at, *id).iter().any(|text| text.contains(DISK_SPACE))
            };
            // Without space for a snapshot of the control partition, a broker does not even learn of a replacement.
            let is_isolated = self.probe(at, PartitionId::CONTROL).is_none();
            if self.hosts[at].stays_full && (is_isolated || !record_partitions().iter().any(is_silent)) {
                tracing::info!("the operator adds disk space on host {at}");
                self.hosts[at].stays_full = false;
                self.hosts[at].fs.set_quota(None);
            }
        }
    }

    fn is_in_quarantine(&self, at: usize, id: PartitionId) -> bool {
        let view =
            self.hosts[at].broker.as_ref().and_then(|broker| broker.views.get(&id)?.published.as_ref());
        view.is_some_and(|view| view.quarantined)
    }

    fn trim_most(&mut self, partition: PartitionId) {
        let Some(at) = self.ready_leader(partition) else { return };
        let view = self.hosts[at].broker.as_ref().and_then(|it| it.views.get(&partition)?.published.as_ref());
        let Some(view) = view else { return };
        let before = Offset(view.committed.0 - (view.committed.0 - view.log_start.0) / 4);
        tracing::info!("the operator trims {partition} before {before}");
        self.coverage.counts.add("advised trims", 1);
        self.call_leader(partition, Call::Trim { partition, before, validate_only: false });
    }

    /// What `dd conv=noerror,sync` does: the unreadable blocks become zeros.
    fn copy_unreadable_segments(&mut self, id: PartitionId) {
        for at in 0..self.hosts.len() {
            if !self.replica_problems(at, id).iter().any(|text| text.contains(COPY_SEGMENT)) {
                continue;
            }
            tracing::info!("the operator copies the segments of {id} on host {at}");
            self.crash_as(at, Crash::ProcessDies);

            let fs = &self.hosts[at].fs;
            for path in segments(&**fs, &paths::partition_home(Path::new(ROOT), id)).expect("a log") {
                let bytes = readable_bytes(fs, &path);
                fs.make_readable(&path).expect("the segment exists");
                let file = fs.open(&path, OpenMode::ReadWrite).expect("the segment exists");
                file.write_at(&[IoSlice::new(&bytes)], 0)
                    .and_then(|()| file.sync())
                    .expect("a disk that works");
            }

            self.start(at);
            self.announce_lost_host();
            self.operator.outages.remove(&id);
            self.coverage.counts.add("copied segments", 1);
        }
    }

    /// The first step of `caudal cluster accept-loss`.
    pub(crate) fn give_up_if_missing(&mut self, id: PartitionId) {
        let mut texts = (0..self.hosts.len()).flat_map(|at| self.replica_problems(at, id));
        if texts.any(|text| text.contains(MISSING) && text.contains(ACCEPT_LOSS)) {
            self.coverage.counts.add("missing entries", 1);
            self.try_recovery(id);
        }
    }

    /// A recovery that health keeps advising although the partition has a leader.
    fn recover_if_advised(&mut self, id: PartitionId) {
        let is_advised = self.is_recovery_advised(id) && self.ready_leader(id).is_some();
        let seconds = self.operator.advised.entry(id).or_default();
        *seconds = if is_advised { *seconds + 1 } else { 0 };
        if *seconds >= REPAIR_SECONDS {
            self.try_recovery(id);
        }
    }

    fn ready_leader(&self, id: PartitionId) -> Option<usize> {
        (0..self.hosts.len()).find(|at| self.probe(*at, id).is_some_and(|probe| probe.ready))
    }

    /// The runbooks "Records are corrupt" and "Recover a partition that lost its quorum". The scrub has run before.
    fn end_outage(&mut self, id: PartitionId) {
        let leader = self.ready_leader(id);
        let commits = match self.operator.lost_host {
            // An idle leader has committed everything even if its next write would wait for a follower.
            Some(lost) => has_converged_without(self, lost, id),
            None => leader.and_then(|at| self.probe(at, id)).is_some_and(|probe| probe.commit == probe.last),
        };
        let seconds = self.operator.outages.entry(id).or_default();
        *seconds = if commits { 0 } else { *seconds + 1 };
        // Some operators act before the repairs have had their time, but none before the disks have space.
        if *seconds < 4 + self.seed % 8 || self.hosts.iter().any(|host| host.stays_full) {
            return;
        }

        let has_lost_host = self.operator.lost_host.is_some();
        match leader {
            Some(at) if has_lost_host && !self.replica_problems(at, id).is_empty() => {
                tracing::info!("the operator restarts host {at}, which cannot commit in {id}");
                self.operator.outages.remove(&id);
                self.crash_as(at, Crash::ProcessDies);
                self.start(at);
                self.announce_lost_host();
            }
            None if (has_lost_host || self.is_recovery_advised(id)) && self.may_need_recovery(id) => {
                self.try_recovery(id);
            }
            _ => {}
        }
    }

    /// Guarantee 9: within the budget, only a replica that has lost synced data, together with a second damaged one, needs this.
    fn may_need_recovery(&self, id: PartitionId) -> bool {
        let damaged = self.damage.hosts(id).count();
        if self.copies.is_some() {
            return damaged > 0;
        }
        let mut brokers = self.hosts.iter().flat_map(|host| &host.broker);
        damaged > 1
            && self.operator.outages[&id] >= REPAIR_SECONDS
            && brokers.any(|it| it.closures.contains_key(&id))
    }

    pub(crate) fn announce_lost_host(&mut self) {
        let Some(lost) = self.operator.lost_host else { return };
        for at in 0..self.hosts.len() {
            self.tell(at, &|| ShardInput::Machine(Input::PeerDown(node(lost))));
        }
    }

    /// A dry run, and the recovery if that succeeds.
    fn try_recovery(&mut self, id: PartitionId) {
        let Some(Ok(plan)) = self.call_recover(id, true) else { return };
        self.hinder_recovery(&plan);
        if plan.waits_for.is_some() && self.ready_leader(id).is_some() {
            self.coverage.counts.add("recoveries of a running partition", 1);
        }

        let reachable = self.begin_recovery(id);
        let kept_log = self.examine_kept_log(id, &plan);
        let given_up = self.given_up_by(id, &plan);
        if let Some(Err(_)) = self.call_recover(id, false) {
            return;
        }

        tracing::info!("the operator has recovered {id}: {plan:?}");
        self.note_recovery(reachable);
        self.agreement.acknowledged.forget(&given_up);
        self.continue_from(kept_log);
        // The successor uses the indexes after the end of its log again.
        self.agreement.forget_from(id, Index(0));
        self.agreement.superseded.extend(plan.replicas.iter().map(|survivor| survivor.replica));
        self.operator.outages.remove(&id);
        self.operator.recovered.insert(id);
        if self.operator.lost_host.is_some() && plan.to.len() < self.replication_factor() {
            self.operator.narrowed.insert(id);
        }
        self.coverage.counts.add("recoveries", 1);
    }

    /// `None` if the response waits for a commit.
    fn call_recover(&mut self, id: PartitionId, validate_only: bool) -> Option<Result<Recovery, Refusal>> {
        let topic = catalog(&self.hosts)?.topic_by_id(id.topic)?.name.to_string();
        let call = Call::Recover { topic, partition: id.partition, validate_only, conflict: None };
        let result = match self.call_and_wait(PartitionId::CONTROL, call)? {
            Reply::Control(Ok(state::Reply::Recovered(result))) => result,
            Reply::Control(Err(refusal)) => Err(refusal),
            reply => panic!("{reply:?} is no response to a recovery"),
        };
        Some(result.inspect_err(|refusal| tracing::info!("the recovery of {id} is rejected: {refusal}")))
    }

    /// `None` if the partition has no leader, or its response takes time.
    fn call_and_wait(&mut self, id: PartitionId, call: Call) -> Option<Reply> {
        let at = self.ready_leader(id)?;
        let slot = Slot::default();
        let ticket = self.ticket(at, Waiting::Slot(Rc::clone(&slot)));
        self.input(at, id, ShardInput::Machine(Input::Call(ticket, call)));
        self.round_trip(at);
        self.take_replies(at);
        slot.take()
    }

    /// A broker that comes up makes a sole replica examine its damage again, and an acceptance finds no loss meanwhile.
    /// `maintain` announces all brokers once a second, so the operator tries again just before that.
    pub(crate) fn repeat_acceptances(&mut self) {
        for id in std::mem::take(&mut self.operator.unaccepted) {
            self.accept_reported_losses(id);
        }
    }

    /// What `caudal cluster accept-loss` does.
    fn accept_reported_losses(&mut self, id: PartitionId) {
        let mut lost = Vec::new();
        for at in 0..self.hosts.len() {
            if self.replica_problems(at, id).iter().any(|text| text.contains(ACCEPT_LOSS)) {
                lost.extend(self.reader_at(at, id).into_iter().flat_map(|reader| reader.losses().current));
                if lost.is_empty() {
                    self.operator.unaccepted.insert(id);
                }
            }
        }
        // Within the budget, nothing may be lost.
        if lost.is_empty() || self.copies.is_none() {
            return;
        }

        let Some(catalog) = catalog(&self.hosts) else { return };
        let Some(topic) = catalog.topic_by_id(id.topic) else { return };
        for range in &lost {
            if let Err(why) = self.check_range_destroyed(id, *range) {
                self.wrong.push(format!("health reports a loss in {id}, but {why}: {range:?}"));
            }
        }
        self.agreement.acknowledged.accept_loss(id, &lost);
        let change = accepted_losses::change(topic, id.partition, &self.acceptance(id, lost), Offset(0));
        self.ask_control(Waiting::Other, Request::Annotate(Box::new(change)));
        self.coverage.counts.add("accepted losses", 1);
    }

    /// The acceptance of these offsets, with what the running replicas decide about transactions.
    pub(crate) fn acceptance(&self, id: PartitionId, ranges: Vec<OffsetRange>) -> Acceptance {
        let mut decisions = Vec::new();
        for view in self.hosts.iter().filter_map(|host| host.broker.as_ref()?.views.get(&id)) {
            let end = view.published.as_ref().map(|published| published.high_watermark).unwrap_or_default();
            decisions.extend(view.reader.affected_transactions(id, end).unwrap_or_default());
        }
        Acceptance { ranges, decisions: decisions.into() }
    }

    /// The last step of a recovery, once all brokers are back.
    fn restore_replication(&mut self, id: PartitionId) {
        if self.operator.lost_host.is_some() || !self.operator.narrowed.contains(&id) {
            return;
        }
        let Some(catalog) = catalog(&self.hosts) else { return };
        let Some(placement) = catalog.placement_of(id) else { return };
        let mut to: Vec<_> = placement.wanted().iter().map(|(home, _)| *home).collect();
        if to.len() >= self.replication_factor() {
            self.operator.narrowed.remove(&id);
            return;
        }

        for home in (0..self.hosts.len()).map(node) {
            if !to.contains(&home) && to.len() < self.replication_factor() {
                to.push(home);
            }
        }
        let topic = "t".into();
        let request =
            Request::MovePartition { topic, partition: id.partition, to, rate: None, validate_only: false };
        self.ask_control(Waiting::Other, request);
    }
}
