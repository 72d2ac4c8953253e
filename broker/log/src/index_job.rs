//! The job that makes a log's index files durable, so that a start after a crash need not scan the frames that they describe.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use parking_lot::Mutex;

use super::disk::present;
use super::{Fs, OpenMode, footer, paths};

/// No log waits for this job, so the log may have changed or may be gone when it runs.
pub struct IndexJob {
    pub(crate) partition: PartitionId,
    pub(crate) dir: PathBuf,
    /// Sealed segments whose index files have been written without a sync.
    pub(crate) sealed: Vec<u64>,
    /// The number of the active segment, and its new index file.
    pub(crate) active: Option<(u64, Vec<u8>)>,
    /// Locked while the file is renamed: once the log has cancelled the job, the file cannot appear any more.
    pub(crate) state: Arc<Mutex<IndexJobState>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexJobState {
    Wanted,
    Cancelled,
    Done,
}

impl IndexJob {
    pub(crate) fn run(self, fs: &dyn Fs) -> io::Result<()> {
        if *self.state.lock() == IndexJobState::Cancelled {
            return Ok(());
        }
        for sequence in &self.sealed {
            let file = fs.open(&paths::index_path(&self.dir, *sequence), OpenMode::Read);
            present(file.and_then(|file| file.sync()))?;
        }
        if let Some((sequence, bytes)) = &self.active {
            present(self.replace(fs, *sequence, bytes))?;
        }
        present(fs.sync_dir(&self.dir))?;
        *self.state.lock() = IndexJobState::Done;
        Ok(())
    }

    /// A crash leaves the previous index file or the new one.
    fn replace(&self, fs: &dyn Fs, sequence: u64, bytes: &[u8]) -> io::Result<()> {
        let unfinished = paths::unfinished_index_path(&self.dir);
        let written = footer::write_file(fs, &unfinished, bytes).and_then(|file| file.sync());
        let state = self.state.lock();
        if written.is_ok() && *state == IndexJobState::Wanted {
            return fs.rename(&unfinished, &paths::index_path(&self.dir, sequence));
        }
        drop(state);
        // Otherwise the next job overwrites it.
        let _ = fs.remove_file(&unfinished);
        written
    }
}
