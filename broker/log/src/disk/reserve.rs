//! Disk space that is taken in advance. Before files can be removed, something may have to be written: on a full disk that
//! would be impossible.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use caudal_broker_fs::is_out_of_descriptors;

use super::job::present;
use crate::limits::RESERVE_BYTES;
use crate::{Fs, OpenMode, footer, is_no_space, paths};

/// The reserved space: a file whose content means nothing.
pub(super) struct Reserve {
    path: PathBuf,
    taken: bool,
}

impl Reserve {
    /// The reserve of a data folder; it is not taken yet.
    pub(super) fn new(root: &Path) -> Reserve {
        Reserve { path: paths::reserve_path(root), taken: false }
    }

    /// Takes the space, if it is not taken yet and the disk has it.
    pub(super) fn take(&mut self, fs: &dyn Fs) -> io::Result<()> {
        match self.try_take(fs) {
            // The next removal tries again.
            Err(error) if is_out_of_descriptors(&error) => Ok(()),
            taken => taken,
        }
    }

    fn try_take(&mut self, fs: &dyn Fs) -> io::Result<()> {
        if self.taken {
            return Ok(());
        }
        if fs.exists(&self.path)? {
            let file = fs.open(&self.path, OpenMode::ReadWrite)?;
            self.taken = file.len()? == RESERVE_BYTES;
            if self.taken {
                file.keep_room();
                return Ok(());
            }
            // A process died while it was writing into the file.
            fs.remove_file(&self.path)?;
        }
        let made = fs.open(&self.path, OpenMode::CreateNew).and_then(|file| {
            file.allocate(RESERVE_BYTES)?;
            file.sync()
        });
        match made {
            Ok(()) => self.taken = true,
            Err(error) if is_no_space(&error) => return present(fs.remove_file(&self.path)),
            Err(error) => return Err(error),
        }
        self.path.parent().map_or(Ok(()), |folder| fs.sync_dir(folder))
    }

    /// Frees the space for a log whose creation frees more. Returns whether it was taken.
    pub(super) fn release(&mut self, fs: &dyn Fs) -> io::Result<bool> {
        if !std::mem::take(&mut self.taken) {
            return Ok(false);
        }
        present(fs.remove_file(&self.path)).map(|()| true)
    }

    /// Writes a whole file, durably. If the disk has no other space, it is written into the reserve, which is used up then.
    pub(super) fn write(&mut self, fs: &dyn Fs, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let full = match footer::write_whole(fs, path, bytes) {
            Err(error) if is_no_space(&error) => error,
            written => return written,
        };
        // Only a file that was never written into has the full length.
        if !self.taken || bytes.len() as u64 >= RESERVE_BYTES {
            return Err(full);
        }
        self.taken = false;
        let file = fs.open(&self.path, OpenMode::ReadWrite)?;
        file.write_at(&[IoSlice::new(bytes)], 0)?;
        file.set_len(bytes.len() as u64)?;
        file.sync()?;
        fs.rename(&self.path, path)?;
        [path.parent(), self.path.parent()].into_iter().flatten().try_for_each(|folder| fs.sync_dir(folder))
    }
}
