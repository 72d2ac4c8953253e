//! Writes files that hold secrets: no other user can read them at any moment.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use crate::failure::Failure;

/// Creates a file with mode 0600. Fails if it exists.
pub(crate) fn create(path: &Path, text: &str) -> Result<(), Failure> {
    write_new(path, text).and_then(|_| folder(path)?.sync_all()).map_err(|error| failed(path, error))
}

/// The mode of a file that is replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// 0600.
    Private,
    /// As it is: a broker may read its key through the group.
    Kept,
}

/// Creates or replaces a file, so that a reader sees the old text or the new one. The owner stays, and so does a symbolic link.
pub(crate) fn replace(path: &Path, text: &str, mode: Mode) -> Result<(), Failure> {
    let Ok(path) = fs::canonicalize(path) else { return create(path, text) };
    let temporary = path.with_added_extension(format!("{}.new", std::process::id()));
    let file = write_new(&temporary, text).map_err(|error| failed(&temporary, error))?;
    let replaced = fs::metadata(&path).and_then(|old| {
        fchown(&file, Some(old.uid()), (mode == Mode::Kept).then_some(old.gid()))?;
        if mode == Mode::Kept {
            file.set_permissions(old.permissions())?;
        }
        fs::rename(&temporary, &path)?;
        folder(&path)?.sync_all()
    });
    replaced.inspect_err(|_| drop(fs::remove_file(&temporary))).map_err(|error| failed(&path, error))
}

/// Makes other commands wait that want to change this file, until the result is dropped.
pub(crate) fn lock(path: &Path) -> Result<File, Failure> {
    // The file itself is replaced, so its folder is locked. Some network file systems cannot do that.
    folder(path).inspect(|folder| drop(folder.lock())).map_err(|error| failed(path, error))
}

fn write_new(path: &Path, text: &str) -> io::Result<File> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.inspect_err(|_| drop(fs::remove_file(path))).map(|()| file)
}

fn folder(path: &Path) -> io::Result<File> {
    File::open(path.with_file_name("."))
}

/// The failure to write a file.
pub(crate) fn failed(path: &Path, error: io::Error) -> Failure {
    Failure::io(&format!("cannot write {}", path.display()), error)
}

/// Call this before printing a secret: a shell creates the file of a redirection with mode 0644.
pub(crate) fn restrict_stdout() -> Result<(), Failure> {
    let restrict = || {
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let metadata = stdout.metadata()?;
        if metadata.is_file() && metadata.mode() & 0o077 != 0 {
            stdout.set_permissions(Permissions::from_mode(metadata.mode() & 0o700))?;
        }
        Ok(())
    };
    restrict().map_err(|error| Failure::io("cannot keep other users from reading the output file", error))
}
