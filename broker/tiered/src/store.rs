//! What tiered storage needs of a bucket or a directory.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;

use bytes::Bytes;
use caudal_store::Location;
use parking_lot::Mutex;

/// Objects by name. A write is atomic, and a listing shows every completed write.
pub trait Store {
    fn put(&self, name: &str, bytes: Bytes) -> io::Result<()>;

    /// Returns fewer bytes than `range` if the object ends early.
    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes>;

    /// The names at any depth below `directory` that sort after `after`, in order. All are relative to `directory`.
    fn list(&self, directory: &str, after: &str) -> io::Result<Vec<String>>;

    /// Ignores missing objects.
    fn delete(&self, directory: &str, names: &[String]) -> io::Result<()>;

    /// For messages.
    fn url(&self, name: &str) -> String;

    /// Called before an object is reported as missing. Fails if this may be the wrong bucket, or an unmounted directory.
    fn check_identity(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Store for Location {
    fn put(&self, name: &str, bytes: Bytes) -> io::Result<()> {
        self.join(name).write(bytes)
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let object = self.join(name);
        range.map_or_else(|| object.read(), |range| object.read_range(range))
    }

    fn list(&self, directory: &str, after: &str) -> io::Result<Vec<String>> {
        Ok(self.join(directory).list_after(after)?.into_iter().map(|entry| entry.name).collect())
    }

    fn delete(&self, directory: &str, names: &[String]) -> io::Result<()> {
        Location::delete(&self.join(directory), names)
    }

    fn url(&self, name: &str) -> String {
        self.join(name).to_string()
    }

    fn check_identity(&self) -> io::Result<()> {
        match self.join("clusters").list_after("")?.is_empty() {
            true => Err(io::Error::other("no cluster uses this store: check remote.url and the mount")),
            false => Ok(()),
        }
    }
}

/// A store for tests and the simulator.
#[derive(Debug, Default)]
pub struct MemoryStore(pub Mutex<BTreeMap<String, Bytes>>);

impl Store for MemoryStore {
    fn put(&self, name: &str, bytes: Bytes) -> io::Result<()> {
        self.0.lock().insert(name.to_owned(), bytes);
        Ok(())
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let bytes = self.0.lock().get(name).cloned().ok_or(ErrorKind::NotFound)?;
        let Range { start, end } = range.unwrap_or(0..u64::MAX);
        Ok(bytes.slice(bytes.len().min(start as usize)..bytes.len().min(end as usize)))
    }

    fn list(&self, directory: &str, after: &str) -> io::Result<Vec<String>> {
        let (objects, prefix) = (self.0.lock(), format!("{directory}/"));
        let names =
            objects.range(format!("{prefix}{after}")..).map_while(|(name, _)| name.strip_prefix(&prefix));
        Ok(names.filter(|name| *name != after).map(str::to_owned).collect())
    }

    fn delete(&self, directory: &str, names: &[String]) -> io::Result<()> {
        for name in names {
            self.0.lock().remove(&format!("{directory}/{name}"));
        }
        Ok(())
    }

    fn url(&self, name: &str) -> String {
        format!("memory://{name}")
    }
}
