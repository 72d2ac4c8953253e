//! Reads a log back from the disk before other copies of its records are deleted: those in its discarded logs, or the replicas
//! that a move removes without adding any.
//!
//! A verification follows a log that is still being copied. Damage is only noted, and repaired as usual.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId};
use caudal_broker_log::{DiscardedFile, DiscardedLogs, Pace, Reader};
use caudal_broker_node::{LogEvent, Now};

use crate::Shard;
use crate::discards::Available;
use crate::limits::VERIFICATION_STEP_BYTES;
use crate::reading::Work;
use crate::repairs::ByteCounter;

/// The verifications of a shard. One step runs at a time.
#[derive(Default)]
pub(super) struct Verifications {
    all: BTreeMap<PartitionId, Verification>,
    last_number: u64,
    /// Those whose turn has not come yet in this pass.
    waiting: VecDeque<PartitionId>,
    is_running: bool,
    /// How much has been read in this second.
    bytes: usize,
}

struct Verification {
    number: u64,
    /// The committed records before this offset have been read.
    verified_to: Offset,
    /// The last applied entry and the offset after it, from when the replica had first caught up.
    goal: Option<(Index, Offset)>,
    is_complete: bool,
}

/// One step, for another thread.
pub(super) struct VerificationStep {
    number: u64,
    from: Offset,
    until: Offset,
    /// Set if their files are to be listed too.
    discarded: Option<Arc<DiscardedLogs>>,
}

/// The result of a step.
#[derive(Debug, Default)]
pub struct Verified {
    number: u64,
    to: Offset,
    bytes: usize,
    files: Option<Vec<DiscardedFile>>,
}

impl Verifications {
    /// Called when the log, or the copies that depend on it, have changed.
    pub(super) fn cancel(&mut self, partition: PartitionId) {
        self.all.remove(&partition);
    }

    pub(super) fn verified_to(&self, partition: PartitionId) -> Offset {
        self.all.get(&partition).map_or(Offset(0), |verification| verification.verified_to)
    }

    /// Whether the replica has caught up, and everything up to that point is synced and has been read.
    pub(super) fn is_complete(&self, partition: PartitionId) -> bool {
        self.all.get(&partition).is_some_and(|verification| verification.is_complete)
    }
}

impl VerificationStep {
    /// A step that fails gets no further, and is repeated.
    pub(super) fn run(self, reader: &Reader) -> Verified {
        let counter = Arc::new(ByteCounter::default());
        let pace = Arc::clone(&counter) as Arc<dyn Pace>;
        let mut to = self.from;
        while to < self.until && counter.bytes() < VERIFICATION_STEP_BYTES {
            let Ok(Some(next)) = reader.scrub_offset(to, &pace) else { break };
            to = next.min(self.until);
        }

        let files = self.discarded.map(|logs| logs.files()).and_then(io::Result::ok);
        Verified { number: self.number, to, bytes: counter.bytes(), files }
    }
}

impl Shard {
    /// Begins to verify a log, unless that has begun.
    pub(super) fn verify(&mut self, partition: PartitionId) {
        let Verifications { all, last_number, .. } = &mut self.verifications;
        all.entry(partition).or_insert_with(|| {
            *last_number += 1;
            Verification { number: *last_number, verified_to: Offset(0), goal: None, is_complete: false }
        });
    }

    /// Called once a second.
    pub(super) fn look_at_verifications(&mut self, now: Now) {
        let partitions: Vec<PartitionId> = self.verifications.all.keys().copied().collect();
        for &partition in &partitions {
            let has_discarded = matches!(self.discards.available(partition), Available::Logs(_));
            if self.node.awaits_verification(partition) {
                self.report_verified(now, partition);
            } else if !has_discarded {
                self.verifications.cancel(partition);
            }
        }

        self.verifications.bytes = 0;
        if self.verifications.waiting.is_empty() {
            self.verifications.waiting = partitions.into();
        }
        self.begin_next_step();
    }

    /// Lets a move finish once its log needs nothing from the replicas that leave, or an operator has given that up.
    fn report_verified(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get(&partition).filter(|_| self.verifications.is_complete(partition))
        else {
            return;
        };
        let reader = open.log.reader();
        let is_repairing = reader.has_pending_repair(false) || self.repairs.has_failed(partition);
        let is_damaged = !reader.unaccepted_damage().is_empty() || reader.lacks_records();
        // The repair would wait for ever for a stopped broker that is being removed.
        let peers = self.node.repair_peers(partition);
        let is_given_up = peers.is_any_down && !peers.is_any_expected_back;
        if !is_repairing && (!is_damaged || is_given_up) {
            self.log_event(now, partition, LogEvent::Verified);
        }
    }

    fn begin_next_step(&mut self) {
        while !self.verifications.is_running && self.verifications.bytes < VERIFICATION_STEP_BYTES {
            let Some(partition) = self.verifications.waiting.pop_front() else { return };
            if let Some(step) = self.next_step(partition) {
                self.verifications.is_running = true;
                self.work_on(partition, Work::Verify(step));
            }
        }
    }

    /// `None` if there is nothing to read now.
    fn next_step(&mut self, partition: PartitionId) -> Option<VerificationStep> {
        let open = self.logs.get(&partition)?;
        let verification = self.verifications.all.get_mut(&partition)?;
        let applied = self.node.applied(partition);
        if let Some(applied) = applied.filter(|applied| applied.is_caught_up) {
            verification.goal.get_or_insert((applied.index, applied.next_offset));
        }

        // Until the goal is synced, only sealed segments are certain to be on the disk.
        let goal =
            verification.goal.filter(|(index, _)| *index <= open.log.synced()).map(|(_, offset)| offset);
        let sealed = applied.map(|applied| applied.next_offset.min(open.log.sealed_end()));
        let until = goal.or(sealed).unwrap_or_default();
        let from = verification.verified_to;
        verification.is_complete = goal.is_some_and(|goal| goal <= from);

        let discarded = self.discards.unread(partition);
        let has_work = from < until || discarded.is_some();
        has_work.then_some(VerificationStep { number: verification.number, from, until, discarded })
    }

    pub(super) fn verification_step_done(&mut self, partition: PartitionId, verified: Verified) {
        self.verifications.is_running = false;
        self.verifications.bytes += verified.bytes;

        let current = self.verifications.all.get_mut(&partition).filter(|it| it.number == verified.number);
        if let Some(verification) = current {
            let has_advanced = verification.verified_to < verified.to;
            verification.verified_to = verified.to;
            if let Some(files) = verified.files {
                self.discards.set_files(partition, files);
            }
            if has_advanced {
                self.verifications.waiting.push_back(partition);
            }
        }
        self.begin_next_step();
    }
}
