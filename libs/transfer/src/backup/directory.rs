//! The directory of a backup, in the file system or in a bucket: its layout, its lock and its manifests.

use std::io;

use caudal_store::Location;

use super::access::Password;
use super::error::{Error, unreadable, unwritable};
use super::limits::{BUCKET_RESTORE_PARTITIONS, RESTORE_PARTITIONS};
use super::manifest::{Manifest, seal, unseal};

pub(super) const MANIFESTS: &str = "manifests";
pub(super) const CREDENTIALS: &str = "credentials";
pub(super) const SCHEMAS: &str = "schemas";
pub(super) const DATA: &str = "data";

/// A directory that holds a backup. Complete files never change, so readers need no lock. All its methods block.
#[derive(Debug, Clone)]
pub struct Backup {
    root: Location,
}

impl Backup {
    /// Opens a backup for reading.
    ///
    /// # Errors
    /// The directory cannot be read, or is not a backup.
    pub fn open(root: &Location) -> Result<Backup, Error> {
        if !root.names().map_err(unreadable(root.path()))?.iter().any(|name| name == MANIFESTS) {
            return Err(Error::NotBackup { path: root.path().to_owned() });
        }
        Ok(Backup { root: root.clone() })
    }

    /// Opens or creates a backup for writing.
    pub(super) fn lock(root: &Location) -> Result<Backup, Error> {
        let names = names(root)?;
        if !names.iter().any(|name| name == MANIFESTS) {
            if names.iter().any(|name| name != "lost+found") {
                return Err(Error::NotEmpty { path: root.path().to_owned() });
            }
            root.join(MANIFESTS).create_directory().map_err(unwritable(root.path()))?;
        }

        // Otherwise only the manifest would fail, after all records have been uploaded.
        root.join(MANIFESTS).check_conditional_writes().map_err(|cause| match cause.kind() {
            io::ErrorKind::Unsupported => Error::UnsupportedStore { path: root.path().to_owned(), cause },
            _ => unwritable(root.path())(cause),
        })?;
        Backup { root: root.clone() }.locked()
    }

    /// Rejects other writers until the result and its locations are dropped.
    pub(super) fn locked(self) -> Result<Backup, Error> {
        let path = self.root.path().to_owned();
        match self.root.lock() {
            Ok(root) => Ok(Backup { root }),
            Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => Err(Error::Locked { path }),
            Err(cause) => Err(Error::Write { path, cause }),
        }
    }

    /// The numbers of the complete runs, in ascending order.
    ///
    /// # Errors
    /// There is none, or the directory cannot be read.
    pub fn runs(&self) -> Result<Vec<u64>, Error> {
        let names = names(&self.root.join(MANIFESTS))?;
        let mut runs: Vec<u64> = names.iter().filter_map(|name| run_of(name)).collect();
        runs.sort_unstable();
        if runs.is_empty() { Err(Error::NoRun { path: self.root.path().to_owned() }) } else { Ok(runs) }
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
        let file = self.of_run(MANIFESTS, run);
        let bytes = file.read().map_err(|cause| match cause.kind() {
            io::ErrorKind::NotFound => Error::UnknownRun { path: self.root.path().to_owned(), run },
            _ => unreadable(file.path())(cause),
        })?;
        let manifest: Manifest = unseal(file.path(), &bytes)?;
        manifest.check(run).map_err(|damage| damage.of(file.path()))?;
        Ok(manifest)
    }

    /// The password hashes that belong to a manifest.
    pub(super) fn passwords(&self, manifest: &Manifest) -> Result<Vec<Password>, Error> {
        if !manifest.access.as_ref().is_some_and(|access| access.credentials) {
            return Ok(Vec::new());
        }
        let file = self.of_run(CREDENTIALS, manifest.run);
        unseal(file.path(), &file.read().map_err(unreadable(file.path()))?)
    }

    /// Completes a run.
    pub(super) fn commit(&self, manifest: &Manifest, passwords: Option<&[Password]>) -> Result<(), Error> {
        if let Some(passwords) = passwords {
            let file = self.of_run(CREDENTIALS, manifest.run);
            file.write(seal(&passwords).into()).map_err(unwritable(file.path()))?;
        }
        let file = self.of_run(MANIFESTS, manifest.run);
        file.write_new(manifest.sealed().into()).map_err(unwritable(file.path()))?;
        // A prune that took over before the manifest arrived may have deleted files of this run.
        self.root.check_lock().map_err(unwritable(file.path()))
    }

    /// The directory that holds the copies of a partition.
    pub(super) fn partition(&self, topic_id: &str, partition: i32) -> Location {
        self.root.join(&format!("{DATA}/{topic_id}/{partition}"))
    }

    /// The number of partitions to restore at a time.
    pub(super) fn restore_partitions(&self) -> usize {
        if self.root.is_in_bucket() { BUCKET_RESTORE_PARTITIONS } else { RESTORE_PARTITIONS }
    }

    pub(super) fn root(&self) -> &Location {
        &self.root
    }

    pub(super) fn of_run(&self, directory: &str, run: u64) -> Location {
        self.root.join(&format!("{directory}/{run:06}.json"))
    }
}

/// The run to which a manifest, or a file of credentials or schemas, belongs.
pub(super) fn run_of(name: &str) -> Option<u64> {
    name.strip_suffix(".json")?.parse().ok()
}

/// The names in a directory; none if it does not exist.
pub(super) fn names(directory: &Location) -> Result<Vec<String>, Error> {
    match directory.names() {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(unreadable(directory.path())),
    }
}
