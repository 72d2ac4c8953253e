//! The journal: a redo log that makes small writes to many segments durable with one sync (`docs/internals/journal.md`).
//!
//! Segments remain the Raft log. The journal has copies of their newest bytes, and is read only at startup. Two files take turns:
//! while the *current* one takes blocks, a checkpoint syncs the segments that the *older* one mentions.

mod admission;
mod block;
mod checkpoint;
mod contents;
mod files;
mod mark;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;

use self::block::Block;
pub use self::checkpoint::Checkpointer;
pub use self::contents::{Contents, peek};
use self::files::Files;
pub use self::replay::{ReplayError, Replayed, replay};
use crate::disk::sync_together;
use crate::limits::{JOURNAL_AGE_MS, JOURNAL_IDLE_MS};
use crate::{Fatal, File, Fs, SyncFile, sync_files};

#[derive(Debug, Clone, Copy)]
pub struct JournalConfig {
    /// The largest size of each file.
    pub file_bytes: u64,
    /// A random number, so that no producer can write a record that looks like a block.
    pub seed: u64,
}

/// For the metrics.
#[derive(Debug, Clone, Copy, Default)]
pub struct JournalStats {
    /// What a start would replay now.
    pub live_bytes: u64,
    /// Syncs of segments that the journal has replaced.
    pub writes: u64,
    /// Small writes that were synced directly, because the journal or the disk was full.
    pub overflows: u64,
}

/// The journal of a running broker. The disk thread owns it.
pub(crate) struct Journal {
    fs: Arc<dyn Fs>,
    files: Files,
    /// The segments with unreleased records in the current file. Only a partition's active segment can have some.
    current: BTreeMap<PartitionId, SyncFile>,
    /// The partitions with unreleased records in the older file.
    older: BTreeSet<PartitionId>,
    checkpointer: Checkpointer,
    block: Block,
    activity: Option<Activity>,
    stats: JournalStats,
}

/// When the current file was first and last seen to grow.
struct Activity {
    first_ms: u64,
    last_ms: u64,
    bytes: u64,
}

impl Journal {
    /// `None` if the disk or the table of open files is full. For `waits`, see [`crate::MetaLog::wait_for_room`].
    pub(crate) fn open(
        (fs, root): (&Arc<dyn Fs>, &Path),
        config: JournalConfig,
        checkpointer: Checkpointer,
        waits: fn() -> bool,
    ) -> Result<Option<Journal>, Fatal> {
        Ok(Files::open(&**fs, root, config, waits)?.map(|files| {
            let (current, older, block, activity, stats) = Default::default();
            Journal { fs: Arc::clone(fs), files, current, older, checkpointer, block, activity, stats }
        }))
    }

    /// Makes the writes to these segments durable: those with a copy through the journal, and the others directly. Returns the
    /// partitions whose copies it has declined, and whose writes are therefore not durable. It syncs `meta` at the same time.
    pub(crate) fn sync<'a>(
        &mut self,
        segments: impl Iterator<Item = &'a SyncFile>,
        meta: Option<Arc<dyn File>>,
        budget: u64,
    ) -> Result<BTreeSet<PartitionId>, Fatal> {
        let (offered, direct): (Vec<_>, Vec<_>) = segments.partition(|segment| segment.copy.is_some());
        let (admitted, mut declined) = admission::admit(offered, self.files.device(), budget);

        self.block.clear();
        for copy in admitted.iter().filter_map(|segment| segment.copy.as_ref()) {
            self.block.push_write(copy);
        }
        let journal = if admitted.is_empty() { None } else { self.append(&admitted)? };
        let Some(journal) = journal else {
            self.stats.overflows += admitted.len() as u64;
            declined.extend(admitted.iter().map(|segment| segment.partition));
            sync_together(&*self.fs, direct.into_iter(), [], meta)?;
            return Ok(declined);
        };

        let files = [journal].into_iter().chain(self.files.take_due_mark());
        sync_together(&*self.fs, direct.into_iter(), files, meta)?;
        self.stats.writes += admitted.len() as u64;
        self.files.note_synced()?;
        Ok(declined)
    }

    /// Ensures that no replay will write to these partitions what has been journaled so far.
    pub(crate) fn release(&mut self, mut partitions: BTreeSet<PartitionId>) -> Result<(), Fatal> {
        partitions.retain(|it| self.current.contains_key(it) || self.older.contains(it));
        if partitions.is_empty() {
            return Ok(());
        }
        let mut released = Vec::new();
        self.block.clear();
        for partition in &partitions {
            released.extend(self.current.remove(partition));
            released.extend(self.checkpointer.take(*partition));
            self.older.remove(partition);
            self.block.push_release(*partition);
        }
        sync_files(&*self.fs, released.iter())?;
        let Some(journal) = self.append(&[])? else { return self.drain() };
        sync_together(&*self.fs, [].iter(), Some(journal), None)?;
        self.files.note_synced()?;
        // Otherwise a damaged release would look like a torn block, and old frames would overwrite their replacements.
        self.files.sync_mark()
    }

    /// Syncs all journaled segments on this thread, and empties both files.
    pub(crate) fn drain(&mut self) -> Result<(), Fatal> {
        while !self.files.is_empty() {
            if self.files.has_older() {
                self.checkpointer.finish()?;
                self.free_older()?;
            } else {
                self.switch();
            }
        }
        self.files.erase_free()
    }

    /// Syncs an overdue mark, ends a completed checkpoint, and begins one that is due by time. Returns whether one is running.
    pub(crate) fn maintain(&mut self, now_ms: u64) -> Result<bool, Fatal> {
        self.files.maintain_mark(now_ms)?;
        if self.files.has_older() && self.checkpointer.is_done() {
            self.free_older()?;
        }
        if self.is_due(now_ms) && !self.files.has_older() {
            self.switch();
            self.files.erase_free()?;
        }
        Ok(self.files.has_older())
    }

    /// The files that a start would need now.
    pub(crate) fn live_files(&self) -> impl Iterator<Item = &dyn File> {
        self.files.live()
    }

    pub(crate) fn stats(&self) -> JournalStats {
        JournalStats { live_bytes: self.files.live_bytes(), ..self.stats }
    }

    /// Writes the block, which has copies for these segments. Returns the file to sync; `None` if there is no room.
    fn append(&mut self, segments: &[&SyncFile]) -> Result<Option<Arc<dyn File>>, Fatal> {
        if !self.files.fits(&self.block) {
            if self.files.has_older() {
                return Ok(None);
            }
            self.files.keep_current_space();
            self.switch();
        }
        // Before the write, because one that fails may still leave a valid block.
        for segment in segments {
            self.current.entry(segment.partition).or_insert_with(|| segment.without_copy());
        }
        let written = self.files.write(&mut self.block)?;
        self.checkpointer.set_fill(self.files.fill_percent());
        Ok(written)
    }

    /// Makes the current file the older one, and begins its checkpoint.
    fn switch(&mut self) {
        self.files.retire_current();
        self.older = self.current.keys().copied().collect();
        self.checkpointer.begin(std::mem::take(&mut self.current));
        self.activity = None;
    }

    fn free_older(&mut self) -> Result<(), Fatal> {
        self.older.clear();
        self.files.free_older()
    }

    fn is_due(&mut self, now_ms: u64) -> bool {
        let Some(bytes) = self.files.current_bytes() else { return false };
        let activity = self.activity.get_or_insert(Activity { first_ms: now_ms, last_ms: now_ms, bytes });
        if activity.bytes != bytes {
            (activity.last_ms, activity.bytes) = (now_ms, bytes);
        }
        now_ms >= (activity.first_ms + JOURNAL_AGE_MS).min(activity.last_ms + JOURNAL_IDLE_MS)
    }
}
