//! Takes a damaged replica out of its Raft group, and lets it return after the repair (ADR 73).

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::mark;
use caudal_broker_log::{Job, MetaField, PartitionMeta, Reader, Recovered, Stretch};
use caudal_broker_node::{LogEvent, Now};

use crate::{Owner, Shard};

/// What a log that is opened again inherits.
pub(super) struct Reopening {
    /// The log that is closed, for its known damage. A scrub can still add to that.
    previous: Option<Reader>,
    repaired: Option<Stretch>,
    /// Whether this damage quarantines it even if the opening finds no hole.
    leaves_raft: bool,
}

impl Shard {
    /// Called for every log that has been opened, before its replica starts.
    pub(crate) fn quarantine_if_damaged(
        &mut self,
        partition: PartitionId,
        meta: &mut PartitionMeta,
        recovered: &mut Recovered,
    ) {
        recovered.log.note_holes(&recovered.holes);
        let known = self.repairs.state(partition).reopening.take();
        let is_mark_exact = known.is_some() || recovered.is_mark_exact;
        if let Some(Reopening { previous: Some(previous), repaired, .. }) = &known {
            recovered.log.inherit_damage(previous, repaired.as_ref());
        }
        let is_successor = self.may_give_up(partition, meta, &recovered.log);
        if self.repairs.state(partition).held.is_some() {
            recovered.log.quarantine_for_recovery();
        } else if is_successor
            || known.is_some_and(|known| known.leaves_raft)
            || recovered.needs_quarantine(meta)
        {
            recovered.log.quarantine();
        }
        if !recovered.log.is_quarantined() || !recovered.log.is_damaged() {
            return;
        }
        mark!("quarantine: a log is opened with damage");
        let topic = self.logs.topic(&partition).name;
        tracing::warn!(%partition, %topic, "the replica is damaged, and cannot vote or lead until it has been repaired");
        // A round raises the durable mark to the end of the log, so that the next opening can trust an index file.
        self.touched.insert(partition);
        if recovered.log.may_be_cut_short() && !is_mark_exact && !is_successor && !meta.doubtful_tail {
            mark!("quarantine: the tail is doubtful");
            tracing::warn!(%partition, %topic, "the damage may include the end of the log: the replica will not vote until it has heard from a leader, or from all other replicas");
            // The jobs that change its files run after this change is durable.
            meta.doubtful_tail = true;
            self.change(partition, MetaField::DoubtfulTail(true));
        }
    }

    /// Quarantines a running replica whose damage cannot be repaired while Raft changes its log.
    pub(crate) fn begin_quarantine(&mut self, now: Now, partition: PartitionId) {
        if self.logs.get(&partition).is_some() {
            mark!("quarantine: a running replica leaves Raft");
            self.reopen_after_round(now, partition, None, true);
        }
    }

    /// Lets a held replica return, unless its log opens with a hole.
    pub(super) fn end_quarantine(&mut self, now: Now, partition: PartitionId) {
        self.reopen_after_round(now, partition, None, false);
    }

    /// Called before a successor takes over a log. It must know the damage that an opening does not find.
    pub(crate) fn hand_over_damage(&mut self, partition: PartitionId) {
        let previous = self.logs.get(&partition).map(|open| open.log.reader());
        let earlier = self.repairs.state(partition).reopening.take();
        self.repairs.remove(partition);

        let reopening = earlier.unwrap_or(Reopening { previous, repaired: None, leaves_raft: false });
        self.repairs.state(partition).reopening = Some(Reopening { leaves_raft: false, ..reopening });
    }

    pub(super) fn reopen_after_repair(&mut self, now: Now, partition: PartitionId, repaired: &Stretch) {
        if self.logs.get(&partition).is_some() {
            self.reopen_after_round(now, partition, Some(*repaired), false);
        }
    }

    /// Opens a log again once its meta changes are durable, because the replica then relies on its stored term and vote.
    fn reopen_after_round(
        &mut self,
        now: Now,
        partition: PartitionId,
        repaired: Option<Stretch>,
        leaves_raft: bool,
    ) {
        let previous = self.logs.get(&partition).map(|open| open.log.reader());
        self.repairs.state(partition).reopening = Some(Reopening { previous, repaired, leaves_raft });
        // With an exact durable mark, the opening cannot take a damaged entry for a torn write.
        if let Some(open) =
            self.logs.get(&partition).filter(|open| open.log.synced().0 > open.meta.durable_index)
        {
            let index = open.log.synced();
            let terms = open.log.terms_to_store(index);
            self.change(partition, MetaField::Durable { index, term: open.log.term_of(index) });
            self.change(partition, terms);
        }
        // A log is not opened while it has a job, and jobs follow their round.
        self.job(Owner::Nobody, Job::Remove { partition, files: Vec::new(), lasting: false });
        self.log_event(now, partition, LogEvent::Reopen);
    }

    pub(super) fn request_replacement(&mut self, now: Now, partition: PartitionId, is_requested: bool) {
        let was_requested =
            std::mem::replace(&mut self.repairs.state(partition).is_irreparable, is_requested);
        if is_requested {
            mark!("quarantine: an irreparable replica is replaced");
            let topic = self.logs.topic(&partition).name;
            if !was_requested {
                tracing::warn!(%partition, %topic, "the damaged replica cannot be repaired, and is replaced with a copy of the intact ones");
            }
        }
        self.log_event(now, partition, LogEvent::Irreparable(is_requested));
    }
}
