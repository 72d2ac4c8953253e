//! What a replica has discarded: logs and parts of logs that may hold the last copy of a record (ADR 98).
//!
//! Each one is a directory with the layout of a partition's home. No meta record refers to it, so its name has the only fact that
//! its files lack.

mod reading;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, PartitionId};

pub use self::reading::{DiscardedFile, DiscardedLoan, DiscardedRecords, Survivors};
use crate::disk::present;
use crate::meta::names;
use crate::{Fs, OpenMode, paths};

const UNREADABLE: &str = "unreadable";

/// What is known about a log when it is discarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provenance {
    /// Its entries up to this one are committed.
    Committed(Index),
    /// It could not be opened. Nothing can prove it unnecessary, so it is not read, and stays as long as its topic.
    Unreadable,
}

impl Provenance {
    /// None of its entries is known to be committed.
    pub const UNKNOWN: Provenance = Provenance::Committed(Index(0));
}

/// The discarded logs of one partition, the oldest first.
#[derive(Clone)]
pub struct DiscardedLogs {
    fs: Arc<dyn Fs>,
    partition: PartitionId,
    logs: Vec<(PathBuf, Provenance)>,
}

impl DiscardedLogs {
    /// The partitions that have any.
    ///
    /// # Errors
    /// From the disk.
    pub fn partitions(fs: &dyn Fs, root: &Path) -> io::Result<Vec<PartitionId>> {
        let names = names(fs, &paths::discarded_root(root))?;
        Ok(names.iter().filter_map(|name| paths::discarded_partition(name)).collect())
    }

    /// # Errors
    /// From the disk.
    pub fn list(fs: Arc<dyn Fs>, root: &Path, partition: PartitionId) -> io::Result<DiscardedLogs> {
        let parent = paths::discarded_dir(root, partition);
        let mut numbered = Vec::new();
        for name in names(&*fs, &parent)? {
            if let Some((number, provenance)) = parse_name(&name) {
                numbered.push((number, (parent.join(name), provenance)));
            }
        }

        numbered.sort_by_key(|(number, _)| *number);
        let logs = numbered.into_iter().map(|(_, log)| log).collect();
        Ok(DiscardedLogs { fs, partition, logs })
    }

    pub fn directories(&self) -> Vec<PathBuf> {
        self.logs.iter().map(|(directory, _)| directory.clone()).collect()
    }

    /// The directories of the logs that a repair may read, and that can be proven unnecessary.
    pub fn readable_directories(&self) -> Vec<PathBuf> {
        self.readable().map(|(directory, _)| directory.to_owned()).collect()
    }

    pub fn has_readable(&self) -> bool {
        self.readable().next().is_some()
    }

    /// Whether an operator has deleted one of them.
    pub fn is_outdated(&self) -> bool {
        self.logs.iter().any(|(directory, _)| self.fs.exists(directory).is_ok_and(|exists| !exists))
    }

    /// The size of the files, except those that cannot be opened.
    pub fn bytes(&self) -> u64 {
        self.logs.iter().map(|(directory, _)| bytes_of(&*self.fs, directory)).sum()
    }

    fn readable(&self) -> impl Iterator<Item = (&Path, Index)> {
        self.logs.iter().filter_map(|(directory, provenance)| match provenance {
            Provenance::Committed(commit) => Some((directory.as_path(), *commit)),
            Provenance::Unreadable => None,
        })
    }
}

/// The path for the next discarded log of a partition.
pub(crate) fn next_path(fs: &dyn Fs, parent: &Path, provenance: Provenance) -> io::Result<PathBuf> {
    let taken = names(fs, parent)?;
    let highest = taken.iter().filter_map(|name| parse_name(name)).map(|(number, _)| number).max();
    let number = highest.unwrap_or(0) + 1;
    Ok(parent.join(match provenance {
        Provenance::Committed(commit) => format!("{number}-{commit}"),
        Provenance::Unreadable => format!("{number}-{UNREADABLE}"),
    }))
}

/// Completes the renames of a process that died. Otherwise a power failure could bring a log back in place of its successor.
pub(crate) fn sync_names(fs: &dyn Fs, root: &Path) -> io::Result<()> {
    for partition in DiscardedLogs::partitions(fs, root)? {
        present(fs.sync_dir(&paths::discarded_dir(root, partition)))?;
    }
    Ok(())
}

fn parse_name(name: &str) -> Option<(u64, Provenance)> {
    let (number, rest) = name.split_once('-')?;
    let provenance = match rest {
        UNREADABLE => Provenance::Unreadable,
        commit => Provenance::Committed(Index(commit.parse().ok()?)),
    };
    Some((number.parse().ok()?, provenance))
}

/// The size of a file, or of everything in a directory.
fn bytes_of(fs: &dyn Fs, path: &Path) -> u64 {
    match fs.list(path) {
        Ok(names) => names.iter().map(|name| bytes_of(fs, &path.join(name))).sum(),
        Err(_) => fs.open(path, OpenMode::Read).and_then(|file| file.len()).unwrap_or(0),
    }
}
