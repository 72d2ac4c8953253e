//! A bucket whose requests fail. A failed write or deletion may have happened, or may happen much later.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use bytes::Bytes;
use caudal_broker_tiered::{MemoryStore, Store};

use crate::rng::Rng;

pub(crate) struct Bucket {
    /// The contents, without faults.
    pub(crate) objects: MemoryStore,
    pub(crate) is_faulty: bool,
    pub(crate) is_down: bool,
    /// How often the contents have changed.
    pub(super) version: Cell<u64>,
    pub(crate) counts: RefCell<BTreeMap<&'static str, u64>>,
    rng: RefCell<Rng>,
    /// Requests that are still on their way: a name, and its new bytes or its deletion.
    late: RefCell<Vec<(String, Option<Bytes>)>>,
}

impl Bucket {
    pub(super) fn new(seed: u64) -> Bucket {
        let (objects, version, counts, late) = Default::default();
        let rng = RefCell::new(Rng::new(seed, "bucket"));
        Bucket { objects, is_faulty: false, is_down: false, version, counts, rng, late }
    }

    pub(super) fn count(&self, event: &'static str) {
        *self.counts.borrow_mut().entry(event).or_default() += 1;
    }

    /// Lets some late requests arrive; all of them once the faults have ended.
    pub(super) fn deliver_late(&self) {
        let arrives = |_: &mut _| !self.is_faulty || self.rng.borrow_mut().once_in(40);
        for (name, bytes) in self.late.borrow_mut().extract_if(.., arrives) {
            self.count("late writes");
            self.apply(name, bytes);
        }
    }

    pub(super) fn apply(&self, name: String, bytes: Option<Bytes>) {
        self.version.set(self.version.get() + 1);
        match bytes {
            Some(bytes) => drop(self.objects.0.lock().insert(name, bytes)),
            None => {
                self.objects.0.lock().remove(&name).into_iter().for_each(|_| self.count("deleted objects"))
            }
        }
    }

    fn request(&self) -> io::Result<()> {
        if self.is_down || (self.is_faulty && self.rng.borrow_mut().once_in(10)) {
            self.count("failed requests");
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }

    fn change(&self, name: String, bytes: Option<Bytes>) -> io::Result<()> {
        let response = self.request();
        let mut rng = self.rng.borrow_mut();
        // Even a successful request may have had an earlier attempt.
        if self.is_faulty && rng.once_in(if response.is_ok() { 8 } else { 2 }) {
            self.late.borrow_mut().push((name.clone(), bytes.clone()));
        }
        if response.is_ok() || (self.is_faulty && rng.once_in(3)) {
            self.apply(name, bytes);
        }
        response
    }
}

impl Store for Bucket {
    fn put(&self, name: &str, bytes: Bytes) -> io::Result<()> {
        self.change(name.to_owned(), Some(bytes))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        self.request().and_then(|()| self.objects.get(name, range))
    }

    fn list(&self, directory: &str, after: &str) -> io::Result<Vec<String>> {
        self.request().and_then(|()| self.objects.list(directory, after))
    }

    fn delete(&self, directory: &str, names: &[String]) -> io::Result<()> {
        names.iter().try_for_each(|name| self.change(format!("{directory}/{name}"), None))
    }

    fn url(&self, name: &str) -> String {
        self.objects.url(name)
    }
}
