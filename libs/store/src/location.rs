//! A file or a directory, in the file system or in a bucket.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use object_store::PutMode;
use object_store::memory::InMemory;
use object_store::path::Path as Key;

use crate::bucket::{self, Bucket};
use crate::directory::{self, Unfinished};
use crate::failure::blame_condition;
use crate::lease::Lease;
use crate::limits::{DELETIONS_MAX, LEASE};
use crate::url::Url;
use crate::{OpenError, Settings, shared};

/// The empty object that stands for a directory in a bucket.
pub const PLACEHOLDER: &str = ".keep";

/// A file in a listing.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Relative to the listed directory.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// When it was written, by the clock of the storage. Some providers round it to seconds.
    pub modified: SystemTime,
}

type Fault = dyn Fn() -> io::Result<()> + Send + Sync;

/// A file or a directory, in the file system or in a bucket. During an outage, its methods fail with `NotConnected`.
#[derive(Clone)]
pub struct Location {
    /// The path or the URL.
    path: PathBuf,
    object: Option<(Arc<Bucket>, Key)>,
    /// The root of a shared directory.
    root: Option<Arc<Path>>,
    lock: Option<Arc<Lock>>,
    fault: Option<Arc<Fault>>,
}

enum Lock {
    File { _held: File },
    Lease(Lease),
}

impl Location {
    /// Opens a path, or an `s3://`, `gs://` or `az://` URL. It sends no request.
    ///
    /// # Errors
    /// The URL or the settings are invalid, or there are no credentials.
    pub fn open(text: &Path, settings: &Settings) -> Result<Location, OpenError> {
        let mut location = Location::directory(text);
        if let Some(url) = Url::parse(text)? {
            location.object = Some((Arc::new(Bucket::start(settings.client(&url)?, LEASE)?), url.prefix));
        }
        Ok(location)
    }

    /// A path in the file system.
    pub fn directory(path: impl Into<PathBuf>) -> Location {
        Location { path: path.into(), object: None, root: None, lock: None, fault: None }
    }

    /// For tests: an empty bucket in memory, whose lock can be taken over after `lease`.
    pub fn in_memory(lease: Duration) -> io::Result<Location> {
        let bucket = Arc::new(Bucket::start(Arc::new(InMemory::new()), lease)?);
        Ok(Location {
            object: Some((bucket, Key::from("prefix"))),
            ..Location::directory("memory://bucket/prefix")
        })
    }

    /// For tests: calls `fault` at the last moment before each file is written or deleted. Its error prevents the change.
    pub fn with_fault(&self, fault: impl Fn() -> io::Result<()> + Send + Sync + 'static) -> Location {
        Location { fault: Some(Arc::new(fault)), ..self.clone() }
    }

    /// Makes this directory behave like a bucket: any threads and machines may [`write`](Self::write) below it at once, and
    /// listings show no unfinished files. It is never created, and while it is missing, requests fail with `Other`.
    pub fn shared(&self) -> Location {
        Location { root: self.object.is_none().then(|| self.path.as_path().into()), ..self.clone() }
    }

    /// A location below this one.
    pub fn join(&self, name: &str) -> Location {
        let object = self.object.as_ref().map(|(bucket, key)| (Arc::clone(bucket), bucket::join(key, name)));
        Location {
            path: self.path.join(name),
            object,
            root: self.root.clone(),
            lock: self.lock.clone(),
            fault: self.fault.clone(),
        }
    }

    /// The path or the URL, for messages.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether it is in a bucket.
    pub fn is_in_bucket(&self) -> bool {
        self.object.is_some()
    }

    /// The names of the files and directories in this directory. Only the file system reports a missing one as `NotFound`.
    pub fn names(&self) -> io::Result<Vec<String>> {
        match self.object() {
            Some((bucket, key)) => bucket.names(key),
            None => self.if_mounted(directory::names(&self.path)),
        }
    }

    /// All files below this directory, sorted by name; none if it does not exist.
    pub fn list(&self) -> io::Result<Vec<Entry>> {
        self.list_after("")
    }

    /// The part of [`list`](Self::list) whose names sort after `after`, which need not exist.
    pub fn list_after(&self, after: &str) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        match self.object() {
            Some((bucket, key)) => entries = bucket.list(key, after)?,
            None => self.if_mounted(directory::list(&self.path, "", after, &mut entries))?,
        }
        entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    /// The contents of this file.
    pub fn read(&self) -> io::Result<Bytes> {
        match self.object() {
            Some((bucket, key)) => bucket.get(key, None),
            None => self.if_mounted(fs::read(&self.path)).map(Bytes::from),
        }
    }

    /// A part of this file. It is shorter than the range, or empty, if the file ends early.
    pub fn read_range(&self, range: Range<u64>) -> io::Result<Bytes> {
        match self.object() {
            _ if range.is_empty() => Ok(Bytes::new()),
            Some((bucket, key)) => bucket.get_range(key, range),
            None => self.if_mounted(directory::read_range(&self.path, range)).map(Bytes::from),
        }
    }

    /// Creates or replaces this file.
    pub fn write(&self, bytes: Bytes) -> io::Result<()> {
        self.before_change()?;
        if let Some((bucket, key)) = self.object() {
            return bucket.put(key, bytes, PutMode::Overwrite);
        }
        if let Some(root) = &self.root {
            return self.if_mounted(shared::write(root, &self.path, &bytes));
        }
        let mut file = Unfinished::create(directory::parent(&self.path))?;
        file.write(&bytes)?;
        file.finish(&self.path)
    }

    /// Creates this file, or fails with `AlreadyExists` if it has other contents. In the file system, hold the lock.
    pub fn write_new(&self, bytes: Bytes) -> io::Result<()> {
        let written = match self.object() {
            Some((bucket, key)) => {
                self.before_change().and_then(|()| bucket.put(key, bytes.clone(), PutMode::Create))
            }
            None if self.path.try_exists()? => Err(ErrorKind::AlreadyExists.into()),
            None => self.write(bytes.clone()),
        };
        match written {
            // A request is repeated if its response is lost.
            Err(error) if error.kind() == ErrorKind::AlreadyExists && self.read()? == bytes => Ok(()),
            written => written,
        }
    }

    /// Creates this directory, so that it is among the names of its parent while it is empty.
    pub fn create_directory(&self) -> io::Result<()> {
        match self.object {
            Some(_) => self.join(PLACEHOLDER).write(Bytes::new()),
            None => directory::create(&self.path),
        }
    }

    /// Fails with `Unsupported` if the store rejects or ignores the conditional write of [`write_new`](Self::write_new). It tries that on
    /// the placeholder of this directory, so it leaves nothing behind but the directory.
    pub fn check_conditional_writes(&self) -> io::Result<()> {
        let Some((bucket, key)) = self.object() else { return Ok(()) };
        let put = |mode| bucket.put(bucket::join(&key, PLACEHOLDER), Bytes::new(), mode);
        // Of two such writes, at least the second must fail.
        match put(PutMode::Create).and_then(|()| put(PutMode::Create)) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            Err(error) => match blame_condition(&error) {
                // If a plain write fails too, the store objects to something else than the condition.
                Some(unsupported) => put(PutMode::Overwrite).and(Err(unsupported)),
                None => Err(error),
            },
            Ok(()) => Err(io::Error::new(
                ErrorKind::Unsupported,
                "the store ignores conditional writes (If-None-Match), so one run could overwrite another: use a store that \
                 supports them",
            )),
        }
    }

    /// Durably deletes files below this directory, in any order. Missing ones are ignored.
    pub fn delete(&self, names: &[String]) -> io::Result<()> {
        for names in names.chunks(if self.fault.is_some() { 1 } else { DELETIONS_MAX }) {
            self.before_change()?;
            match self.object() {
                Some((bucket, key)) => {
                    bucket.delete(names.iter().map(|name| bucket::join(&key, name)).collect())?
                }
                None => self.if_mounted(directory::delete(
                    self.root.as_deref().unwrap_or(&self.path),
                    &self.path,
                    names,
                ))?,
            }
        }
        Ok(())
    }

    /// Locks this directory until the result and all locations derived from it are dropped, or fails with `WouldBlock`.
    ///
    /// In a bucket, an unresponsive process can lose the lock. Every change checks it first, but a change that has passed the
    /// check **may take effect at any later time**.
    pub fn lock(&self) -> io::Result<Location> {
        let lock = match self.object() {
            Some((bucket, key)) => Lock::Lease(Lease::take(bucket, &key)?),
            None => Lock::File { _held: directory::lock(&self.path)? },
        };
        Ok(Location { lock: Some(Arc::new(lock)), ..self.clone() })
    }

    /// Fails if the lock has been lost.
    pub fn check_lock(&self) -> io::Result<()> {
        match self.lock.as_deref() {
            Some(Lock::Lease(lease)) => lease.check(),
            Some(Lock::File { .. }) | None => Ok(()),
        }
    }

    fn if_mounted<T>(&self, result: io::Result<T>) -> io::Result<T> {
        self.root.as_deref().map_or(Ok(()), shared::check_root).and(result)
    }

    pub(crate) fn before_change(&self) -> io::Result<()> {
        self.check_lock()?;
        self.fault.as_ref().map_or(Ok(()), |fault| fault())
    }

    pub(crate) fn object(&self) -> Option<(&Arc<Bucket>, Key)> {
        self.object.as_ref().map(|(bucket, key)| (bucket, key.clone()))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.path)
    }
}
