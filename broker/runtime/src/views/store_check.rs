//! Whether this broker uses the same remote store as its cluster. Until it has read the cluster's file there, it uploads nothing,
//! adopts nothing and deletes no uploaded segment. While a copy of the cluster may be using the store, it only reads and adopts.

mod ownership;

use std::collections::BTreeMap;

use caudal_broker_node::Now;
use parking_lot::Mutex;
use uuid::Uuid;

pub use self::ownership::ForeignWrite;
use self::ownership::{Observations, Ownership};
use crate::clock::Clock;
use crate::views::Views;

const UNCHECKED: &str = "the remote store has not been checked yet";

/// What the upkeep of the store shares with the other threads.
#[derive(Debug, Default)]
pub struct StoreCheck {
    /// The result of the last check, and the store id for which it holds.
    last: Mutex<Option<(Uuid, Result<(), String>)>>,
    /// Who has written the file of that store id.
    writers: Mutex<(Uuid, Observations)>,
    /// The failing tasks of the controller and of the registry's leader.
    failures: Mutex<BTreeMap<&'static str, String>>,
}

/// The name of a cluster's file in the store.
pub fn cluster_file(store_id: Uuid) -> String {
    format!("clusters/{store_id}.json")
}

impl Views {
    /// The result of the last check. It does no I/O.
    ///
    /// # Errors
    /// The store is unreachable, is the wrong one, is used by a copy of the cluster, or has not been checked.
    pub fn check_store(&self) -> Result<(), String> {
        self.last_store_check()
            .unwrap_or_else(|| Err(self.store_problem().unwrap_or_else(|| UNCHECKED.to_owned())))
    }

    /// Why the last check or a background task failed, if one did.
    pub fn store_problem(&self) -> Option<String> {
        let failure = || self.store_check.failures.lock().values().next().cloned();
        self.last_store_check().and_then(Result::err).or_else(failure)
    }

    /// Whether this broker may upload and delete objects, and replace files. It does no I/O.
    pub fn owns_store(&self) -> bool {
        self.check_store().is_ok() && self.ownership() == Ownership::Confirmed
    }

    /// Publishes the result of a read of the cluster's file.
    pub(crate) fn note_store_check(&self, id: Uuid, result: Result<(), String>) {
        *self.store_check.last.lock() = Some((id, result));
    }

    /// Notes who had written that file, according to a read that has just ended.
    pub(crate) fn note_store_writer(&self, id: Uuid, write: Option<ForeignWrite>, began: Now, clock: Clock) {
        let mut writers = self.store_check.writers.lock();
        if writers.0 != id {
            *writers = (id, Observations::default());
        }
        writers.1.note(write, began, clock.now());
    }

    /// Notes why a background task fails, or that it does not.
    pub fn note_store_task(&self, task: &'static str, failure: Option<String>) {
        let mut failures = self.store_check.failures.lock();
        failures.remove(task);
        failures.extend(failure.map(|why| (task, why)));
    }

    fn last_store_check(&self) -> Option<Result<(), String>> {
        let (id, result) = self.store_check.last.lock().clone()?;
        (Some(id) == self.catalog().store_id()).then_some(())?;
        Some(result.and_then(|()| match self.ownership() {
            Ownership::Contested => Err(format!(
                "another copy of this cluster uses the remote store: a process that this broker does not know has written \
                 {}, so uploads and deletions have stopped; if this is a clone, give it its own copy of the store; \
                 otherwise stop the clone, and restart this broker",
                cluster_file(id)
            )),
            Ownership::Unconfirmed | Ownership::Confirmed => Ok(()),
        }))
    }

    fn ownership(&self) -> Ownership {
        let (current, writers) = (self.catalog().store_id(), self.store_check.writers.lock());
        if current == Some(writers.0) { writers.1.ownership } else { Ownership::Unconfirmed }
    }
}
