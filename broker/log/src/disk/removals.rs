//! Gives back the disk space of removed files step by step, while rounds run.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::job::present;
use crate::segment::HEAD_BYTES;
use crate::{Fs, OpenMode};

/// What is left to do after a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Left {
    /// There is more to do at once.
    More,
    /// Only files that are still being read. They must wait.
    InUse,
    /// Nothing.
    Nothing,
}

/// Frees the disk space of removed files.
///
/// Its only state is the folder in which they lie: what one process leaves there, the next one frees.
pub struct Removals {
    fs: Arc<dyn Fs>,
    folder: PathBuf,
    step_bytes: u64,
    /// Paths that were found and are not yet handled, the next one last.
    found: Vec<RemovedPath>,
    in_use: bool,
    failed: Option<RemovalError>,
    /// Tells the disk thread that there may be space again.
    freed: Arc<AtomicBool>,
}

/// A path that cannot be removed.
#[derive(Debug, thiserror::Error)]
#[error("{} is no longer used, but could not be deleted: {source}; delete it manually", path.display())]
pub struct RemovalError {
    path: PathBuf,
    source: io::Error,
}

enum RemovedPath {
    /// A file or a folder.
    Path(PathBuf),
    /// A folder whose content was found, and is handled before it.
    Emptied(PathBuf),
}

impl Removals {
    pub(super) fn new(fs: Arc<dyn Fs>, folder: PathBuf, step_bytes: u64, freed: Arc<AtomicBool>) -> Removals {
        Removals { fs, folder, step_bytes, found: Vec::new(), in_use: false, failed: None, freed }
    }

    /// Frees some space: of one file, and not much more than the bytes of a step.
    ///
    /// # Errors
    /// Something could not be removed. Everything else was, and the next step begins again.
    pub fn step(&mut self) -> Result<Left, RemovalError> {
        let Some(found) = self.found.pop() else { return self.look() };
        let (path, done) = match found {
            RemovedPath::Path(path) => {
                let done = self.remove(&path);
                (path, done)
            }
            RemovedPath::Emptied(path) => {
                let done = match self.fs.remove_dir(&path) {
                    // Something in it is in use, or could not be removed.
                    Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
                    done => done,
                };
                (path, done)
            }
        };
        if let Err(source) = present(done) {
            self.failed.get_or_insert(RemovalError { path, source });
        }
        Ok(Left::More)
    }

    /// Everything that was found is handled: looks for more.
    fn look(&mut self) -> Result<Left, RemovalError> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        if std::mem::take(&mut self.in_use) {
            return Ok(Left::InUse);
        }
        let names = match self.fs.list(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            listed => listed.map_err(|source| RemovalError { path: self.folder.clone(), source })?,
        };
        self.found = names.iter().rev().map(|name| RemovedPath::Path(self.folder.join(name))).collect();
        Ok(if self.found.is_empty() { Left::Nothing } else { Left::More })
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        match self.fs.list(path) {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => return self.cut(path),
            names => {
                let names = names?;
                self.found.push(RemovedPath::Emptied(path.to_owned()));
                self.found.extend(names.iter().rev().map(|name| RemovedPath::Path(path.join(name))));
            }
        }
        Ok(())
    }

    /// Shortens a file by one step, or removes it if it is short. A long one that is in use stays whole: readers hold slices of
    /// it, and the last reader to release it would have to wait for the disk.
    fn cut(&mut self, path: &Path) -> io::Result<()> {
        let file = self.fs.open(path, OpenMode::Read)?;
        // Shortening it would also shorten what an operator keeps under another name.
        let (length, is_linked) = (file.len()?, file.links()? > 1);
        drop(file);
        // A power cut can give a segment its old name back. The next start needs its head to tell that it was removed.
        if length <= self.step_bytes + HEAD_BYTES || is_linked {
            self.fs.remove_file(path)?;
        } else {
            let file = match self.fs.open(path, OpenMode::Alone) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.in_use = true;
                    return Ok(());
                }
                file => file?,
            };
            // At a multiple of the step: a cut elsewhere would clear cached bytes that a socket may still be sending.
            file.set_len((length - 1) / self.step_bytes * self.step_bytes)?;
            // Otherwise the next sync would wait for all steps since the last one.
            file.sync()?;
            self.found.push(RemovedPath::Path(path.to_owned()));
        }
        self.freed.store(true, Ordering::Release);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::DiskFs;

    fn removals(root: &Path) -> Removals {
        Removals::new(Arc::new(DiskFs), root.join("removed"), 4, Arc::default())
    }

    fn file(root: &Path, name: &str) -> PathBuf {
        let path = root.join("removed").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, [&[0; HEAD_BYTES as usize][..], b"0123456789"].concat()).unwrap();
        path
    }

    #[test]
    fn a_hard_link_to_a_removed_file_stays_whole() {
        let dir = tempfile::tempdir().unwrap();
        let (path, kept) = (file(dir.path(), "1/a.log"), dir.path().join("kept"));
        fs::hard_link(&path, &kept).unwrap();
        let mut removals = removals(dir.path());
        while removals.step().unwrap() != Left::Nothing {}
        assert!(!path.exists() && fs::read(kept).unwrap().ends_with(b"0123456789"));
    }

    #[test]
    fn a_large_file_goes_bit_by_bit_and_the_folders_around_it_last() {
        let dir = tempfile::tempdir().unwrap();
        let mut removals = removals(dir.path());
        assert_eq!(removals.step().unwrap(), Left::Nothing, "there is no folder yet");
        let path = file(dir.path(), "7/1/a.log");
        let mut lengths = Vec::new();
        while removals.step().unwrap() == Left::More {
            lengths.extend(fs::metadata(&path).ok().map(|file| file.len() - HEAD_BYTES));
        }
        lengths.dedup();
        assert_eq!(lengths, [10, 8, 4]);
        assert!(removals.freed.load(Ordering::Acquire));
        assert_eq!(fs::read_dir(dir.path().join("removed")).unwrap().count(), 0);
    }

    #[test]
    fn a_large_file_that_is_read_stays_whole_and_holds_nothing_up() {
        let dir = tempfile::tempdir().unwrap();
        let mut removals = removals(dir.path());
        let (held, other) = (file(dir.path(), "1/a.log"), file(dir.path(), "2/b.log"));
        let slice =
            DiskFs.open(&held, OpenMode::Read).unwrap().map(HEAD_BYTES + 10).unwrap().slice(HEAD_BYTES, 10);
        for _ in 0..2 {
            while removals.step().unwrap() == Left::More {}
            assert!(held.exists() && !other.exists());
            assert_eq!(&slice[..], b"0123456789");
        }
        drop(slice);
        while removals.step().unwrap() != Left::Nothing {}
        assert!(!held.exists());
    }
}
