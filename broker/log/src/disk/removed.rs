//! Removing a file in two parts. A job only renames it into one folder; its disk space is freed later, while rounds
//! run ([`Removals`](super::Removals)). A disk needs seconds for a large file, and every sync in that time has to wait.

use std::io;
use std::path::{Path, PathBuf};

use super::job::present;
use crate::{Fs, paths};

/// The folder of removed files.
pub(super) struct Removed {
    folder: PathBuf,
    /// The next free name in it, once it is known.
    next: Option<u64>,
    /// Files were renamed into the folder, and that is not synced: after a power cut they could be back under their old names.
    unsynced: bool,
    /// The same for other directories between which files were renamed.
    also_unsynced: Vec<PathBuf>,
    /// Something was removed since the last [`Removed::has_new`].
    new: bool,
}

impl Removed {
    /// The folder of removed files below a data folder.
    pub(super) fn new(root: &Path) -> Removed {
        Removed {
            folder: paths::removed_dir(root),
            next: None,
            unsynced: false,
            also_unsynced: Vec::new(),
            new: false,
        }
    }

    /// Removes a file. It may already be gone.
    pub(super) fn take_file(&mut self, fs: &dyn Fs, path: &Path) -> io::Result<()> {
        if self.take(fs, path) { Ok(()) } else { present(fs.remove_file(path)) }
    }

    /// Removes a folder with everything in it. It may already be gone.
    pub(super) fn take_dir(&mut self, fs: &dyn Fs, path: &Path) -> io::Result<()> {
        if self.take(fs, path) { Ok(()) } else { present(fs.remove_dir_all(path)) }
    }

    /// Makes sure that old names do not come back after a power cut. Called before something is created, perhaps under such a
    /// name.
    pub(super) fn sync(&mut self, fs: &dyn Fs) -> io::Result<()> {
        if self.unsynced {
            fs.sync_dir(&self.folder)?;
        }
        self.unsynced = false;
        while let Some(directory) = self.also_unsynced.last() {
            present(fs.sync_dir(directory))?;
            self.also_unsynced.pop();
        }
        Ok(())
    }

    /// Makes [`Removed::sync`] cover a directory that a file has left or entered in another way.
    pub(super) fn sync_later(&mut self, directory: &Path) {
        self.also_unsynced.push(directory.to_owned());
    }

    /// Whether something was removed since the last call.
    pub(super) fn has_new(&mut self) -> bool {
        std::mem::take(&mut self.new)
    }

    /// Whether the rename worked. It does not if nothing is there, if the disk has no room for a name, or if the path leads to
    /// another disk. Then the caller removes the file at once.
    fn take(&mut self, fs: &dyn Fs, path: &Path) -> bool {
        let renamed = self.free_name(fs).and_then(|name| fs.rename(path, &name)).is_ok();
        self.unsynced |= renamed;
        self.new |= renamed;
        renamed
    }

    fn free_name(&mut self, fs: &dyn Fs) -> io::Result<PathBuf> {
        let number = match self.next {
            Some(number) => number,
            None => self.first_name(fs)?,
        };
        self.next = Some(number + 1);
        Ok(self.folder.join(number.to_string()))
    }

    /// After all names that an earlier process left there.
    fn first_name(&self, fs: &dyn Fs) -> io::Result<u64> {
        if !fs.exists(&self.folder)? {
            fs.create_dir_all(&self.folder)?;
            self.folder.parent().map_or(Ok(()), |root| fs.sync_dir(root))?;
        }
        let names = fs.list(&self.folder)?;
        Ok(names.iter().filter_map(|name| name.parse::<u64>().ok()).max().map_or(1, |last| last + 1))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::DiskFs;

    #[test]
    fn names_go_on_behind_what_an_earlier_process_left() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        for number in 1..4 {
            let mut removed = Removed::new(dir.path());
            fs::create_dir(&path).unwrap();
            removed.take_dir(&DiskFs, &path).unwrap();
            removed.take_dir(&DiskFs, &path).unwrap();
            assert!(!path.exists() && removed.has_new());
            assert_eq!(fs::read_dir(dir.path().join("removed")).unwrap().count(), number);
        }
    }

    #[test]
    fn what_cannot_be_renamed_goes_at_once() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("removed"), b"no folder").unwrap();
        let (file, folder) = (dir.path().join("f"), dir.path().join("d"));
        fs::write(&file, b"x").unwrap();
        fs::create_dir(&folder).unwrap();
        let mut removed = Removed::new(dir.path());
        removed.take_file(&DiskFs, &file).unwrap();
        removed.take_dir(&DiskFs, &folder).unwrap();
        assert!(!file.exists() && !folder.exists() && !removed.has_new());
        removed.sync(&DiskFs).unwrap();
    }
}
