//! The indexer keeps the indexes of keys and ids current for every replica on this broker, and removes those that are no longer wanted.

mod replica;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_config::sizing::Share;
use caudal_broker_keys::{Memory, Subject};
use caudal_broker_log::{Fs, paths};
use caudal_broker_state::{Catalog, Topic};
use tokio::time::sleep;

use self::replica::{Budgets, Purpose, Replica};
use super::readers::Readers;
use crate::clock::Clock;
use crate::lifecycle::{Lifecycle, Phase};
use crate::limits::{INDEXER_REST_MS, KEY_INDEX_BYTES_MAX};
use crate::mail::mailbox::Mailbox;
use crate::pacing::disk_budget::DiskBudget;
use crate::views::Views;

/// What the indexer works with.
pub struct Indexer {
    pub views: Arc<Views>,
    /// The shards, which repair the damage that it finds.
    pub mailboxes: Arc<[Mailbox]>,
    pub disk_budget: Arc<DiskBudget>,
    pub readers: Readers,
    pub life: Arc<Lifecycle>,
    pub clock: Clock,
    pub fs: Arc<dyn Fs>,
    /// The data directory.
    pub root: PathBuf,
}

struct Work {
    indexer: Indexer,
    budgets: Budgets,
    catalog: Weak<Catalog>,
    /// Those of that catalog's topics that have an index.
    topics: Vec<Arc<Topic>>,
    replicas: BTreeMap<(PartitionId, Subject), Replica>,
    /// Whether there may be directories of other replicas.
    needs_sweep: bool,
}

impl Indexer {
    /// Works until the future is dropped.
    pub async fn run(self) {
        let mut changes = self.views.changes();
        let share = self.views.sizing.bytes(Share::KEY_INDEXES);
        let run_bytes = KEY_INDEX_BYTES_MAX.min(share / 2);
        let budgets = Budgets { runs: Memory::new(run_bytes), filters: Memory::new(share - run_bytes) };
        let mut work = Work {
            indexer: self,
            budgets,
            catalog: Weak::new(),
            topics: Vec::new(),
            replicas: BTreeMap::new(),
            needs_sweep: true,
        };

        changes.mark_changed();
        loop {
            if changes.has_changed().unwrap_or(true) {
                changes.mark_unchanged();
                work.update_replicas();
            }
            if work.replicas.is_empty() && !work.may_sweep() {
                // Changes come in bursts.
                sleep(Duration::from_millis(INDEXER_REST_MS)).await;
                let _ = changes.changed().await;
                changes.mark_changed();
                continue;
            }

            let Ok((has_more, returned)) = tokio::task::spawn_blocking(move || (work.pass(), work)).await
            else {
                // The panic was logged. The indexes are closed, so requests scan.
                return std::future::pending().await;
            };
            work = returned;
            if !has_more {
                sleep(Duration::from_millis(INDEXER_REST_MS)).await;
            }
        }
    }

    fn is_running(&self) -> bool {
        self.life.phase() < Phase::Stopping
    }
}

impl Work {
    /// Follows the catalog, and the replicas that this broker has.
    fn update_replicas(&mut self) {
        let views = &self.indexer.views;
        let catalog = views.catalog();
        if !self.catalog.ptr_eq(&Arc::downgrade(&catalog)) {
            let is_indexed = |topic: &&Arc<Topic>| Purpose::all(topic, 0).next().is_some();
            self.topics = catalog.topics().filter(is_indexed).cloned().collect();
            self.catalog = Arc::downgrade(&catalog);
        }

        let mut before = std::mem::take(&mut self.replicas);
        let now_ms = self.indexer.clock.now().mono_ms;
        for topic in &self.topics {
            for view in topic.placements().filter_map(|(id, _)| views.partition(id)) {
                for purpose in Purpose::all(topic, view.id.partition) {
                    let key = (view.id, purpose.subject());
                    let kept = before
                        .remove(&key)
                        .filter(|it| Arc::ptr_eq(&it.view, &view) && it.purpose == purpose);
                    self.replicas.insert(
                        key,
                        kept.unwrap_or_else(|| Replica::new(Arc::clone(&view), purpose, now_ms)),
                    );
                }
            }
        }
        self.needs_sweep |= !before.is_empty();
    }

    /// An outdated catalog may lack topics whose indexes are still needed.
    fn may_sweep(&self) -> bool {
        self.needs_sweep && self.indexer.views.topics_are_known()
    }

    /// Makes one step in each index. Returns whether any has more to do.
    fn pass(&mut self) -> bool {
        if self.may_sweep() {
            self.update_replicas();
            self.needs_sweep = false;
            if let Err(error) = self.sweep() {
                tracing::warn!("cannot remove an unused key index: {error}");
            }
        }

        let mut has_more = false;
        for replica in self.replicas.values_mut() {
            has_more |= replica.advance(&self.indexer, &self.budgets);
        }
        has_more
    }

    fn sweep(&self) -> io::Result<()> {
        let Indexer { fs, root, .. } = &self.indexer;
        let wanted: BTreeSet<PathBuf> =
            self.replicas.keys().map(|key| replica::directory(root, *key)).collect();
        let parent = paths::key_index_root(root);
        let present = fs.list(&parent).unwrap_or_default().into_iter().map(|name| parent.join(name));
        present.filter(|path| !wanted.contains(path)).try_for_each(|path| fs.remove_dir_all(&path))
    }
}
