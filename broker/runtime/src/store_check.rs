//! Whether this broker uses the same remote store as its cluster. Until it has read the cluster's file there, it uploads nothing,
//! adopts nothing and deletes no uploaded segment.

use std::io::ErrorKind;

use parking_lot::Mutex;
use uuid::Uuid;

use crate::views::Views;

const UNCHECKED: &str = "the remote store has not been checked yet";

/// The result of the last check, and the store id for which it holds.
#[derive(Debug, Default)]
pub struct StoreCheck(Mutex<Option<(Option<Uuid>, Result<(), String>)>>);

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
        self.last_store_check().unwrap_or_else(|| Err(UNCHECKED.to_owned()))
    }

    /// Why the last check failed, if it did.
    pub fn store_problem(&self) -> Option<String> {
        self.last_store_check()?.err()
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
                     the store has moved, copy all of its files"
                ),
                _ => format!("cannot read {file}: {error}"),
            })
        });
        *self.store_check.0.lock() = Some((Some(id), result.clone()));
        result
    }

    /// For the controller: it cannot create the cluster's file.
    pub fn note_unusable_store(&self, why: String) {
        *self.store_check.0.lock() = Some((None, Err(why)));
    }

    fn last_store_check(&self) -> Option<Result<(), String>> {
        let (id, result) = self.store_check.0.lock().clone()?;
        let catalog = self.catalog();
        (catalog.uses_store() && id == catalog.store_id()).then_some(result)
    }
}
