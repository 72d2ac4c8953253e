//! Reads a clean file without its log, for `caudal log` and for a log whose meta record is lost.

use std::io;
use std::path::Path;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;

use super::file::{Batches, CleanFile, Unreadable};
use super::format::{StoredBatch, Summary};
use crate::{Fs, OffsetRange, Pace, paths};

/// A clean file that is open. Its items are its batches, and the offsets that are damaged.
pub struct CleanFileContents {
    pub summary: Summary,
    file: Arc<CleanFile>,
    batches: Batches,
}

impl CleanFileContents {
    /// Reads the whole file. Returns whether one of the two copies of its summary or of a block header is damaged.
    ///
    /// # Errors
    /// From the disk, or from `pace`.
    pub fn has_damaged_copy(&self, fs: &dyn Fs, pace: &Arc<dyn Pace>) -> io::Result<bool> {
        self.file.scrub(fs, pace)?;
        Ok(self.file.is_degraded())
    }
}

/// Opens a clean file.
///
/// # Errors
/// From the disk; `InvalidData` if neither copy of the summary can be read.
pub fn inspect_clean_file(fs: &dyn Fs, path: &Path) -> io::Result<CleanFileContents> {
    let file =
        CleanFile::open(fs, path)?.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let (summary, loaded) = (file.summary.clone(), Arc::new(file.load(fs)?));
    let file = Arc::new(file);
    let batches = Batches::new(Arc::clone(&file), loaded, Offset(summary.first), Offset(summary.next));
    Ok(CleanFileContents { summary, file, batches })
}

impl Iterator for CleanFileContents {
    type Item = io::Result<Result<StoredBatch, OffsetRange>>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(match self.batches.next()? {
            Ok(batch) => Ok(Ok(batch)),
            Err(Unreadable::Damaged(range)) => Ok(Err(range)),
            Err(Unreadable::Io(error)) => Err(error),
        })
    }
}

/// The lowest offset that a clean file in a partition's directory covers; 0 if the summary of one is damaged.
pub(crate) fn first_clean_offset(fs: &dyn Fs, home: &Path, names: &[String]) -> io::Result<Option<Offset>> {
    let mut lowest: Option<i64> = None;
    for name in names.iter().filter(|name| paths::clean_number(name).is_some()) {
        let first = CleanFile::open(fs, &home.join(name))?.map_or(0, |file| file.summary.first);
        lowest = Some(lowest.map_or(first, |lowest| lowest.min(first)));
    }
    Ok(lowest.map(Offset))
}
