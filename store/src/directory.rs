//! Durable changes to a directory of the file system. Only its owner can read what is created.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::Entry;

/// The name of a file while it is written to a directory. A kill leaves it behind.
pub const UNFINISHED: &str = "unfinished";

pub(crate) fn names(directory: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Adds the files below a directory, with a prefix before their names.
pub(crate) fn list(directory: &Path, prefix: &str, entries: &mut Vec<Entry>) -> io::Result<()> {
    for name in unless_missing(names(directory))?.unwrap_or_default() {
        let (path, name) = (directory.join(&name), format!("{prefix}{name}"));
        match unless_missing(fs::metadata(&path))? {
            Some(found) if found.is_dir() => list(&path, &format!("{name}/"), entries)?,
            Some(found) => entries.push(Entry { name, bytes: found.len(), modified: found.modified()? }),
            None => {}
        }
    }
    Ok(())
}

/// Creates a directory and its parents.
pub(crate) fn create(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    create(parent(path))?;
    // `recursive` tolerates another thread that creates the same directory.
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync(parent(path))
}

/// Deletes files, and the directories below `root` that become empty.
pub(crate) fn delete(root: &Path, names: &[String]) -> io::Result<()> {
    let mut directories = BTreeSet::new();
    for path in names.iter().map(|name| root.join(name)) {
        unless_missing(fs::remove_file(&path))?;
        directories.insert(parent(&path).to_owned());
    }
    for directory in directories {
        unless_missing(sync(&directory))?;
        // The first that is not empty fails.
        drop(directory.ancestors().take_while(|it| *it != root).try_for_each(fs::remove_dir));
    }
    Ok(())
}

pub(crate) fn lock(directory: &Path) -> io::Result<File> {
    let file = File::options().append(true).create(true).open(directory.join("lock"))?;
    file.try_lock()?;
    Ok(file)
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A file that is being written. It is removed unless it is finished.
#[derive(Debug)]
pub(crate) struct Unfinished {
    file: File,
    path: PathBuf,
}

impl Unfinished {
    pub(crate) fn create(directory: &Path) -> io::Result<Unfinished> {
        create(directory)?;
        let path = directory.join(UNFINISHED);
        drop(fs::remove_file(&path));
        Ok(Unfinished { file: File::options().write(true).create_new(true).mode(0o600).open(&path)?, path })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)
    }

    /// Syncs the file, and then gives it its name.
    pub(crate) fn finish(self, path: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.path, path)?;
        sync(parent(path))
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.path));
    }
}
