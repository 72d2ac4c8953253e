//! Opens and advances one index of one replica.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_keys::limits::{FILE_ENTRIES_MIN, REBUILD_SLACK_BYTES};
use caudal_broker_keys::{Error, KeyIndex, Memory, Pass, Placement, RemoteRead, Settings, Subject};
use caudal_broker_log::{ReadError, ReadLimit, Reader, Visibility, paths};
use caudal_broker_shard::{RepairStep, ShardInput};
use caudal_broker_state::Topic;
use tokio::task::JoinHandle;

use super::{Indexer, window};
use crate::limits::{INDEXER_CHECKPOINT_MS, INDEXER_REMOTE_READ_BYTES, INDEXER_RETRY_MS};
use crate::mail::mailbox::Mail;
use crate::pacing::disk_budget::Class;
use crate::views::partition_view::PartitionView;

/// The first offset of an index of ids while it is not known.
const UNKNOWN: i64 = -1;

/// The settings that an index depends on. It is opened again when they change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Imported records are not checked, so afterwards the index must reach them to count as built.
    Keys {
        placement: Placement,
        is_importing: bool,
    },
    Ids {
        since_ms: i64,
        window_ms: i64,
    },
}

impl Purpose {
    /// The indexes that a partition needs.
    pub(super) fn all(topic: &Topic, partition: i32) -> impl Iterator<Item = Purpose> {
        let config = &topic.config;
        let placement = Placement {
            partitioner: config.partitioner,
            partition,
            partition_count: topic.partition_count(),
        };
        let keys =
            config.has_key_index.then_some(Purpose::Keys { placement, is_importing: config.importing });
        let ids =
            config.ids_since_ms.map(|since_ms| Purpose::Ids { since_ms, window_ms: config.dedup_window_ms });
        keys.into_iter().chain(ids)
    }

    pub(super) fn subject(self) -> Subject {
        match self {
            Purpose::Keys { .. } => Subject::Keys,
            Purpose::Ids { .. } => Subject::Ids,
        }
    }
}

pub(super) fn directory(root: &Path, (partition, subject): (PartitionId, Subject)) -> PathBuf {
    match subject {
        Subject::Keys => paths::key_index_dir(root, partition),
        Subject::Ids => paths::id_index_dir(root, partition),
    }
}

/// The budgets of all indexes.
pub(super) struct Budgets {
    pub runs: Arc<Memory>,
    pub filters: Arc<Memory>,
}

pub(super) struct Replica {
    pub view: Arc<PartitionView>,
    pub purpose: Purpose,
    /// `None` until the log is open.
    index: Option<Arc<KeyIndex>>,
    first_offset: Arc<AtomicI64>,
    /// Finds the next value of `first_offset`.
    window_search: Option<JoinHandle<()>>,
    checkpoint_ms: u64,
    /// When to try again; `None` unless the last step has failed.
    retry_ms: Option<u64>,
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.view.set_index(self.purpose.subject(), None);
    }
}

impl Replica {
    pub(super) fn new(view: Arc<PartitionView>, purpose: Purpose, now_ms: u64) -> Replica {
        let first_offset =
            Arc::new(AtomicI64::new(if purpose.subject() == Subject::Ids { UNKNOWN } else { 0 }));
        let checkpoint_ms = now_ms + INDEXER_CHECKPOINT_MS;
        Replica {
            view,
            purpose,
            index: None,
            first_offset,
            window_search: None,
            checkpoint_ms,
            retry_ms: None,
        }
    }

    /// Makes one step. Returns whether there is more to do.
    pub(super) fn advance(&mut self, indexer: &Indexer, budgets: &Budgets) -> bool {
        let now_ms = indexer.clock.now().mono_ms;
        let is_due = self.retry_ms.is_none_or(|retry_ms| now_ms >= retry_ms) && indexer.is_running();
        let Some(reader) = self.view.reader().filter(|_| is_due) else { return false };

        let is_checkpoint = now_ms >= self.checkpoint_ms;
        if is_checkpoint {
            self.checkpoint_ms = now_ms + INDEXER_CHECKPOINT_MS;
        }
        if is_checkpoint || self.index.is_none() {
            self.move_window(indexer, &reader);
        }
        if self.index.is_none() && self.may_open() {
            self.index = self.open(indexer, &reader, budgets);
            self.view.set_index(self.purpose.subject(), self.index.clone());
        }
        let Some(index) = &self.index else { return false };
        index.note_epoch(&reader, self.view.state().epoch);

        let reader = Reader::clone(&reader).with_loader(indexer.disk_budget.loader(Class::Compaction));
        let pace = |bytes| {
            indexer.disk_budget.wait_for(Class::Compaction, bytes);
            indexer.is_running()
        };
        let last_stable = self.view.last_stable();
        let advanced = index.advance(Pass { reader: &reader, last_stable, is_checkpoint, pace: &pace });
        let unstable = last_stable..self.view.high_watermark();
        let advanced = advanced.and_then(|has_more| Ok(has_more || index.check_unstable(&reader, unstable)?));

        if index.has_dropped_file() {
            tracing::warn!(partition = %self.view.place(), "a file of an index of keys or ids is damaged, and is built again");
        }

        let must_wait = advanced.as_ref().is_err_and(|error| self.handle(indexer, &reader, error));
        self.retry_ms = must_wait.then_some(now_ms + INDEXER_RETRY_MS);
        advanced.unwrap_or(false)
    }

    fn may_open(&self) -> bool {
        match self.purpose {
            // The shard must reject misplaced keys before the index can vouch that there are none.
            Purpose::Keys { placement, is_importing } => self.view.with_config(|config| {
                config.has_key_index
                    && config.partitioner == placement.partitioner
                    && config.importing == is_importing
            }),
            Purpose::Ids { .. } => self.first_offset.load(Ordering::Relaxed) != UNKNOWN,
        }
    }

    /// Starts to search where the window of ids begins now. That may need the remote store, so nothing waits for it.
    fn move_window(&mut self, indexer: &Indexer, reader: &Arc<Reader>) {
        let Purpose::Ids { since_ms, window_ms } = self.purpose else { return };
        if self.window_search.as_ref().is_some_and(|search| !search.is_finished()) {
            return;
        }

        let time = since_ms.max(indexer.clock.now().wall_ms.saturating_sub(window_ms));
        let end = self.view.last_stable().min(reader.committed());
        let readers = indexer.readers.clone();
        let reader = Arc::clone(reader);
        let first_offset = Arc::clone(&self.first_offset);
        self.window_search = Some(tokio::spawn(async move {
            if let Some(Offset(start)) = window::start(&readers, reader, end, time).await {
                first_offset.fetch_max(start, Ordering::Relaxed);
            }
        }));
    }

    fn open(&self, indexer: &Indexer, reader: &Reader, budgets: &Budgets) -> Option<Arc<KeyIndex>> {
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).ok()?;

        let cold = Arc::clone(indexer.readers.cold());
        let remote: Arc<RemoteRead> = Arc::new(move |reader, offsets| {
            let limit = ReadLimit::About(INDEXER_REMOTE_READ_BYTES);
            cold.read(reader, (offsets.start, offsets.end), limit, Visibility::COMMITTED_RECORDS)
        });
        let subject = self.purpose.subject();
        let settings = Settings {
            fs: Arc::clone(&indexer.fs),
            directory: directory(&indexer.root, (self.view.id, subject)),
            subject,
            placement: match self.purpose {
                Purpose::Keys { placement, .. } => Some(placement),
                Purpose::Ids { .. } => None,
            },
            first_offset: Arc::clone(&self.first_offset),
            remote: Some(remote),
            secret,
            memory: Arc::clone(&budgets.runs),
            filter_memory: Arc::clone(&budgets.filters),
            file_entries_min: FILE_ENTRIES_MIN,
            rebuild_slack_bytes: REBUILD_SLACK_BYTES,
        };
        Some(Arc::new(KeyIndex::open(settings, reader)))
    }

    /// Starts what can end an error. Returns whether to leave the index alone for a while.
    fn handle(&self, indexer: &Indexer, reader: &Reader, error: &Error) -> bool {
        let view = &self.view;
        match error {
            Error::Log(ReadError::Remote { offset }) => {
                drop(indexer.readers.cold().download(reader, *offset));
                return false;
            }
            Error::Log(ReadError::Damaged { .. }) => {
                let found = ShardInput::Repair(RepairStep::Found { partition: view.id });
                indexer.mailboxes[view.shard.0 as usize].post(&mut vec![Mail::Input(Box::new(found))]);
            }
            Error::File(_) if self.retry_ms.is_none() => {
                tracing::warn!(partition = %view.place(), "lookups of keys and ids may become slow: {error}");
            }
            // Retention, a deletion or a repair has overtaken the step.
            _ => {}
        }
        true
    }
}
