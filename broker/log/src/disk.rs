//! The disk thread's work: it runs the rounds of all shards, in the order that keeps the files consistent after a crash.

mod creation;
mod discard;
mod job;
mod job_runner;
mod parallel;
mod preparation;
mod removals;
mod removed;
mod reserve;
mod restore;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;

pub(crate) use self::job::present;
pub use self::job_runner::JobRunner;
pub(crate) use self::parallel::each;
pub use self::removals::{Left, RemovalError, Removals};
use self::restore::Restorer;
use super::journal::{Checkpointer, Journal, JournalConfig, JournalStats};
use super::{Committed, Fatal, File, Fs, LockFile, MetaChange, MetaLog, Round, RoundDone, SyncFile, paths};
use crate::limits::JOURNAL_BLOCK_BYTES_MAX;

/// The disk of one data folder. One thread owns it.
pub struct Disk {
    fs: Arc<dyn Fs>,
    root: PathBuf,
    meta: MetaLog,
    journal: Option<Journal>,
    checkpointer: Checkpointer,
    jobs: JobRunner,
    restorer: Restorer,
    failed: bool,
}

impl Disk {
    /// The disk of the data folder at `root`.
    pub fn new(fs: Arc<dyn Fs>, root: PathBuf, meta: MetaLog) -> Disk {
        let jobs = JobRunner::new(Arc::clone(&fs), &root);
        let restorer = Restorer { lock_file: None, waits: || false };
        let checkpointer = Checkpointer::new(Arc::clone(&fs));
        Disk { fs, root, meta, journal: None, checkpointer, jobs, restorer, failed: false }
    }

    /// Makes the rounds of any number of shards durable together: the meta log is synced once, and so is the journal. The
    /// journal takes about `journal_budget` bytes of their writes. The results say what is left to the caller.
    ///
    /// # Errors
    /// The first write or sync that failed. After it nothing is tried again: neither the rest of these rounds nor any later
    /// one.
    ///
    /// # Panics
    /// A round still has [jobs](Round::take_jobs).
    pub fn commit(&mut self, rounds: Vec<Round>, journal_budget: u64) -> Result<Vec<Committed>, Fatal> {
        assert!(rounds.iter().all(|round| round.jobs.is_empty()), "invariant: jobs run after their round");
        self.guarded(|disk| disk.rounds(rounds, journal_budget))
    }

    /// Commits rounds, and does the rest of their work on this thread too. A running broker uses other threads for that.
    ///
    /// # Errors
    /// As [`Disk::commit`].
    pub fn run(&mut self, mut rounds: Vec<Round>) -> Result<Vec<RoundDone>, Fatal> {
        self.guarded(|disk| {
            let jobs: Vec<_> = rounds.iter_mut().map(Round::take_jobs).collect();
            let committed = disk.rounds(rounds, JOURNAL_BLOCK_BYTES_MAX)?;
            sync_files(&*disk.fs, committed.iter().flat_map(|round| &round.declined))?;
            for sync in committed.iter().flat_map(|round| round.journaled.iter().chain(&round.declined)) {
                disk.restore_if_missing(sync)?;
            }
            let mut done = Vec::with_capacity(committed.len());
            for (round, jobs) in committed.into_iter().zip(jobs) {
                done.push(RoundDone { number: round.number, jobs: disk.jobs.run(jobs)? });
            }
            Ok(done)
        })
    }

    pub fn job_runner(&self) -> JobRunner {
        self.jobs.clone()
    }

    /// From now on, small writes go through the journal, which must have been replayed. Without disk space for it nothing
    /// changes, and the call may be repeated.
    ///
    /// # Errors
    /// As [`Disk::run`].
    pub fn enable_journal(&mut self, config: JournalConfig) -> Result<(), Fatal> {
        self.guarded(|disk| {
            if disk.journal.is_none() {
                disk.restorer.lock_file.as_ref().map_or(Ok(()), LockFile::check)?;
                disk.journal =
                    Journal::open((&disk.fs, &disk.root), config, disk.checkpointer(), disk.restorer.waits)?;
            }
            Ok(())
        })
    }

    /// Begins and ends checkpoints, and syncs the journal's mark. Call it after each round, and several times a second while
    /// the journal has records. Returns whether [`Disk::checkpointer`] may have work.
    ///
    /// # Errors
    /// As [`Disk::run`].
    pub fn maintain_journal(&mut self, now_ms: u64) -> Result<bool, Fatal> {
        self.guarded(|disk| disk.journal.as_mut().map_or(Ok(false), |journal| journal.maintain(now_ms)))
    }

    pub fn checkpointer(&self) -> Checkpointer {
        self.checkpointer.clone()
    }

    /// `None` unless the journal is enabled.
    pub fn journal_stats(&self) -> Option<JournalStats> {
        self.journal.as_ref().map(Journal::stats)
    }

    /// For a clean stop: empties the journal, and syncs the records of the meta log that could wait for another sync.
    /// If logs have been closed, it records that too.
    ///
    /// # Errors
    /// As [`Disk::run`].
    pub fn settle(&mut self) -> Result<(), Fatal> {
        self.check_meta()?;
        self.guarded(|disk| disk.journal.as_mut().map_or(Ok(()), Journal::drain))?;
        self.guarded(|disk| disk.meta.sync().map_err(|e| Fatal::new("sync", "the meta log", e)))?;
        self.guarded(|disk| disk.meta.write_trailer().map_err(|e| Fatal::new("write", "the meta log", e)))?;
        self.check_meta()
    }

    /// Restores the files of the meta log and the journal if another program has deleted them. Every round does that too.
    ///
    /// # Errors
    /// As [`Disk::run`].
    pub fn check_meta(&mut self) -> Result<(), Fatal> {
        self.guarded(|disk| disk.keep_shared_files())
    }

    /// From now on, deleted files are restored only while the data directory has this lock file.
    pub fn set_lock_file(&mut self, lock_file: LockFile) {
        self.restorer.lock_file = Some(lock_file);
    }

    /// Clears away what a crash left and no record refers to. It discards the logs of deleted replicas and earlier generations,
    /// and removes unfinished and outdated snapshots. It runs at the start, before any log is opened. Folders of partitions that
    /// the meta log does not know stay. Then it takes the reserve: disk space that nothing else can fill.
    ///
    /// # Errors
    /// As [`Disk::run`].
    pub fn sweep(&mut self) -> Result<(), Fatal> {
        self.guarded(|disk| disk.jobs.sweep(disk.meta.partitions().iter()))
    }

    /// The work that gives back the disk space of removed files, about `step_bytes` at a time. Only one of these may exist.
    pub fn removals(&self, step_bytes: u64) -> Removals {
        self.jobs.removals(step_bytes)
    }

    /// As [`MetaLog::wait_for_room`].
    pub fn wait_for_room(&mut self, waits: fn() -> bool) {
        self.meta.wait_for_room(waits);
        self.restorer.waits = waits;
    }

    /// The meta log, for reading.
    pub fn meta(&self) -> &MetaLog {
        &self.meta
    }

    /// The meta log, for whatever uses it after this disk.
    pub fn into_meta(self) -> MetaLog {
        self.meta
    }

    fn guarded<T>(&mut self, run: impl FnOnce(&mut Disk) -> Result<T, Fatal>) -> Result<T, Fatal> {
        if self.failed {
            let before = io::Error::other("an earlier write or sync failed");
            return Err(Fatal::file("use", &self.root, before));
        }
        self.failed = true;
        let done = run(self)?;
        self.failed = false;
        Ok(done)
    }

    fn rounds(&mut self, mut rounds: Vec<Round>, journal_budget: u64) -> Result<Vec<Committed>, Fatal> {
        // Release logs first, so that no replay undoes what follows from this round.
        if let Some(journal) = &mut self.journal {
            journal.release(rounds.iter().flat_map(|round| round.releases.iter().copied()).collect())?;
        }

        let changes: Vec<MetaChange> = rounds.iter_mut().flat_map(|round| round.meta.drain(..)).collect();
        self.meta.append(&changes).map_err(|e| Fatal::new("write", "the meta log", e))?;

        // No meta record depends on a write of the same round, so their syncs run at the same time.
        let syncs_meta = changes.iter().any(|change| change.what.must_sync());
        let meta = self.meta.unsynced_file().filter(|_| syncs_meta);
        let segments = rounds.iter().flat_map(|round| &round.sync);
        let declined = match &mut self.journal {
            Some(journal) => journal.sync(segments, meta, journal_budget)?,
            None => sync_together(&*self.fs, segments, [], meta).map(|()| BTreeSet::new())?,
        };
        if syncs_meta {
            self.meta.note_synced().map_err(|e| Fatal::new("sync", "the meta log", e))?;
        }

        // After the syncs: a file that is in place now was in place with everything that this round acknowledges.
        self.keep_shared_files()?;
        let mut results = Vec::with_capacity(rounds.len());
        for round in rounds {
            results.push(self.conclude(round, &declined)?);
        }
        self.jobs.renew_reserve()?;
        Ok(results)
    }

    /// Sorts the segments of a round by what has become of them, and checks those that it has synced itself.
    fn conclude(&self, round: Round, declined: &BTreeSet<PartitionId>) -> Result<Committed, Fatal> {
        let mut journaled = round.sync;
        let is_offered = |sync: &SyncFile| self.journal.is_some() && sync.copy.is_some();
        for synced in journaled.extract_if(.., |sync| !is_offered(sync)) {
            self.restore_if_missing(&synced)?;
        }
        let declined = journaled.extract_if(.., |sync| declined.contains(&sync.partition)).collect();
        Ok(Committed { number: round.number, journaled, declined })
    }

    fn restore_if_missing(&self, sync: &SyncFile) -> Result<(), Fatal> {
        if !sync.is_missing() {
            return Ok(());
        }
        self.keep_in_place(&*sync.file)?;
        // A checkpoint may have been told of an error in the restored file.
        sync.sync()
    }

    fn keep_shared_files(&self) -> Result<(), Fatal> {
        self.keep_in_place(self.meta.file())?;
        self.journal.iter().flat_map(Journal::live_files).try_for_each(|file| self.keep_in_place(file))
    }

    fn keep_in_place(&self, file: &dyn File) -> Result<(), Fatal> {
        self.restorer.keep_in_place(&*self.fs, &self.root, file)
    }
}

/// Syncs each file once, as many at a time as the file system asks for.
///
/// # Errors
/// A sync failed.
pub fn sync_files<'a>(fs: &dyn Fs, files: impl Iterator<Item = &'a SyncFile>) -> Result<(), Fatal> {
    sync_together(fs, files, [], None)
}

/// Like [`sync_files`], and syncs files of the journal and the meta log at the same time.
pub(crate) fn sync_together<'a>(
    fs: &dyn Fs,
    segments: impl Iterator<Item = &'a SyncFile>,
    journal: impl IntoIterator<Item = Arc<dyn File>>,
    meta: Option<Arc<dyn File>>,
) -> Result<(), Fatal> {
    enum Target {
        Journal(Arc<dyn File>),
        Segment(SyncFile),
        Meta(Arc<dyn File>),
    }
    let mut seen = BTreeSet::new();
    let segments = segments.filter(|sync| seen.insert(address(&sync.file))).cloned().map(Target::Segment);
    let targets = journal.into_iter().map(Target::Journal).chain(segments).chain(meta.map(Target::Meta));
    each(fs, targets.collect(), |target| match target {
        Target::Journal(file) => file.sync().map_err(|e| Fatal::new("sync", "the journal", e)),
        Target::Segment(segment) => segment.sync(),
        Target::Meta(file) => file.sync().map_err(|e| Fatal::new("sync", "the meta log", e)),
    })
}

/// A number that differs for any two open files.
fn address(file: &Arc<dyn File>) -> usize {
    Arc::as_ptr(file).cast::<()>() as usize
}

#[cfg(test)]
mod tests;
