//! What a log asks of a round, and what it does when the round is done.
//!
//! A log has one plan at a time. Its jobs may outlast the plan, so that no write waits for a file that is needed much later.

use caudal_broker_base::ids::{Index, Term};

use super::Log;
use super::journaling::Journaled;
use super::roll::Next;
use crate::limits::{DURABLE_MARK_LAG_MS, PREPARE_RETRY_MS, SEGMENT_EMPTY_BYTES, SEGMENT_FIRST_BYTES};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::{EarlierProducers, Fatal, Job, JobDone, MetaChange, MetaField, Provenance, Round, footer};

/// The durable mark, as it is in the meta log or will be after the round in flight.
pub(crate) struct Mark {
    /// The last of the terms that this log has stored in the meta log since it was opened or truncated.
    pub(crate) stored_term: Option<Term>,
    /// The highest index that a record of the meta log may contain.
    pub(crate) recorded: Index,
    /// When it was last written, in ms.
    pub(crate) last_ms: i64,
    /// It must be written with the next round.
    pub(crate) due: bool,
}

/// The producers before the log's new beginning, until they are written to a file. Until then the files that name them stay.
pub(crate) struct ProducersBefore {
    pub(crate) producers: EarlierProducers,
    /// When the disk had no room for them, in ms.
    pub(crate) refused_ms: Option<i64>,
}

/// What the round in flight does for this log.
#[derive(Default)]
pub(crate) struct Planned {
    /// The synced segment, how many writes it had, and the last entry that the sync covers.
    sync: Option<(u64, u64, Index)>,
    /// The truncation for which the round lowers the mark and removes segments.
    cut: Option<Index>,
    /// The journal releases the log.
    releases: bool,
    /// The truncation removes files, so the plan is done only when its jobs are.
    removes_files: bool,
}

/// A job whose result has not arrived.
#[derive(Clone, Copy)]
pub(crate) struct PendingJob {
    kind: PlannedJob,
    /// When it was planned, in ms.
    planned_ms: i64,
}

#[derive(Clone, Copy)]
enum PlannedJob {
    Prepare {
        sequence: u64,
    },
    /// For a log that will begin at this index.
    Producers {
        first: Index,
    },
    Remove,
}

/// Whether the disk was full so recently that it is too early to try again.
fn is_too_soon(refused_ms: i64, now_ms: i64) -> bool {
    now_ms.saturating_sub(refused_ms).saturating_abs() < PREPARE_RETRY_MS
}

impl Planned {
    /// Entries after `index` were truncated while the round ran: its sync does not cover their replacements.
    pub(super) fn limit_sync(&mut self, index: Index) {
        if let Some((_, _, synced)) = &mut self.sync {
            *synced = (*synced).min(index);
        }
    }
}

impl Log {
    /// Whether the next round has urgent work for this log. What can wait is left out: the durable mark, and a next segment or
    /// producers for which there was no room. A round that is planned about once a second includes them.
    pub fn has_work(&self) -> bool {
        !self.active.is_clean()
            || self.cut.is_some()
            || (self.start_changed || !self.removals.is_empty())
                && !self.lacks_room()
                && !self.writes_producers()
            || self.wants_seal()
            || (matches!(self.next, Next::None) && self.wants_next(0))
    }

    /// Adds this log's work to the next round. [`Log::plan_done`] must be called before the next plan.
    pub fn plan(&mut self, now_ms: i64, round: &mut Round) {
        let mut planned = Planned { releases: self.plan_release(round), ..Planned::default() };
        self.plan_mark(now_ms, round);
        if let Some(before) = &self.producers_before {
            if !self.writes_producers() && !before.refused_ms.is_some_and(|at_ms| is_too_soon(at_ms, now_ms))
            {
                let producers = before.producers.clone();
                round.jobs.push(Job::Producers { partition: self.partition, start: self.start, producers });
                self.await_job(PlannedJob::Producers { first: self.start.first_index }, now_ms);
            }
        } else if self.start_changed {
            round.meta.push(self.change(MetaField::Start(self.start)));
            self.start_changed = false;
        }
        if self.needs_sync() {
            planned.sync = Some((self.active.sequence, self.active.writes(), self.written()));
            self.plan_sync(round);
            self.small_syncs.planned(now_ms);
        }
        self.plan_cut(now_ms, round, &mut planned);
        if !self.removals.is_empty() && self.producers_before.is_none() {
            let files = std::mem::take(&mut self.removals);
            round.jobs.push(Job::Remove { partition: self.partition, files, lasting: false });
            self.await_job(PlannedJob::Remove, now_ms);
        }
        if self.wants_next(now_ms) {
            self.plan_next(now_ms, round);
        }
        self.planned = Some(planned);
        self.reserved = 0;
    }

    /// The last plan is done, and so are all jobs. `jobs` has their results, in order.
    ///
    /// # Errors
    /// A write failed that had waited for the round, or the jobs are not those of the plan.
    pub fn round_done(&mut self, jobs: &[JobDone]) -> Result<(), Fatal> {
        if self.pending_jobs.len() != jobs.len() {
            return Err(self.broken("a round is done that was not planned"));
        }
        for job in jobs {
            self.note_job(job)?;
        }
        self.plan_done()
    }

    /// Whether [`Log::plan_done`] must wait for jobs. A truncation may not overwrite entries while files with their successors
    /// exist.
    pub fn plan_awaits_jobs(&self) -> bool {
        self.planned.as_ref().is_some_and(|planned| planned.removes_files) && !self.pending_jobs.is_empty()
    }

    /// The sync, the release and the meta changes of the last plan are done.
    ///
    /// # Errors
    /// A write failed that had waited for them.
    ///
    /// # Panics
    /// The plan [awaits jobs](Log::plan_awaits_jobs).
    pub fn plan_done(&mut self) -> Result<(), Fatal> {
        assert!(!self.plan_awaits_jobs(), "invariant: a truncation follows the removal of its files");
        let planned = self.planned.take().unwrap_or_default();
        if planned.releases {
            self.journaled = Journaled::No;
        }
        if let Some((sequence, writes, synced)) = planned.sync {
            if sequence == self.active.sequence {
                self.active.synced(writes);
            }
            self.synced = self.synced.max(synced);
        }
        if planned.cut.is_some() && planned.cut == self.cut.as_ref().map(|cut| cut.from) {
            return self.carry_out_cut();
        }
        self.advance()
    }

    /// The oldest pending job is done.
    ///
    /// # Errors
    /// A write failed that had waited for it, or no job is pending.
    pub fn job_done(&mut self, done: &JobDone) -> Result<(), Fatal> {
        self.note_job(done)?;
        self.advance()
    }

    fn note_job(&mut self, done: &JobDone) -> Result<(), Fatal> {
        let Some(PendingJob { kind, planned_ms }) = self.pending_jobs.pop_front() else {
            return Err(self.broken("a job is done that was not planned"));
        };
        match (kind, done) {
            (PlannedJob::Prepare { sequence }, JobDone::Done) => self.take_prepared(sequence),
            (PlannedJob::Prepare { .. }, JobDone::NoSpace) => self.next = Next::Refused { at_ms: planned_ms },
            (PlannedJob::Producers { first }, JobDone::Done) if first == self.start.first_index => {
                self.producers_before = None;
            }
            (PlannedJob::Producers { .. }, JobDone::NoSpace) => {
                if let Some(before) = &mut self.producers_before {
                    before.refused_ms = Some(planned_ms);
                }
            }
            (PlannedJob::Producers { .. } | PlannedJob::Remove, _) => {}
        }
        Ok(())
    }

    fn await_job(&mut self, kind: PlannedJob, planned_ms: i64) {
        self.pending_jobs.push_back(PendingJob { kind, planned_ms });
    }

    fn writes_producers(&self) -> bool {
        self.pending_jobs.iter().any(|job| matches!(job.kind, PlannedJob::Producers { .. }))
    }

    /// A segment that waits only to be sealed gets its turn when the sync is done.
    pub(super) fn needs_sync(&self) -> bool {
        !self.active.is_clean() || self.wants_seal()
    }

    /// Writes the last durable mark; by then everything is synced. It also writes the active segment's index file, so that the
    /// next start need not scan durable frames. A log whose file has only one page gets none.
    pub fn close(&mut self, round: &mut Round) {
        self.indexing.cancel();
        self.mark.due = true;
        self.plan_mark(self.mark.last_ms, round);
        if self.is_file_missing() {
            round.sync.push(self.sync_file());
        }
        let contents = &self.active.contents;
        let whole = !self.lost_end && self.cut.is_none() && contents.tip.index <= self.synced;
        let empty = self.active.allocated() <= SEGMENT_EMPTY_BYTES && contents.max_timestamp.is_none();
        if whole && !empty && self.lists_all_damage(contents) {
            footer::write(&*self.fs, &self.dir, &self.header(self.active.sequence), contents);
        }
    }

    fn change(&self, what: MetaField) -> MetaChange {
        MetaChange { partition: self.partition, what }
    }

    /// Whether old segments cannot be removed because the disk has no room for the file of producers.
    fn lacks_room(&self) -> bool {
        self.producers_before.as_ref().is_some_and(|before| before.refused_ms.is_some())
    }

    /// Whether the active segment can be sealed as soon as the round is done.
    pub(super) fn wants_seal(&self) -> bool {
        self.roll && self.next.is_ready() && !self.active.contents.is_empty() && self.cut.is_none()
    }

    fn wants_mark(&self, now_ms: i64) -> bool {
        self.synced > self.mark.recorded
            && (self.mark.due
                || self.index_needs_mark()
                || now_ms.saturating_sub(self.mark.last_ms).saturating_abs() >= DURABLE_MARK_LAG_MS)
    }

    /// The mark covers only syncs that were complete before the round.
    fn plan_mark(&mut self, now_ms: i64, round: &mut Round) {
        if self.wants_mark(now_ms) {
            let (index, term) = (self.synced, self.term_of(self.synced));
            round.meta.push(self.change(MetaField::Durable { index, term }));
            if self.mark.stored_term != Some(term) {
                round.meta.push(self.change(self.terms_to_store(index)));
            }
            self.mark = Mark { recorded: index, last_ms: now_ms, due: false, stored_term: Some(term) };
        }
    }

    fn plan_cut(&mut self, now_ms: i64, round: &mut Round, planned: &mut Planned) {
        let Some(cut) = &self.cut else { return };
        let (from, index) = (cut.from, cut.from.prev());
        if self.mark.recorded >= from {
            let term = self.term_of(index);
            round.meta.push(self.change(MetaField::LowerDurable { index, term }));
            self.mark.recorded = index;
            self.mark.stored_term = None;
        }
        planned.removes_files = !cut.files.is_empty() || cut.kept.is_some();
        let later_files = cut.files.clone();
        if let Some(what) = cut.kept.clone() {
            round.jobs.push(Job::Discard {
                partition: self.partition,
                what,
                provenance: Provenance::UNKNOWN,
            });
            self.await_job(PlannedJob::Remove, now_ms);
        }
        for files in later_files {
            round.jobs.push(Job::Remove { partition: self.partition, files, lasting: true });
            self.await_job(PlannedJob::Remove, now_ms);
        }
        planned.cut = Some(from);
    }

    /// The next segment is created when the active one is half full, or must be sealed.
    fn wants_next(&self, now_ms: i64) -> bool {
        let asked = match self.next {
            Next::None => false,
            Next::Refused { at_ms } => is_too_soon(at_ms, now_ms),
            Next::Preparing | Next::Ready(_) => true,
        };
        let contents = &self.active.contents;
        let due = (self.roll && !contents.is_empty()) || contents.end >= self.limit() / 2;
        !asked && due && self.cut.is_none() && !self.lost_end && !self.is_quarantined
    }

    fn plan_next(&mut self, now_ms: i64, round: &mut Round) {
        let sequence = self.active.sequence + 1;
        let limit = self.limit().max(SEGMENT_HEADER_BYTES);
        let first = SEGMENT_FIRST_BYTES.min(limit);
        // If the active segment was filled, the next one probably will be, and gets the same size. After a refusal it gets the
        // smallest size.
        let bytes = match self.next {
            Next::Refused { .. } => first,
            _ if self.active.contents.end >= limit / 2 => self.active.allocated().clamp(first, limit),
            _ => first,
        };
        let (partition, generation) = (self.partition, self.start.generation);
        round.jobs.push(Job::Prepare { partition, generation, sequence, bytes });
        self.await_job(PlannedJob::Prepare { sequence }, now_ms);
        self.next = Next::Preparing;
    }
}
