//! Writes, switches and frees the journal's two files, and keeps the mark in step with them.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use super::JournalConfig;
use super::block::{Block, Epoch, HEADER_BYTES};
use super::mark::{self, Mark, Synced, slot};
use crate::limits::{JOURNAL_LARGE_BLOCK_BYTES, JOURNAL_MARK_MS, JOURNAL_MARK_SHARED_MS, ZEROS_AHEAD_BYTES};
use crate::meta::{open_or_create, with_room};
use crate::{Fatal, File, Fs, is_no_space, paths};

/// Larger writes get larger pages in the cache, which makes each later write and sync of a block more expensive.
static ZEROS: [u8; 16 * 1024] = [0; 16 * 1024];

pub(super) struct Files {
    config: JournalConfig,
    files: [Arc<dyn File>; 2],
    /// How far each file has been written, with blocks or zeros.
    lengths: [u64; 2],
    mark_file: Arc<dyn File>,
    mark: Mark,
    /// Set if the mark has been written since its last sync.
    unsynced: Option<Unsynced>,
    current: Option<InUse>,
    older: Option<InUse>,
    waits: fn() -> bool,
}

#[derive(Clone, Copy)]
struct InUse {
    epoch: Epoch,
    end: u64,
    /// The file will soon be overwritten, so it need not be erased.
    keeps_space: bool,
}

#[derive(Default)]
struct Unsynced {
    /// When [`Files::maintain_mark`] first found the mark unsynced.
    since_ms: Option<u64>,
    /// Whether the next block's sync includes it.
    is_due: bool,
}

fn failed(action: &'static str) -> impl Fn(io::Error) -> Fatal {
    move |error| Fatal::new(action, "the journal", error)
}

impl Files {
    pub(super) fn open(
        fs: &dyn Fs,
        root: &Path,
        config: JournalConfig,
        waits: fn() -> bool,
    ) -> Result<Option<Files>, Fatal> {
        let open = || {
            let (mark_file, mut bytes) =
                (open_or_create(fs, &paths::journal_mark_path(root))?, [0; mark::BYTES]);
            mark_file.read_at(&mut bytes, 0)?;
            let mark = Mark::parse(&bytes).unwrap_or_default();
            // The mark is durable first, so a file without it is a sign of damage.
            mark.write(&*mark_file).and_then(|()| mark_file.sync()).and_then(|()| fs.sync_dir(root))?;
            let [a, b] = paths::journal_paths(root);
            let files = [open_or_create(fs, &a)?, open_or_create(fs, &b)?];
            if !(mark.is_empty() && files[0].is_empty()? && files[1].is_empty()?) {
                return Err(io::Error::other("it has not been replayed"));
            }
            fs.sync_dir(root)?;
            let (lengths, unsynced, current, older) = Default::default();
            Ok(Files { config, files, lengths, mark_file, mark, unsynced, current, older, waits })
        };
        match open() {
            Err(error) if is_no_space(&error) => Ok(None),
            opened => opened.map(Some).map_err(failed("creation")),
        }
    }

    pub(super) fn device(&self) -> Option<u64> {
        self.mark_file.device()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_use().next().is_none()
    }

    pub(super) fn has_older(&self) -> bool {
        self.older.is_some()
    }

    pub(super) fn current_bytes(&self) -> Option<u64> {
        self.current.map(|current| current.end)
    }

    pub(super) fn fill_percent(&self) -> usize {
        (100 * self.current_bytes().unwrap_or(0) / self.config.file_bytes) as usize
    }

    pub(super) fn live_bytes(&self) -> u64 {
        self.in_use().map(|file| file.end).sum()
    }

    pub(super) fn live(&self) -> impl Iterator<Item = &dyn File> {
        let files = self.in_use().map(|file| &self.files[slot(file.epoch.sequence)]);
        files.chain((!self.is_empty()).then_some(&self.mark_file)).map(|file| &**file)
    }

    /// Whether the current file can take the block. An empty one takes any.
    pub(super) fn fits(&self, block: &Block) -> bool {
        self.current_bytes().is_none_or(|end| end == 0 || end + block.bytes() <= self.config.file_bytes)
    }

    /// Appends a block, and returns the file to sync; `None` if the disk is full.
    pub(super) fn write(&mut self, block: &mut Block) -> Result<Option<Arc<dyn File>>, Fatal> {
        let sequence = self.mark.freed + 1 + u64::from(self.older.is_some());
        let epoch = Epoch { sequence, salt: self.config.seed };
        let current = *self.current.get_or_insert(InUse { epoch, end: 0, keeps_space: false });
        let (slot, end) = (slot(sequence), current.end + block.bytes());
        let bytes = [IoSlice::new(block.finish(epoch, current.end))];
        match self
            .grow(slot, end, bytes[0].len() as u64)
            .and_then(|()| self.files[slot].write_at(&bytes, current.end))
        {
            Err(error) if is_no_space(&error) => return Ok(None),
            written => written.map_err(failed("write"))?,
        }
        self.current = Some(InUse { end, ..current });
        Ok(Some(Arc::clone(&self.files[slot])))
    }

    /// Records that the last block is synced; durably, if it is the first of its file.
    pub(super) fn note_synced(&mut self) -> Result<(), Fatal> {
        let Some(InUse { epoch, end, .. }) = self.current else { return Ok(()) };
        let before = std::mem::replace(&mut self.mark.files[slot(epoch.sequence)], Synced { epoch, end });
        if before.end == 0 {
            return self.sync_mark();
        }
        self.unsynced.get_or_insert_default();
        match self.mark.write(&*self.mark_file) {
            Err(error) if is_no_space(&error) => Ok(()),
            written => written.map_err(failed("write")),
        }
    }

    /// The mark's file, if the caller must sync it now. It claims only blocks that are already durable.
    pub(super) fn take_due_mark(&mut self) -> Option<Arc<dyn File>> {
        self.unsynced.take_if(|unsynced| unsynced.is_due).map(|_| Arc::clone(&self.mark_file))
    }

    /// Syncs the mark if no round has done so in time. Unlike [`Files::sync_mark`], it never waits for disk space.
    pub(super) fn maintain_mark(&mut self, now_ms: u64) -> Result<(), Fatal> {
        let Some(unsynced) = &mut self.unsynced else { return Ok(()) };
        let age_ms = now_ms.saturating_sub(*unsynced.since_ms.get_or_insert(now_ms));
        unsynced.is_due = age_ms >= JOURNAL_MARK_SHARED_MS;
        if age_ms >= JOURNAL_MARK_MS {
            self.unsynced = None;
            self.mark_file.sync().map_err(failed("sync"))?;
        }
        Ok(())
    }

    pub(super) fn sync_mark(&mut self) -> Result<(), Fatal> {
        self.unsynced = None;
        with_room(self.waits, || self.mark.write(&*self.mark_file)).map_err(failed("write"))?;
        self.mark_file.sync().map_err(failed("sync"))
    }

    pub(super) fn keep_current_space(&mut self) {
        self.current.iter_mut().for_each(|current| current.keeps_space = true);
    }

    pub(super) fn retire_current(&mut self) {
        assert!(self.older.is_none(), "invariant: one checkpoint runs at a time");
        self.older = self.current.take();
    }

    /// Frees the older file, durably: in the mark, and in the file itself in case the mark is lost.
    pub(super) fn free_older(&mut self) -> Result<(), Fatal> {
        let Some(InUse { epoch, end, keeps_space }) = self.older.take() else { return Ok(()) };
        let slot = slot(epoch.sequence);
        (self.mark.freed, self.mark.files[slot]) = (epoch.sequence, Synced::default());
        self.sync_mark()?;
        let clear_header = || self.files[slot].write_at(&[IoSlice::new(&[0; HEADER_BYTES])], 0);
        match keeps_space.then(clear_header) {
            Some(Ok(())) => self.truncate(slot, end),
            Some(Err(error)) if !is_no_space(&error) => Err(failed("write")(error)),
            _ => self.truncate(slot, 0),
        }
    }

    /// Empties the files that are not in use, so that deleted records do not linger in them.
    pub(super) fn erase_free(&mut self) -> Result<(), Fatal> {
        for free in 0..self.files.len() {
            if self.lengths[free] > 0 && self.in_use().all(|file| slot(file.epoch.sequence) != free) {
                self.truncate(free, 0)?;
            }
        }
        Ok(())
    }

    fn in_use(&self) -> impl Iterator<Item = &InUse> {
        self.older.iter().chain(&self.current)
    }

    fn truncate(&mut self, slot: usize, length: u64) -> Result<(), Fatal> {
        self.lengths[slot] = length;
        with_room(self.waits, || self.files[slot].set_len(length)).map_err(failed("truncation"))?;
        self.files[slot].sync().map_err(failed("sync"))
    }

    /// Writes zeros ahead, so that most syncs change no metadata of the file system (ADR 39).
    fn grow(&mut self, slot: usize, end: u64, block_bytes: u64) -> io::Result<()> {
        let (file, length) = (&self.files[slot], &mut self.lengths[slot]);
        if end <= *length {
            return Ok(());
        }
        let step = if block_bytes < JOURNAL_LARGE_BLOCK_BYTES { ZEROS_AHEAD_BYTES as u64 } else { 1 };
        let grown = end.next_multiple_of(step).min(self.config.file_bytes).max(end);
        file.allocate(grown)?;
        while *length < grown {
            let step = (grown - *length).min(ZEROS.len() as u64);
            file.write_at(&[IoSlice::new(&ZEROS[..step as usize])], *length)?;
            *length += step;
        }
        Ok(())
    }
}
