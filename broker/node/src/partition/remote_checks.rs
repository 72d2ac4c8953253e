//! What a replica knows about the health of its objects, and which of them it checks next.
//!
//! Nothing here is replicated or stored. Each replica checks for itself before it deletes a local file, so no election or restart
//! can make it delete against evidence that the bucket shows.

use std::collections::BTreeMap;
use std::ops::Range;

use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_log::{ObjectDefect, TierProgress, UploadStatus};

use super::tier_schedule::Backoff;
use super::tiering::first_on_disk;
use crate::event::Now;
use crate::limits::{DEFECT_RECHECK_MS_MIN, DEFECTS_SHOWN, FIRST_SWEEP_INTERVALS, REMOTE_CHECK_VALID_MS};
use crate::tier_event::{CheckCause, TierFailure, TierWork};

/// All times are monotonic, in ms.
#[derive(Default)]
pub(super) struct RemoteChecks {
    /// The first offset that is both retained and on this disk.
    local_from: Offset,
    recheck_ms: u64,
    /// The offsets that were checked for their deletion, and when the last of those checks ended.
    checked: Option<(Range<Offset>, u64)>,
    /// Whether that check stopped at its limit. Its result does not expire while the next one waits for a worker.
    is_partial: bool,
    /// Offsets that a reader could not read, each with whether its check has begun.
    suspects: BTreeMap<Offset, bool>,
    /// By object number, each with the time of its next check.
    defects: BTreeMap<u64, (ObjectDefect, u64)>,
    backoff: Backoff,
    /// Whether the partition's last job was a check. Then the leader's other jobs go first.
    pub(super) had_turn: bool,
}

impl RemoteChecks {
    /// Forgets what no longer matters, and takes in new evidence.
    pub(super) fn observe(
        &mut self,
        now: Now,
        progress: &TierProgress,
        log_start: Offset,
        (is_leader, upload_interval_ms): (bool, u64),
    ) {
        let (head, evidence) = (progress.head.unwrap_or_default(), &progress.evidence);
        let log_start = log_start.max(head.log_start);
        let local_from = first_on_disk(progress).max(log_start);
        self.local_from = local_from;
        self.recheck_ms = upload_interval_ms.saturating_mul(FIRST_SWEEP_INTERVALS).max(DEFECT_RECHECK_MS_MIN);
        let has_expired = |at: u64| !self.is_partial && now.mono_ms > at + REMOTE_CHECK_VALID_MS;
        self.checked.take_if(|(range, at)| range.start > local_from || has_expired(*at));
        self.defects.retain(|number, (defect, due)| {
            if evidence.is_verified {
                *due = 0;
            }
            let is_retained = defect.offsets.end > log_start || *number == head.link.object.number;
            // Only the leader's sweeps would notice that such an object is back.
            is_retained && (is_leader || !is_left_to_sweeps(defect, local_from))
        });
        // Only another check may permit the deletion of records that had a defect. A sweep sees too little: an object that is
        // listed again need not be intact, and an orphan can hide some of the offsets of a lost one.
        if let Some(first) = self.first_defective()
            && let Some((range, _)) = &mut self.checked
        {
            range.end = range.end.min(first);
        }
        self.suspects.extend(evidence.unreadable.iter().map(|offset| (*offset, false)));
        self.suspects.retain(|offset, _| (log_start..head.link.end).contains(offset));
        for (defect, _) in self.defects.values() {
            let known =
                Vec::from_iter(self.suspects.range(defect.offsets.clone()).map(|(offset, _)| *offset));
            for offset in known {
                self.suspects.remove(&offset);
            }
        }
    }

    /// The first local offset whose object is known to be unreadable.
    fn first_defective(&self) -> Option<Offset> {
        let ranges = self
            .defects
            .values()
            .map(|(defect, _)| defect.offsets.start.max(self.local_from)..defect.offsets.end);
        ranges.filter(|range| !range.is_empty()).map(|range| range.start).min()
    }

    /// There is no evidence against the objects of the local records below this offset.
    pub(super) fn unsuspected_to(&self) -> Offset {
        // Until a suspect is checked, it is unknown where its object begins.
        let has_suspect = self.suspects.range(self.local_from..).next().is_some();
        if has_suspect { self.local_from } else { self.first_defective().unwrap_or(Offset(i64::MAX)) }
    }

    /// The objects of the local records below this offset have just been checked.
    pub(super) fn checked_to(&self) -> Offset {
        self.checked.as_ref().map_or(self.local_from, |(range, _)| range.end.max(self.local_from))
    }

    /// The check to begin now, if local retention would delete the files below `wanted_to`. No job may be running.
    pub(super) fn next(&mut self, now: Now, wanted_to: Option<Offset>, applied: Index) -> Option<TierWork> {
        let check = |from, to, cause| TierWork::Check { from, to, cause, applied };
        let deletion = wanted_to.filter(|to| *to > self.checked_to());
        self.is_partial &= deletion.is_some();
        let deletion = deletion.map(|to| check(self.checked_to(), to, CheckCause::Deletion));
        // The newest suspect is the most likely to have a local copy.
        let suspect = self.suspects.keys().last().map(|at| check(*at, at.plus(1), CheckCause::Evidence));
        let mut defects = self.defects.values();
        let defect = defects.find(|(it, due)| now.mono_ms >= *due && !is_left_to_sweeps(it, self.local_from));
        let defect = defect.map(|(ObjectDefect { number, is_missing, offsets, .. }, _)| {
            check(offsets.start, offsets.end, CheckCause::Defect { number: *number, is_missing: *is_missing })
        });
        let work = self.backoff.admit(now, deletion.or(suspect).or(defect))?;
        if let TierWork::Check { from, cause: CheckCause::Evidence, .. } = work {
            self.suspects.insert(from, true);
        }
        Some(work)
    }

    /// Called when a check has read the objects of these offsets. Returns whether it found one missing for the first time.
    pub(super) fn finish(
        &mut self,
        now: Now,
        cause: CheckCause,
        (offsets, is_partial): (Range<Offset>, bool),
        defects: Vec<ObjectDefect>,
    ) -> bool {
        let is_new = defects.iter().any(|it| it.is_missing && !self.defects.contains_key(&it.number));
        match cause {
            CheckCause::Deletion => {
                self.is_partial = is_partial;
                let before = self.checked.take().filter(|(range, _)| range.end == offsets.start);
                self.checked =
                    Some((before.map_or(offsets.start, |(range, _)| range.start)..offsets.end, now.mono_ms));
            }
            // Evidence that arrived during the check needs another one.
            CheckCause::Evidence => {
                self.suspects.retain(|at, has_begun| !(*at == offsets.start && *has_begun))
            }
            CheckCause::Defect { number, .. } => drop(self.defects.remove(&number)),
        }
        self.defects.extend(defects.into_iter().map(|it| (it.number, (it, now.mono_ms + self.recheck_ms))));
        self.backoff.note(now, None);
        is_new
    }

    pub(super) fn fail(&mut self, now: Now, failure: TierFailure) {
        self.backoff.note(now, Some(failure));
    }

    /// A sweep has found all missing objects. New ones are checked at once, which restores those with a local copy.
    pub(super) fn swept(&mut self, defects: Vec<ObjectDefect>) {
        let mut before = std::mem::take(&mut self.defects);
        for defect in defects {
            let due = before.remove(&defect.number).map_or(0, |(_, due)| due);
            self.defects.insert(defect.number, (defect, due));
        }
        self.defects.extend(before.into_iter().filter(|(_, (defect, _))| !defect.is_missing));
    }

    pub(super) fn has_missing(&self) -> bool {
        self.defects.values().any(|(defect, _)| defect.is_missing)
    }

    pub(super) fn report(&self, checks_before_delete: bool, status: &mut UploadStatus) {
        let defects = self.defects.values().map(|(defect, _)| defect);
        status.defective_objects = defects.clone().map(|defect| defect.objects).sum();
        status.defects = defects.take(DEFECTS_SHOWN).cloned().collect();
        status.kept_from = self.first_defective().filter(|_| checks_before_delete);
        let failure = || Some(self.backoff.failure()?.message.clone());
        // After a restart, no check begins until the store is known to have no clone.
        let suspect = || {
            let offset = self.suspects.keys().next()?;
            Some(format!(
                "a read of offset {offset} has found its object missing or damaged: run `caudal remote verify`"
            ))
        };
        status.error = status.error.take().or_else(failure).or_else(suspect);
    }
}

/// No check could restore these objects, and one listing shows whether any of them is back.
fn is_left_to_sweeps(defect: &ObjectDefect, local_from: Offset) -> bool {
    defect.is_missing && defect.offsets.start < local_from && defect.offsets.end <= local_from
}
