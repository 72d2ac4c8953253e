//! The indexer keeps the key index of every replica on this broker current, and removes those that are no longer wanted.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_config::sizing::Share;
use caudal_broker_keys::limits::{FILE_ENTRIES_MIN, REBUILD_SLACK_BYTES};
use caudal_broker_keys::{Error, KeyIndex, Memory, Pass, Placement, Settings};
use caudal_broker_log::{Fs, ReadError, Reader, paths};
use caudal_broker_shard::{RepairStep, ShardInput};
use caudal_broker_state::{Catalog, Topic};
use tokio::time::sleep;

use crate::clock::Clock;
use crate::lifecycle::{Lifecycle, Phase};
use crate::limits::{INDEXER_CHECKPOINT_MS, INDEXER_REST_MS, INDEXER_RETRY_MS, KEY_INDEX_BYTES_MAX};
use crate::mail::mailbox::{Mail, Mailbox};
use crate::pacing::disk_budget::{Class, DiskBudget};
use crate::views::Views;
use crate::views::partition_view::PartitionView;

/// What the indexer works with.
pub struct Indexer {
    pub views: Arc<Views>,
    /// The shards, which repair the damage that it finds.
    pub mailboxes: Arc<[Mailbox]>,
    pub disk_budget: Arc<DiskBudget>,
    pub life: Arc<Lifecycle>,
    pub clock: Clock,
    pub fs: Arc<dyn Fs>,
    /// The data directory.
    pub root: PathBuf,
}

/// A replica whose topic has the index.
struct Replica {
    view: Arc<PartitionView>,
    placement: Placement,
    /// Imported records are not checked, so the index is opened again afterwards, and must reach them to count as built.
    is_importing: bool,
    /// `None` until the log is open.
    index: Option<Arc<KeyIndex>>,
    checkpoint_ms: u64,
    /// When to try again; `None` unless the last step has failed.
    retry_ms: Option<u64>,
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.view.set_key_index(None);
    }
}

struct Work {
    indexer: Indexer,
    memory: Arc<Memory>,
    catalog: Weak<Catalog>,
    /// Those of that catalog's topics that have the index.
    topics: Vec<Arc<Topic>>,
    replicas: BTreeMap<PartitionId, Replica>,
    /// Whether there may be directories of other replicas.
    needs_sweep: bool,
}

impl Indexer {
    /// Works until the future is dropped.
    pub async fn run(self) {
        let mut changes = self.views.changes();
        let memory = Memory::new(self.views.sizing.bytes(Share::KEY_INDEXES).min(KEY_INDEX_BYTES_MAX));
        let mut work = Work {
            indexer: self,
            memory,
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

    fn open(&self, replica: &Replica, reader: &Reader, memory: &Arc<Memory>) -> Option<Arc<KeyIndex>> {
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).ok()?;
        let settings = Settings {
            fs: Arc::clone(&self.fs),
            directory: paths::key_index_dir(&self.root, replica.view.id),
            placement: replica.placement,
            secret,
            memory: Arc::clone(memory),
            file_entries_min: FILE_ENTRIES_MIN,
            rebuild_slack_bytes: REBUILD_SLACK_BYTES,
        };
        Some(Arc::new(KeyIndex::open(settings, reader)))
    }

    /// Makes one step in a replica's index. Returns whether there is more to do.
    fn advance(&self, replica: &mut Replica, memory: &Arc<Memory>) -> bool {
        let now_ms = self.clock.now().mono_ms;
        let is_due = replica.retry_ms.is_none_or(|retry_ms| now_ms >= retry_ms) && self.is_running();
        let Some(reader) = replica.view.reader().filter(|_| is_due) else { return false };

        // The shard must reject misplaced keys before the index can vouch that there are none.
        let config = replica.view.config();
        let is_configured = config.has_key_index
            && config.partitioner == replica.placement.partitioner
            && config.importing == replica.is_importing;
        if replica.index.is_none() && is_configured {
            replica.index = self.open(replica, &reader, memory);
            replica.view.set_key_index(replica.index.clone());
        }
        let Some(index) = &replica.index else { return false };
        index.note_epoch(&reader, replica.view.state().epoch);

        let is_checkpoint = now_ms >= replica.checkpoint_ms;
        if is_checkpoint {
            replica.checkpoint_ms = now_ms + INDEXER_CHECKPOINT_MS;
        }
        let reader = Reader::clone(&reader).with_loader(self.disk_budget.loader(Class::Compaction));
        let pace = |bytes| {
            self.disk_budget.wait_for(Class::Compaction, bytes);
            self.is_running()
        };
        let pass =
            Pass { reader: &reader, last_stable: replica.view.last_stable(), is_checkpoint, pace: &pace };
        let advanced = index.advance(pass);

        if let Err(error) = &advanced {
            self.report(replica, error);
        }
        replica.retry_ms = advanced.is_err().then_some(now_ms + INDEXER_RETRY_MS);
        advanced.unwrap_or(false)
    }

    fn is_running(&self) -> bool {
        self.life.phase() < Phase::Stopping
    }

    fn report(&self, replica: &Replica, error: &Error) {
        let view = &replica.view;
        match error {
            Error::Log(ReadError::Damaged { .. }) => {
                let found = ShardInput::Repair(RepairStep::Found { partition: view.id });
                self.mailboxes[view.shard.0 as usize].post(&mut vec![Mail::Input(Box::new(found))]);
            }
            Error::File(_) if replica.retry_ms.is_none() => {
                tracing::warn!(partition = %view.place(), "reads by key may become slow: {error}");
            }
            // Retention, a deletion or a repair has overtaken the step.
            _ => {}
        }
    }
}

impl Work {
    /// Follows the catalog, and the replicas that this broker has.
    fn update_replicas(&mut self) {
        let views = &self.indexer.views;
        let catalog = views.catalog();
        if !self.catalog.ptr_eq(&Arc::downgrade(&catalog)) {
            self.topics = catalog.topics().filter(|topic| topic.config.has_key_index).cloned().collect();
            self.catalog = Arc::downgrade(&catalog);
        }

        let mut before = std::mem::take(&mut self.replicas);
        for topic in &self.topics {
            let partitioner = topic.config.partitioner;
            let is_importing = topic.config.importing;
            for view in topic.placements().filter_map(|(id, _)| views.partition(id)) {
                let partition = view.id.partition;
                let placement =
                    Placement { partitioner, partition, partition_count: topic.partition_count() };
                let is_same = |it: &Replica| {
                    Arc::ptr_eq(&it.view, &view)
                        && it.placement == placement
                        && it.is_importing == is_importing
                };

                let checkpoint_ms = self.indexer.clock.now().mono_ms + INDEXER_CHECKPOINT_MS;
                let kept = before.remove(&view.id).filter(is_same);
                let new =
                    || Replica { view, placement, is_importing, index: None, checkpoint_ms, retry_ms: None };
                let replica = kept.unwrap_or_else(new);
                self.replicas.insert(replica.view.id, replica);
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
            has_more |= self.indexer.advance(replica, &self.memory);
        }
        has_more
    }

    fn sweep(&self) -> io::Result<()> {
        let Indexer { fs, root, .. } = &self.indexer;
        let wanted: BTreeSet<PathBuf> =
            self.replicas.keys().map(|id| paths::key_index_dir(root, *id)).collect();
        let parent = paths::key_index_root(root);
        let present = fs.list(&parent).unwrap_or_default().into_iter().map(|name| parent.join(name));
        present.filter(|path| !wanted.contains(path)).try_for_each(|path| fs.remove_dir_all(&path))
    }
}
