//! A directory to which many threads and machines write at once. Its root is never created, because it may be a missing mount.
//!
//! Files are written under a random name in one staging directory and then renamed, so no listing shows a partial file.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::SystemTime;

use uuid::Uuid;

use crate::directory::{self, Unfinished, parent, sync, unless_missing};
use crate::limits::{ABANDONED_AFTER, RENAMES_MAX};

/// The staging directory, below the root.
pub(crate) const STAGING: &str = ".unfinished";

/// A missing root must not be taken for a missing file or an empty directory.
pub(crate) fn check_root(root: &Path) -> io::Result<()> {
    match unless_missing(fs::metadata(root))? {
        Some(found) if found.is_dir() => Ok(()),
        _ => Err(io::Error::other(format!(
            "the directory {} does not exist: mount it, or create it",
            root.display()
        ))),
    }
}

/// Durably creates or replaces a file below `root`.
pub(crate) fn write(root: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let staging = root.join(STAGING);
    create_below(root, &staging)?;
    let staged = staging.join(Uuid::new_v4().to_string());
    let mut file = Unfinished::at(staged.clone())?;
    // Before the write, because abandoned files may be what fills the disk.
    delete_abandoned(&staging, fs::metadata(&staged)?.modified()?);
    file.write(bytes)?;
    file.sync()?;
    for attempt in 1.. {
        match create_below(root, parent(path)).and_then(|()| fs::rename(&staged, path)) {
            Ok(()) => break,
            // A deletion has removed the directory, which was still empty.
            Err(error) if error.kind() == ErrorKind::NotFound && attempt < RENAMES_MAX => {}
            Err(error) => return Err(error),
        }
    }
    // Another writer may have created any of them without syncing it yet.
    let mut directories = parent(path).ancestors().take_while(|it| it.starts_with(root));
    directories.try_for_each(|it| unless_missing(sync(it)).map(drop))
}

fn create_below(root: &Path, path: &Path) -> io::Result<()> {
    if path == root || path.is_dir() {
        return Ok(());
    }
    create_below(root, parent(path))?;
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        created => created,
    }
}

/// Deletes the files of killed writers. `now` is by the file system's clock. A writer that was merely paused fails to rename.
fn delete_abandoned(staging: &Path, now: SystemTime) {
    for path in directory::names(staging).unwrap_or_default().iter().map(|name| staging.join(name)) {
        let modified = fs::metadata(&path).and_then(|found| found.modified());
        if modified.is_ok_and(|time| now.duration_since(time).is_ok_and(|age| age > ABANDONED_AFTER)) {
            drop(fs::remove_file(path));
        }
    }
}
