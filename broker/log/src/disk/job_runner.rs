//! Runs jobs on any thread, so that no round waits for the creation or removal of a file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use caudal_broker_base::ids::PartitionId;
use parking_lot::Mutex;

use super::removed::Removed;
use super::reserve::Reserve;
use super::{Removals, job, present};
use crate::{Fatal, Fs, Job, JobDone, PartitionMeta, discarded, paths};

/// The jobs of one data directory. Clones share their state, and run one list of jobs at a time.
#[derive(Clone)]
pub struct JobRunner {
    fs: Arc<dyn Fs>,
    root: PathBuf,
    /// Set when removed files have given their space back.
    freed: Arc<AtomicBool>,
    state: Arc<Mutex<State>>,
}

struct State {
    reserve: Reserve,
    removed: Removed,
    failed: bool,
}

impl JobRunner {
    pub(super) fn new(fs: Arc<dyn Fs>, root: &Path) -> JobRunner {
        let state = State { reserve: Reserve::new(root), removed: Removed::new(root), failed: false };
        JobRunner { fs, root: root.to_owned(), freed: Arc::default(), state: Arc::new(Mutex::new(state)) }
    }

    /// Runs jobs in order. The round that they were planned with must be complete, because a job may remove files that only its
    /// meta records make obsolete.
    ///
    /// # Errors
    /// A write or sync failed. No job runs after that.
    pub fn run(&self, jobs: Vec<Job>) -> Result<Vec<JobDone>, Fatal> {
        let state = &mut *self.state.lock();
        if std::mem::replace(&mut state.failed, true) {
            return Err(Fatal::file("use", &self.root, io::Error::other("an earlier write or sync failed")));
        }
        self.take_reserve_if_freed(state)?;
        let done = job::run_all(&self.fs, &self.root, (&mut state.reserve, &mut state.removed), jobs)?;
        state.failed = false;
        Ok(done)
    }

    /// Whether `JobRunner::removals` has got more to do since the last call.
    pub fn has_removed(&self) -> bool {
        self.state.lock().removed.has_new()
    }

    pub(super) fn removals(&self, step_bytes: u64) -> Removals {
        Removals::new(
            Arc::clone(&self.fs),
            paths::removed_dir(&self.root),
            step_bytes,
            Arc::clone(&self.freed),
        )
    }

    /// Renews the reserve before producers can fill the space that was freed. It does not wait for jobs that are running.
    pub(super) fn renew_reserve(&self) -> Result<(), Fatal> {
        match self.state.try_lock() {
            Some(mut state) => self.take_reserve_if_freed(&mut state),
            None => Ok(()),
        }
    }

    /// See [`Disk::sweep`](super::Disk::sweep).
    pub(super) fn sweep<'a>(
        &self,
        partitions: impl Iterator<Item = (&'a PartitionId, &'a PartitionMeta)>,
    ) -> Result<(), Fatal> {
        let state = &mut *self.state.lock();
        discarded::sync_names(&*self.fs, &self.root)
            .map_err(|e| Fatal::file("sync", &paths::discarded_root(&self.root), e))?;
        for (partition, meta) in partitions {
            job::sweep(&*self.fs, &self.root, (&mut state.reserve, &mut state.removed), *partition, meta)
                .map_err(|e| Fatal::file("sweep", &paths::partition_home(&self.root, *partition), e))?;
        }
        // A process that died may not have synced what it removed. After a power cut, a truncated segment could come back
        // and count as the successor of entries that were acknowledged since.
        let removed = paths::removed_dir(&self.root);
        present(self.fs.sync_dir(&removed)).map_err(|e| Fatal::file("sync", &removed, e))?;
        self.take_reserve(state)
    }

    fn take_reserve_if_freed(&self, state: &mut State) -> Result<(), Fatal> {
        if self.freed.swap(false, Ordering::Acquire) { self.take_reserve(state) } else { Ok(()) }
    }

    fn take_reserve(&self, state: &mut State) -> Result<(), Fatal> {
        let taken = state.reserve.take(&*self.fs);
        taken.map_err(|e| Fatal::file("allocation", &paths::reserve_path(&self.root), e))
    }
}
