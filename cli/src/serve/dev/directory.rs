//! The temporary directory of `caudal dev`. It is locked while its process lives, so that a later run can remove it after a SIGKILL.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::clock;
use crate::failure::Failure;

const PREFIX: &str = "caudal-dev-";

/// A newer directory may belong to a run that has not locked it yet.
const ABANDONED_MS: i64 = 60_000;

const REMOVAL_ATTEMPTS: usize = 20;

pub(super) struct Directory {
    path: PathBuf,
    _lock: File,
}

impl Directory {
    pub(super) fn create() -> Result<Directory, Failure> {
        let parent = std::env::temp_dir();
        remove_abandoned(&parent);
        let create = || -> io::Result<Directory> {
            let name = format!(
                "{PREFIX}{:016x}",
                getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?
            );
            let path = std::path::absolute(parent.join(name))?;
            DirBuilder::new().mode(0o700).create(&path)?;
            let lock = File::open(&path)?;
            lock.lock()?;
            Ok(Directory { path, _lock: lock })
        };
        create().map_err(|error| {
            Failure::refused(format!(
                "cannot create a directory in {}: {error}; set TMPDIR",
                parent.display()
            ))
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Unlike dropping it, this reports an error.
    pub(super) fn remove(self) -> Result<(), Failure> {
        // A broker that is still stopping may create a file meanwhile.
        let mut attempts = std::iter::repeat_with(|| fs::remove_dir_all(&self.path)).take(REMOVAL_ATTEMPTS);
        let is_final =
            |it: &io::Result<()>| !it.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::DirectoryNotEmpty);
        match attempts.find(is_final).unwrap_or_else(|| Err(io::ErrorKind::DirectoryNotEmpty.into())) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Failure::refused(format!("cannot remove {}: {error}", self.path.display())))
            }
            _ => Ok(()),
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.path));
    }
}

/// Touches only this user's directories with exactly such a name as [`Directory::create`] chooses, and follows no link.
fn remove_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let suffix = name.to_str().and_then(|name| name.strip_prefix(PREFIX));
        let is_ours =
            suffix.is_some_and(|it| it.len() == 16 && it.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_old = |facts: fs::Metadata| {
            facts.is_dir()
                && facts.uid() == rustix::process::geteuid().as_raw()
                && facts.mtime().saturating_mul(1000) < clock::wall_ms() - ABANDONED_MS
        };
        if is_ours
            && entry.metadata().is_ok_and(is_old)
            && File::open(entry.path()).is_ok_and(|it| it.try_lock().is_ok())
        {
            drop(fs::remove_dir_all(entry.path()));
        }
    }
}
