//! Durable changes to a directory of the file system. Only its owner can read what is created.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::Entry;
use crate::shared::STAGING;

/// The name of a file while it is written to a directory. A kill leaves it behind.
pub const UNFINISHED: &str = "unfinished";

pub(crate) fn names(directory: &Path) -> io::Result<Vec<String>> {
    let entries =
        fs::read_dir(directory)?.filter(|entry| !entry.as_ref().is_ok_and(|it| it.file_name() == STAGING));
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

pub(crate) fn read_range(path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let length = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
    let mut bytes = vec![0; length as usize];
    file.seek(SeekFrom::Start(range.start))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Adds the files below a directory, with a prefix before their names, if these sort after `after`.
pub(crate) fn list(directory: &Path, prefix: &str, after: &str, entries: &mut Vec<Entry>) -> io::Result<()> {
    for name in unless_missing(names(directory))?.unwrap_or_default() {
        let (path, name) = (directory.join(&name), format!("{prefix}{name}"));
        let below = format!("{name}/");
        if below.as_str() < after && !after.starts_with(&below) {
            continue;
        }
        match unless_missing(fs::metadata(&path))? {
            Some(found) if found.is_dir() => list(&path, &below, after, entries)?,
            Some(found) if name.as_str() > after => {
                entries.push(Entry { name, bytes: found.len(), modified: found.modified()? })
            }
            _ => {}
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

/// Deletes files below `base`, and the directories below `root` that become empty.
pub(crate) fn delete(root: &Path, base: &Path, names: &[String]) -> io::Result<()> {
    let mut directories = BTreeSet::new();
    for path in names.iter().map(|name| base.join(name)) {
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

pub(crate) fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

pub(crate) fn sync(directory: &Path) -> io::Result<()> {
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
        Unfinished::at(path)
    }

    pub(crate) fn at(path: PathBuf) -> io::Result<Unfinished> {
        Ok(Unfinished { file: File::options().write(true).create_new(true).mode(0o600).open(&path)?, path })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    /// Syncs the file, and then gives it its name.
    pub(crate) fn finish(self, path: &Path) -> io::Result<()> {
        self.sync()?;
        fs::rename(&self.path, path)?;
        sync(parent(path))
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.path));
    }
}
