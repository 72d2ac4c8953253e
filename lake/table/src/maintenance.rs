//! Keeps a table small and fast: merges files, expires snapshots and removes orphans.

mod expire;
mod history;
mod merge;
mod orphans;

use std::collections::HashSet;
use std::time::Duration;

use futures::{StreamExt, stream};

use crate::clock::{millis, now_ms};
use crate::error::Error;
use crate::limits::{REQUESTS, SWEEP_INTERVAL};
use crate::manifests::{LiveManifest, read_list};
use crate::store::file_name;
use crate::table::Table;
pub(crate) use merge::merge;

/// How long a table keeps what its current snapshot does not need. The table's own settings can extend it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// A snapshot is kept for this long after the next one, so that queries can finish.
    pub snapshot_age_min: Duration,
    /// Otherwise it expires at this age.
    pub snapshot_age_max: Duration,
    /// Or when there are this many newer ones.
    pub snapshots_max: usize,
    /// A file that no snapshot refers to is removed at this age. Other engines must commit their files within this time.
    pub orphan_age: Duration,
}

impl Default for Retention {
    fn default() -> Retention {
        let day = Duration::from_secs(24 * 3600);
        Retention {
            snapshot_age_min: Duration::from_secs(600),
            snapshot_age_max: day,
            snapshots_max: 100,
            orphan_age: day,
        }
    }
}

/// Deletes what one table no longer needs.
pub(crate) struct Cleaner {
    retention: Retention,
    next_sweep_ms: i64,
}

impl Cleaner {
    pub(crate) fn new(retention: Retention) -> Cleaner {
        Cleaner { retention, next_sweep_ms: 0 }
    }

    pub(crate) async fn clean(&mut self, table: &mut Table) -> Result<(), Error> {
        // Iceberg's switch for tables whose files are shared with others.
        if table
            .metadata()
            .properties()
            .get("gc.enabled")
            .is_some_and(|value| value.eq_ignore_ascii_case("false"))
        {
            return Ok(());
        }
        let number = table.version.number;
        let mut result = expire::expire(table, &self.retention).await;
        if result.is_ok() && now_ms() >= self.next_sweep_ms {
            self.next_sweep_ms =
                now_ms() + millis(self.retention.orphan_age.clamp(SWEEP_INTERVAL.0, SWEEP_INTERVAL.1));
            result = orphans::sweep(table, self.retention.orphan_age).await;
        }
        match result {
            // Another writer has expired a snapshot in the meantime. What is left is removed as orphans.
            Err(error) if error.is_not_found() && table.version.number > number => Ok(()),
            Err(error) => table.recover(error).await,
            Ok(()) => Ok(()),
        }
    }
}

/// The names of the files that snapshots refer to. Names are compared, because engines spell directories differently.
#[derive(Default)]
struct Reachable {
    names: HashSet<String>,
}

impl Reachable {
    /// The files of all snapshots of the table.
    async fn of(table: &Table) -> Result<Reachable, Error> {
        let mut reachable = Reachable::default();
        for manifest in &table.manifests {
            reachable.insert(&manifest.listed.manifest_path);
            manifest.files.iter().for_each(|file| _ = reachable.insert(&file.url));
        }
        let lists =
            table.metadata().snapshots().map(|snapshot| snapshot.manifest_list().to_owned()).collect();
        reachable.add(table, lists).await?;
        Ok(reachable)
    }

    fn insert(&mut self, url: &str) -> bool {
        !self.contains(url) && self.names.insert(file_name(url).to_owned())
    }

    fn contains(&self, url: &str) -> bool {
        self.names.contains(file_name(url))
    }

    /// Adds manifest lists and everything that they refer to. Returns the URLs that are new.
    async fn add(&mut self, table: &Table, lists: Vec<String>) -> Result<Vec<String>, Error> {
        let store = &table.store;
        let mut new: Vec<String> = lists.into_iter().filter(|url| self.insert(url)).collect();
        let mut manifests = Vec::new();
        let mut lists = stream::iter(new.clone())
            .map(|url| async move { read_list(store, &url).await })
            .buffered(REQUESTS);
        while let Some(list) = lists.next().await {
            manifests.extend(list?.into_iter().filter(|listed| self.insert(&listed.manifest_path)));
        }
        let mut manifests =
            stream::iter(manifests).map(|listed| LiveManifest::read(store, listed)).buffered(REQUESTS);
        while let Some(manifest) = manifests.next().await.transpose()? {
            new.extend(
                manifest.files.iter().filter(|file| self.insert(&file.url)).map(|file| file.url.clone()),
            );
            new.push(manifest.listed.manifest_path);
        }
        Ok(new)
    }
}
