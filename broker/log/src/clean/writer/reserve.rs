//! Disk space for one clean file that is taken in advance: on a full disk, the cleaner needs space to free space.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::{File, Fs, OpenMode, is_no_space};

/// The cleaners share the reserve. Without this lock, one could extend it after another had turned it into a clean file.
static IN_USE: Mutex<()> = Mutex::new(());

/// Makes the reserve at least this large, if the disk has the space.
pub(super) fn take(fs: &dyn Fs, reserve: &Path, bytes: u64) {
    let _in_use = IN_USE.lock();
    let file = fs.open(reserve, OpenMode::ReadWrite).or_else(|_| fs.open(reserve, OpenMode::CreateNew));
    // Cleaning works without a reserve, and reports a full disk itself.
    let _ = file.and_then(|file| if file.len()? < bytes { file.allocate(bytes) } else { Ok(()) });
}

/// Allocates space for a file that was just created at `path`. If the disk is full, the reserve takes the file's place.
pub(super) fn use_if_full(
    fs: &dyn Fs,
    created: io::Result<Arc<dyn File>>,
    path: &Path,
    bytes: u64,
    reserve: &Path,
) -> io::Result<Arc<dyn File>> {
    let is_full = match &created {
        Ok(file) => file.allocate(bytes).is_err_and(|error| is_no_space(&error)),
        Err(error) => is_no_space(error),
    };
    let _in_use = is_full.then(|| IN_USE.lock());
    if !is_full || fs.rename(reserve, path).is_err() {
        // What remains may be small enough to fit.
        return created;
    }
    // The reserve's name must not come back after a power failure, because the file will hold records. A rename is
    // durable only once both directories are synced.
    for directory in [path.parent(), reserve.parent()].into_iter().flatten() {
        fs.sync_dir(directory)?;
    }
    fs.open(path, OpenMode::ReadWrite)
}
