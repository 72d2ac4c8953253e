//! Whether this broker uses the same remote store as its cluster. Until it has read the cluster's file there, it uploads nothing,
//! adopts nothing and deletes no uploaded segment.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use parking_lot::Mutex;
use uuid::Uuid;

use crate::shard::Adoption;
use crate::views::Views;

const UNCHECKED: &str = "the remote store has not been checked yet";

/// What the upkeep of the store shares with the other threads.
#[derive(Debug, Default)]
pub struct StoreCheck {
    /// The result of the last check, and the store id for which it holds.
    last: Mutex<Option<(Uuid, Result<(), String>)>>,
    /// The controller's failing tasks.
    failures: Mutex<BTreeMap<&'static str, String>>,
    /// At most one for each replica.
    adoptions: Mutex<Vec<Adoption>>,
}

/// The name of a cluster's file in the store.
pub fn cluster_file(store_id: Uuid) -> String {
    format!("clusters/{store_id}.json")
}

impl Views {
    /// The result of the last check. It does no I/O.
    ///
    /// # Errors
    /// The store is unreachable, is the wrong one, or has not been checked.
    pub fn check_store(&self) -> Result<(), String> {
        self.last_store_check()
            .unwrap_or_else(|| Err(self.store_problem().unwrap_or_else(|| UNCHECKED.to_owned())))
    }

    /// Why the last check or a task of the controller failed, if one did.
    pub fn store_problem(&self) -> Option<String> {
        let failure = || self.store_check.failures.lock().values().next().cloned();
        self.last_store_check().and_then(Result::err).or_else(failure)
    }

    /// Reads the cluster's file, and blocks meanwhile.
    ///
    /// # Errors
    /// As [`Views::check_store`].
    pub fn probe_store(&self) -> Result<(), String> {
        let Some(id) = self.catalog().store_id() else { return self.check_store() };
        let result = self.remote.location().and_then(|root| {
            let file = root.join(&cluster_file(id));
            file.read().map(drop).map_err(|error| match error.kind() {
                ErrorKind::NotFound => format!(
                    "{file} does not exist, so this is not the cluster's remote store: check remote.url and the mount; if \
                     the store has moved, copy all of its files; if only this file was deleted, create it empty"
                ),
                _ => format!("cannot read {file}: {error}"),
            })
        });
        *self.store_check.last.lock() = Some((id, result.clone()));
        result
    }

    /// Notes why a task of the controller fails, or that it does not.
    pub fn note_store_task(&self, task: &'static str, failure: Option<String>) {
        let mut failures = self.store_check.failures.lock();
        failures.remove(task);
        failures.extend(failure.map(|why| (task, why)));
    }

    pub(crate) fn request_adoption(&self, task: Adoption) {
        self.store_check.adoptions.lock().push(task);
    }

    /// The adoptions that shards have requested since the last call.
    pub fn take_adoptions(&self) -> Vec<Adoption> {
        std::mem::take(&mut self.store_check.adoptions.lock())
    }

    fn last_store_check(&self) -> Option<Result<(), String>> {
        let (id, result) = self.store_check.last.lock().clone()?;
        (Some(id) == self.catalog().store_id()).then_some(result)
    }
}
