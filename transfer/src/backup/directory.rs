//! The directory of a backup: its layout, its lock, and durable writes.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::access::Password;
use super::error::{Error, unreadable, unwritable};
use super::manifest::{Manifest, seal, unseal};

const MANIFESTS: &str = "manifests";
const CREDENTIALS: &str = "credentials";

/// A directory that holds a backup. Complete files never change, so readers need no lock.
#[derive(Debug, Clone)]
pub struct Backup {
    root: PathBuf,
}

impl Backup {
    /// Opens a backup for reading.
    ///
    /// # Errors
    /// The directory cannot be read, or is not a backup.
    pub fn open(root: &Path) -> Result<Backup, Error> {
        fs::read_dir(root).map_err(unreadable(root))?;
        if !root.join(MANIFESTS).is_dir() {
            return Err(Error::NotBackup { path: root.to_owned() });
        }
        Ok(Backup { root: root.to_owned() })
    }

    /// Opens or creates a backup. Other writers are rejected until the file is dropped.
    pub(super) fn lock(root: &Path) -> Result<(Backup, File), Error> {
        let names = names(root)?;
        if !names.iter().any(|name| name == MANIFESTS) && names.iter().any(|name| name != "lost+found") {
            return Err(Error::NotEmpty { path: root.to_owned() });
        }
        create_directory(&root.join(MANIFESTS))?;
        let path = root.join("lock");
        let lock = File::options().append(true).create(true).open(&path).map_err(unwritable(&path))?;
        match lock.try_lock() {
            Ok(()) => Ok((Backup { root: root.to_owned() }, lock)),
            Err(TryLockError::WouldBlock) => Err(Error::Locked { path: root.to_owned() }),
            Err(TryLockError::Error(cause)) => Err(unwritable(&path)(cause)),
        }
    }

    /// The numbers of the complete runs, in ascending order.
    ///
    /// # Errors
    /// There is none, or the directory cannot be read.
    pub fn runs(&self) -> Result<Vec<u64>, Error> {
        let names = names(&self.root.join(MANIFESTS))?;
        let mut runs: Vec<u64> =
            names.iter().filter_map(|name| name.strip_suffix(".json")?.parse().ok()).collect();
        runs.sort_unstable();
        if runs.is_empty() { Err(Error::NoRun { path: self.root.clone() }) } else { Ok(runs) }
    }

    /// The manifest of a run; by default, of the latest one.
    ///
    /// # Errors
    /// There is no such run, or its manifest cannot be read or is damaged.
    pub fn manifest(&self, run: Option<u64>) -> Result<Manifest, Error> {
        let run = match run {
            Some(run) => run,
            None => self.runs()?.pop().unwrap_or_default(),
        };
        let path = self.of_run(MANIFESTS, run);
        let bytes = fs::read(&path).map_err(|cause| match cause.kind() {
            io::ErrorKind::NotFound => Error::UnknownRun { path: self.root.clone(), run },
            _ => unreadable(&path)(cause),
        })?;
        let manifest: Manifest = unseal(&path, &bytes)?;
        manifest.check(run).map_err(|damage| damage.of(&path))?;
        Ok(manifest)
    }

    /// The password hashes that belong to a manifest.
    pub(super) fn passwords(&self, manifest: &Manifest) -> Result<Vec<Password>, Error> {
        if !manifest.access.as_ref().is_some_and(|access| access.credentials) {
            return Ok(Vec::new());
        }
        let path = self.of_run(CREDENTIALS, manifest.run);
        unseal(&path, &fs::read(&path).map_err(unreadable(&path))?)
    }

    /// Completes a run.
    pub(super) fn commit(&self, manifest: &Manifest, passwords: Option<&[Password]>) -> Result<(), Error> {
        if let Some(passwords) = passwords {
            write(&self.of_run(CREDENTIALS, manifest.run), &seal(&passwords))?;
        }
        write(&self.of_run(MANIFESTS, manifest.run), &seal(manifest))
    }

    /// The directory that holds the copies of a partition.
    pub(super) fn partition(&self, topic_id: &str, partition: i32) -> PathBuf {
        self.root.join("data").join(topic_id).join(partition.to_string())
    }

    fn of_run(&self, directory: &str, run: u64) -> PathBuf {
        self.root.join(directory).join(format!("{run:06}.json"))
    }
}

/// The names in a directory; none if it does not exist.
pub(super) fn names(directory: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(directory) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(unreadable(directory))?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect::<io::Result<_>>().map_err(unreadable(directory))
}

/// Creates a directory and its parents durably, with mode 0700.
pub(super) fn create_directory(path: &Path) -> Result<(), Error> {
    if path.is_dir() {
        return Ok(());
    }
    create_directory(parent(path))?;
    // `recursive` tolerates another partition's task that creates the same directory.
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.and_then(|()| File::open(parent(path))?.sync_all()).map_err(unwritable(path))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let mut file = Unfinished::create(parent(path))?;
    file.write(bytes)?;
    file.finish(path)
}

/// A file that is being written, with mode 0600. It is removed unless it is finished.
#[derive(Debug)]
pub(super) struct Unfinished {
    file: File,
    path: PathBuf,
}

impl Unfinished {
    pub(super) fn create(directory: &Path) -> Result<Unfinished, Error> {
        create_directory(directory)?;
        let path = directory.join("unfinished");
        // A kill may have left it.
        drop(fs::remove_file(&path));
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
        Ok(Unfinished { file: file.map_err(unwritable(&path))?, path })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.file.write_all(bytes).map_err(unwritable(&self.path))
    }

    /// Syncs the file, and then gives it its name.
    pub(super) fn finish(self, path: &Path) -> Result<(), Error> {
        let renamed = self.file.sync_all().and_then(|()| fs::rename(&self.path, path));
        renamed.and_then(|()| File::open(parent(path))?.sync_all()).map_err(unwritable(path))
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.path));
    }
}
