//! Writes clean files. Each is written under a temporary name and synced; it counts from the moment it is renamed.

mod blocks;
mod reserve;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::{RecordKey, Unpacked};

use self::blocks::BlockFile;
use super::file::CleanFile;
use super::format::{Checkpoint, Held, StoredBatch, Summary, digest_of};
use super::store::CleanStore;
use crate::limits::{CLEAN_CHECKPOINTS_MAX, INFLATE_BYTES_MAX};
use crate::{Fatal, Log, OpenMode, ReadError, is_no_space, paths};

/// How a writer divides records among files, and what it notes in them.
#[derive(Debug, Clone, Default)]
pub struct CleanPlan {
    /// The largest size of a file with more than one batch.
    pub file_bytes: u64,
    /// The longest time between the first and the last batch of a file, in ms. Retention deletes whole files.
    pub file_ms: i64,
    /// The same for its held batches, which are released together. The time up to `ids_expired_ms` does not count.
    pub held_ms: i64,
    pub ids_expired_ms: i64,
    /// See [`Summary`].
    pub mapped_to: Offset,
    pub clean_to: Offset,
    pub tombstones_to: Offset,
    pub ids_to: Offset,
    /// A file that holds disk space for one clean file, to be used on a full disk. Only one thread may use it.
    pub reserve: Option<PathBuf>,
}

/// Why clean files were not written. The files that were complete before remain valid.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    #[error("the log was closed, or a repair took precedence")]
    Cancelled,
    #[error("not enough disk space for a clean file: free disk space, shorten retention or delete topics")]
    NoSpace,
    #[error("cannot write a clean file: {0}")]
    Write(io::Error),
    #[error("cannot compress a batch: {0}")]
    Compress(caudal_proto::batch::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Fatal(Fatal),
}

impl From<io::Error> for CleanError {
    fn from(error: io::Error) -> CleanError {
        if is_no_space(&error) { CleanError::NoSpace } else { CleanError::Write(error) }
    }
}

/// Writes the files for consecutive ranges of offsets. Dropping it removes the unfinished file.
pub struct CleanWriter {
    store: Arc<CleanStore>,
    lease: u64,
    pub plan: CleanPlan,
    /// The current file, as far as it is known.
    summary: Summary,
    first_append_time: Option<i64>,
    /// Created with the first batch.
    file: Option<BlockFile>,
    installed: u64,
}

impl Log {
    /// A writer that begins at an offset. It cancels every earlier one.
    pub fn clean_writer(&self, from: Offset, plan: CleanPlan) -> CleanWriter {
        let store = Arc::clone(&self.shared.clean);
        let (lease, summary) = (store.revoke_lease(), empty_at(from));
        CleanWriter { store, lease, plan, summary, first_append_time: None, file: None, installed: 0 }
    }
}

fn empty_at(offset: Offset) -> Summary {
    Summary { first: offset.0, next: offset.0, ..Summary::default() }
}

impl CleanWriter {
    /// Everything below this offset has been written or skipped.
    pub fn position(&self) -> Offset {
        Offset(self.summary.next)
    }

    /// How many files it has completed.
    pub fn installed(&self) -> u64 {
        self.installed
    }

    pub fn is_cancelled(&self) -> bool {
        !self.store.is_leased_to(self.lease)
    }

    /// Whether records of a batch stay for their ids, even if they are superseded.
    pub fn holds(&self, batch: &StoredBatch) -> bool {
        batch.header.has_ids() && batch.next() > self.plan.ids_to
    }

    /// Adds the records of a batch from the position to before `until` that are held, or for which `keep` returns `true`.
    /// Returns `false` if the batch cannot be decoded: it is then kept whole.
    ///
    /// # Errors
    /// See [`CleanError`]. The writer must be dropped.
    pub fn push(
        &mut self,
        batch: &StoredBatch,
        until: Offset,
        now_ms: i64,
        keep: impl FnMut(RecordKey<'_>) -> bool,
    ) -> Result<bool, CleanError> {
        let unpacked = Unpacked::new(&batch.bytes, INFLATE_BYTES_MAX).ok();
        self.push_unpacked(batch, unpacked.as_ref(), until, now_ms, keep)?;
        Ok(unpacked.is_some())
    }

    /// As [`CleanWriter::push`], for a caller that has tried to decode the batch.
    ///
    /// # Errors
    /// As [`CleanWriter::push`].
    pub fn push_unpacked(
        &mut self,
        batch: &StoredBatch,
        unpacked: Option<&Unpacked>,
        until: Offset,
        now_ms: i64,
        mut keep: impl FnMut(RecordKey<'_>) -> bool,
    ) -> Result<(), CleanError> {
        if self.needs_new_file(batch) {
            self.finish(now_ms)?;
        }

        let held_from = if self.holds(batch) { self.plan.ids_to.0 } else { i64::MAX };
        let (range, summary) = (self.summary.next..until.0, &mut self.summary);
        let mut count = |offset: i64, is_tombstone: bool| {
            if offset >= held_from {
                add_held(&mut summary.held, offset, batch.append_time);
            }
            summary.records += 1;
            summary.digest = summary.digest.wrapping_add(digest_of(offset));
            summary.first_tombstone = summary.first_tombstone.or(is_tombstone.then_some(offset));
        };
        let kept = match unpacked {
            Some(unpacked) => unpacked.retain(|record| {
                let stays = range.contains(&record.offset) && (record.offset >= held_from || keep(record));
                if stays {
                    count(record.offset, record.is_tombstone);
                }
                stays
            }),
            None => {
                count(batch.first().0, false);
                summary.first_undecodable.get_or_insert(batch.first().0);
                Ok(vec![batch.bytes.clone()])
            }
        };
        for bytes in kept.map_err(CleanError::Compress)? {
            self.open_file()?.push(batch.append_time, &bytes)?;
            self.first_append_time.get_or_insert(batch.append_time);
            self.summary.last_append_time = batch.append_time;
        }
        self.advance(batch.next().min(until));
        Ok(())
    }

    fn needs_new_file(&self, batch: &StoredBatch) -> bool {
        let CleanPlan { file_bytes, file_ms, held_ms, ids_expired_ms, .. } = self.plan;
        let since = |time: i64| batch.append_time.saturating_sub(time);
        let held = self.summary.held.filter(|_| self.holds(batch));

        self.file.as_ref().is_some_and(|file| file.size_with(batch.bytes.len()) > file_bytes)
            || self.first_append_time.is_some_and(|first| since(first) > file_ms)
            || held.is_some_and(|held| since(held.first_append_time.max(ids_expired_ms)) > held_ms)
    }

    /// Notes that no further record below an offset stays.
    pub fn advance(&mut self, to: Offset) {
        self.summary.next = self.summary.next.max(to.0);
    }

    /// Completes the current file, and leaves the offsets up to `to` as they are.
    ///
    /// # Errors
    /// As [`CleanWriter::push`].
    pub fn skip(&mut self, to: Offset, now_ms: i64) -> Result<(), CleanError> {
        self.finish(now_ms)?;
        self.summary = empty_at(to);
        Ok(())
    }

    /// Completes the current file, durably, and shows it to readers.
    ///
    /// # Errors
    /// As [`CleanWriter::push`].
    pub fn finish(&mut self, now_ms: i64) -> Result<(), CleanError> {
        if self.summary.first == self.summary.next {
            return Ok(());
        }
        let summary = self.complete_summary(now_ms);
        let summary = self.open_file()?.finish(summary)?;
        let CleanStore { fs, home, .. } = &*self.store;
        let path = paths::clean_path(home, summary.number);
        let names = self.store.names();
        if self.is_cancelled() {
            return Err(CleanError::Cancelled);
        }
        fs.rename(&paths::unfinished(&path), &path)?;
        self.file = None;
        match fs.sync_dir(home) {
            Ok(()) => self.store.publish(CleanFile::new(path, summary)),
            Err(error) if is_no_space(&error) || error.kind() == io::ErrorKind::NotFound => {
                return Err(error.into());
            }
            Err(error) => return Err(CleanError::Fatal(Fatal::file("sync", home, error))),
        }
        drop(names);
        (self.summary, self.first_append_time) = (empty_at(self.position()), None);
        self.installed += 1;
        Ok(())
    }

    /// Takes the disk space for [`CleanPlan::reserve`], if it is not taken yet and the disk has it.
    pub fn take_reserve(&self) {
        if let Some(path) = &self.plan.reserve {
            reserve::take(&*self.store.fs, path, self.plan.file_bytes);
        }
    }

    fn complete_summary(&self, now_ms: i64) -> Summary {
        let CleanPlan { mapped_to, clean_to, tombstones_to, ids_to, .. } = self.plan;
        let mut checkpoints = self.store.state().checkpoints.clone();
        let first_held = self.store.layout().held().next().map(|held| Offset(held.first));
        if let Some(released) = first_held.filter(|first| *first < ids_to.min(self.position())) {
            renew_checkpoints(&mut checkpoints, released, now_ms);
        }
        checkpoints.retain(|checkpoint| checkpoint.offset > tombstones_to.0);
        add_checkpoint(&mut checkpoints, self.position().min(mapped_to), now_ms);
        Summary {
            partition: self.store.partition.to_bytes().to_vec(),
            mapped_to: mapped_to.0,
            clean_to: clean_to.0,
            tombstones_to: tombstones_to.0,
            ids_to: ids_to.0,
            last_append_time: self.first_append_time.map_or(now_ms, |_| self.summary.last_append_time),
            written_ms: now_ms,
            checkpoints,
            ..self.summary.clone()
        }
    }

    fn open_file(&mut self) -> Result<&mut BlockFile, CleanError> {
        if self.file.is_none() {
            self.create()?;
        }
        Ok(self.file.as_mut().expect("invariant: the file was just created"))
    }

    fn create(&mut self) -> Result<(), CleanError> {
        let (fs, mut names) = (&*self.store.fs, self.store.names());
        if self.is_cancelled() {
            return Err(CleanError::Cancelled);
        }
        let number = names.next_number;
        names.next_number += 1;
        let path = paths::unfinished(&paths::clean_path(&self.store.home, number));
        let mut file = fs.open(&path, OpenMode::CreateNew);
        if let Some(reserve) = &self.plan.reserve {
            file = reserve::use_if_full(fs, file, &path, self.plan.file_bytes, reserve);
        }
        self.file = Some(BlockFile::new(file?, number));
        Ok(())
    }
}

impl Drop for CleanWriter {
    fn drop(&mut self) {
        let Some(file) = &self.file else { return };
        let names = self.store.names();
        if !names.is_closed {
            // Otherwise the file is removed when the log is opened.
            let _ = self
                .store
                .fs
                .remove_file(&paths::unfinished(&paths::clean_path(&self.store.home, file.number())));
        }
    }
}

impl std::fmt::Debug for CleanWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CleanWriter").field("position", &self.position()).finish_non_exhaustive()
    }
}

fn add_held(held: &mut Option<Held>, offset: i64, append_time: i64) {
    let held = held.get_or_insert(Held { first: offset, first_append_time: append_time, ..Held::default() });
    held.next = offset + 1;
    held.last_append_time = append_time;
}

/// Notes that the records from an offset on are clean only now. A consumer may just have read a held record, and needs
/// `delete.retention.ms` to reach its tombstone.
fn renew_checkpoints(checkpoints: &mut Vec<Checkpoint>, from: Offset, now_ms: i64) {
    let later = checkpoints.split_off(checkpoints.partition_point(|checkpoint| checkpoint.offset <= from.0));
    if let (Some(first), Some(last)) = (later.first(), later.last()) {
        add_checkpoint(checkpoints, from, first.time_ms);
        add_checkpoint(checkpoints, Offset(last.offset), now_ms);
    }
}

/// Notes that everything below an offset is clean now. Dropping a checkpoint only delays the removal of its tombstones until the
/// next checkpoint expires, so the one whose neighbours are closest in time makes way.
fn add_checkpoint(checkpoints: &mut Vec<Checkpoint>, offset: Offset, now_ms: i64) {
    checkpoints.iter_mut().for_each(|checkpoint| checkpoint.time_ms = checkpoint.time_ms.min(now_ms));
    if checkpoints.last().map_or(0, |last| last.offset) < offset.0 {
        checkpoints.push(Checkpoint { offset: offset.0, time_ms: now_ms });
    }
    if checkpoints.len() > CLEAN_CHECKPOINTS_MAX {
        let span = |at: &usize| checkpoints[at + 1].time_ms.saturating_sub(checkpoints[at - 1].time_ms);
        let closest = (1..checkpoints.len() - 1).min_by_key(span);
        checkpoints.remove(closest.unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoints_above_a_released_record_begin_again() {
        let at = |offset, time_ms| Checkpoint { offset, time_ms };
        let mut checkpoints = vec![at(10, 1), at(20, 2), at(30, 3)];
        renew_checkpoints(&mut checkpoints, Offset(15), 9);
        assert_eq!(checkpoints, [at(10, 1), at(15, 2), at(30, 9)]);
    }

    #[test]
    fn checkpoints_stay_few_and_spread_over_time() {
        let mut checkpoints = Vec::new();
        (1..=10_000).for_each(|step| add_checkpoint(&mut checkpoints, Offset(step), step));
        assert_eq!(checkpoints.len(), CLEAN_CHECKPOINTS_MAX);
        assert!(checkpoints.iter().all(|checkpoint| checkpoint.offset == checkpoint.time_ms));
        assert_eq!(checkpoints.last().unwrap().offset, 10_000);
        assert!(
            checkpoints.windows(2).all(|pair| pair[1].time_ms - pair[0].time_ms < 10_000 / 6),
            "{checkpoints:?}"
        );
    }
}
