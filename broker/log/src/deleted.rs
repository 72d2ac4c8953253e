//! Finds out whether another program has deleted, renamed or replaced the file that a log writes.

use super::{Location, Log, Reader};

impl Reader {
    /// Whether that has happened to the newest segment, even if it has been restored since. Blocks if the disk does.
    pub fn is_deleted(&self) -> bool {
        self.shared().segments().active.file.location() != Location::InPlace
    }
}

impl Log {
    /// Whether the active segment's file has to be restored. During a truncation the log may have removed it itself.
    pub(super) fn is_file_missing(&self) -> bool {
        self.cut.is_none() && matches!(self.active.file.location(), Location::Missing(_))
    }

    /// Adds the active segment to the next plan if its file is missing. The round that syncs a file also restores it.
    pub fn restore_if_missing(&mut self) {
        if self.is_file_missing() {
            self.active.mark_dirty();
        }
    }
}
