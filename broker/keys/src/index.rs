//! The index of one replica, and the steps that keep it current.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_fs::Fs;
use caudal_broker_log::{OffsetRange, ReadBatches, ReadError, Reader};
use caudal_proto::batch::INFLATE_BYTES_MAX;
use parking_lot::Mutex;

use crate::Error;
use crate::directory::Directory;
use crate::indexing::is_readable;
use crate::limits::{CATCH_UP_OFFSETS_MAX, SEARCH_INFLATE_BYTES_MAX};
use crate::memory::Memory;
use crate::run::Run;
use crate::runs::{Runs, Snapshot};
use crate::search::{self, Query, Step};
use crate::subject::Subject;
use crate::summary::{Hole, Placement};
use crate::target::Target;

/// Reads committed batches that only the remote store has, if they are downloaded.
pub type RemoteRead = dyn Fn(&Reader, Range<Offset>) -> Result<ReadBatches, ReadError> + Send + Sync;

/// Where and how an index is kept.
#[derive(Clone)]
pub struct Settings {
    /// The file system of `directory`.
    pub fs: Arc<dyn Fs>,
    /// It belongs to this index alone, and is created with the first file.
    pub directory: PathBuf,
    /// See [`Subject`].
    pub subject: Subject,
    /// Records with other keys are indexed too, and reported in the [`Status`]. `None` allows any key.
    pub placement: Option<Placement>,
    /// Earlier offsets are not indexed. It may change at any time.
    pub first_offset: Arc<AtomicI64>,
    /// For a tiered log.
    pub remote: Option<Arc<RemoteRead>>,
    /// Random. An index that has files keeps theirs.
    pub secret: [u8; 16],
    /// For the runs in memory; shared by all indexes.
    pub memory: Arc<Memory>,
    /// The same for filters.
    pub filter_memory: Arc<Memory>,
    /// See [`limits::FILE_ENTRIES_MIN`](crate::limits::FILE_ENTRIES_MIN).
    pub file_entries_min: u64,
    /// See [`limits::REBUILD_SLACK_BYTES`](crate::limits::REBUILD_SLACK_BYTES).
    pub rebuild_slack_bytes: u64,
}

impl Settings {
    /// The first offset that the index needs.
    pub(crate) fn start(&self, reader: &Reader) -> i64 {
        reader.log_start().0.max(self.first_offset.load(Ordering::Relaxed))
    }

    /// Files with another description are of no use.
    pub(crate) fn description(&self) -> String {
        format!("{:?} {}", self.subject, self.placement.map(Placement::to_text).unwrap_or_default())
    }
}

/// The circumstances of one step of [`KeyIndex::advance`].
#[derive(Clone, Copy)]
pub struct Pass<'a> {
    /// The log.
    pub reader: &'a Reader,
    /// Its last stable offset.
    pub last_stable: Offset,
    /// Whether to write even a few entries to a file, so that a restart has little to read again, and to retry unreadable offsets.
    pub is_checkpoint: bool,
    /// Is called with the bytes that a merge has written. It may wait, and stops the merge by returning `false`.
    pub pace: &'a dyn Fn(u64) -> bool,
}

/// The state of an index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// The offset after the indexed records.
    pub indexed_to: Offset,
    /// The size of its files.
    pub bytes: u64,
    /// It has checked all keys up to the records that were written after it was opened, and under the current leader.
    pub is_built: bool,
    /// The last record whose key belongs in another partition.
    pub misplaced: Option<Offset>,
    /// The first record that it could not read, and whose loss is not accepted.
    pub unreadable: Option<Offset>,
    /// Why the last step has failed.
    pub stuck: Option<String>,
}

/// The key index of one replica.
pub struct KeyIndex {
    settings: Settings,
    runs: Runs,
    /// Only [`KeyIndex::advance`] locks it.
    upkeep: Mutex<Upkeep>,
    progress: Mutex<Progress>,
}

struct Upkeep {
    directory: Directory,
    /// Replaces the runs when it has caught up. It lacks the entries of records that the log no longer has.
    successor: Option<Runs>,
}

#[derive(Default)]
struct Progress {
    target: Option<Target>,
    stuck: Option<String>,
}

/// A memory topic shows records before they are committed.
fn committed_end(reader: &Reader, last_stable: Offset) -> i64 {
    last_stable.min(reader.committed()).0
}

impl KeyIndex {
    /// Reads the headers of the files. Those that are of no use are removed by the first [`KeyIndex::advance`].
    pub fn open(mut settings: Settings, reader: &Reader) -> KeyIndex {
        let log_start = settings.start(reader);
        let (directory, mut runs) = Directory::open(&settings, log_start);
        match runs.first().and_then(|run| run.summary.secret[..].try_into().ok()) {
            Some(secret) => settings.secret = secret,
            None => runs.clear(),
        }

        let upkeep = Mutex::new(Upkeep { directory, successor: None });
        KeyIndex { settings, runs: Runs::new(runs, log_start), upkeep, progress: Mutex::default() }
    }

    /// Indexes some records, and writes or removes files. Returns whether there is more to do.
    ///
    /// # Errors
    /// The log cannot be read, or a file cannot be written. A later step tries again.
    pub fn advance(&self, pass: Pass<'_>) -> Result<bool, Error> {
        let mut upkeep = self.upkeep.lock();
        let advanced = self.advance_both(&mut upkeep, pass);

        // Also after an error, which may have left a part of a file.
        let Upkeep { directory, successor } = &mut *upkeep;
        let snapshots: Vec<_> = successor.iter().chain([&self.runs]).map(Runs::unverified).collect();
        let removed = directory.keep_only(snapshots.iter().flat_map(|snapshot| &snapshot.runs));

        let result = removed.map_err(Error::File).and(advanced);
        self.progress.lock().stuck = result.as_ref().err().map(Error::to_string);
        result
    }

    fn advance_both(&self, upkeep: &mut Upkeep, pass: Pass<'_>) -> Result<bool, Error> {
        let has_more = self.advance_runs(&self.runs, &mut upkeep.directory, pass)?;
        let Some(current) = self.runs.known(pass.reader, &self.settings) else { return Ok(has_more) };
        if upkeep.successor.is_none() && self.is_outdated(&current, pass) {
            upkeep.successor = Some(Runs::new(Vec::new(), self.settings.start(pass.reader)));
        }
        let Some(successor) = &upkeep.successor else { return Ok(has_more) };

        let successor_has_more = self.advance_runs(successor, &mut upkeep.directory, pass)?;
        let target = current.end.min(committed_end(pass.reader, pass.last_stable));
        if successor.known(pass.reader, &self.settings).is_some_and(|snapshot| snapshot.end >= target) {
            // The old files are removed next.
            successor.write(&self.settings, &mut upkeep.directory, pass)?;
            upkeep.successor.take().into_iter().for_each(|successor| self.runs.replace(successor));
        }
        Ok(has_more || successor_has_more)
    }

    fn advance_runs(&self, runs: &Runs, directory: &mut Directory, pass: Pass<'_>) -> Result<bool, Error> {
        let stable = committed_end(pass.reader, pass.last_stable);
        let Some(before) = runs.verified((pass.reader, stable), &self.settings) else { return Ok(false) };
        let extended = runs.extend(&before, (pass.reader, stable), &self.settings, INFLATE_BYTES_MAX);

        let after = runs.unverified();
        let entries: u64 = after.in_memory().iter().map(|run| run.summary.entries).sum();
        let is_due = pass.is_checkpoint || self.settings.memory.is_scarce();
        if entries >= self.settings.file_entries_min || (is_due && !after.in_memory().is_empty()) {
            runs.write(&self.settings, directory, pass)?;
        }

        let build_filter = |run: &Arc<Run>| run.build_filter(&self.settings.filter_memory);
        let has_built_filter = runs.unverified().runs.iter().rev().any(build_filter);
        Ok((extended? && after.end < stable) || has_built_filter)
    }

    /// Whether compaction or retention has removed most of the indexed records, or a hole can be filled.
    fn is_outdated(&self, snapshot: &Snapshot, pass: Pass<'_>) -> bool {
        let log_start = self.settings.start(pass.reader);
        let indexed_bytes: u64 = snapshot.runs.iter().map(|run| run.summary.log_bytes).sum();
        let is_filled = |hole: &Hole| hole.start >= log_start && is_readable(pass.reader, hole);

        // Only a rebuild can tell whether the cleaner has removed a misplaced record.
        let misplaced = snapshot.runs.iter().rev().find_map(|run| run.summary.misplaced_offset);
        let is_cleaned = |offset: i64| offset >= log_start && search::is_gone(pass.reader, offset);
        pass.is_checkpoint
            && (indexed_bytes > 2 * pass.reader.bytes() + self.settings.rebuild_slack_bytes
                || snapshot.holes().any(is_filled)
                || misplaced.is_some_and(is_cleaned))
    }

    /// Whether a file was found damaged, and dropped, since the last call.
    pub fn has_dropped_file(&self) -> bool {
        self.runs.has_dropped_file()
    }

    /// The first offset that searches need to consider.
    pub fn first_offset(&self, reader: &Reader) -> Offset {
        Offset(self.settings.start(reader))
    }

    /// Makes one step of a search. It may wait for the disk.
    pub fn search(&self, reader: &Reader, last_stable: Offset, query: &Query) -> Step {
        let stable = committed_end(reader, last_stable);
        let mut snapshot = self.runs.verified((reader, stable), &self.settings);

        // Otherwise every search would scan the newest records again. If this fails, the caller's scan reports why.
        if let Some(before) = &snapshot
            && before.end < query.offsets.end
            && stable - before.end <= CATCH_UP_OFFSETS_MAX
            && let Ok(true) =
                self.runs.extend(before, (reader, stable), &self.settings, SEARCH_INFLATE_BYTES_MAX)
        {
            snapshot = self.runs.known(reader, &self.settings);
        }

        match snapshot {
            Some(snapshot) => search::step(&snapshot, &self.settings, (reader, stable), query),
            None => Step::Unindexed(query.offsets.clone()),
        }
    }

    /// Notes the current leader epoch. The index counts as built once it has checked the records of earlier ones.
    pub fn note_epoch(&self, reader: &Reader, epoch: Term) {
        self.target(reader, epoch);
    }

    /// Checks some keys between the last stable offset and the high watermark. Returns whether there is more to do.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn check_unstable(&self, reader: &Reader, unstable: Range<Offset>) -> Result<bool, Error> {
        // A copy, because the lock is not held during a read.
        let target = self.progress.lock().target.clone();
        let Some((mut target, placement)) = target.zip(self.settings.placement) else { return Ok(false) };

        let offsets = committed_end(reader, unstable.start)..committed_end(reader, unstable.end);
        let has_more = target.check(reader, offsets, placement)?;
        if let Some(current) = self.progress.lock().target.as_mut().filter(|it| it.epoch == target.epoch) {
            *current = target;
        }
        Ok(has_more)
    }

    fn target(&self, reader: &Reader, epoch: Term) -> Target {
        let mut progress = self.progress.lock();
        progress.target.take_if(|target| target.epoch != epoch);
        progress.target.get_or_insert_with(|| Target::new(epoch, reader)).clone()
    }

    /// The state of the index under a leader of this epoch. It does no I/O.
    pub fn status(&self, reader: &Reader, epoch: Term) -> Status {
        let target = self.target(reader, epoch);
        let stuck = self.progress.lock().stuck.clone();
        let log_start = reader.log_start();
        let Some(snapshot) = self.runs.known(reader, &self.settings) else {
            return Status { indexed_to: log_start, stuck, ..Status::default() };
        };
        let unaccepted = |hole: &Hole| {
            let lost = OffsetRange { first: Offset(hole.start).max(log_start), last: Offset(hole.end - 1) };
            (lost.first <= lost.last && reader.accepted_loss(lost) != Some(lost)).then_some(lost.first)
        };
        let misplaced = snapshot.runs.iter().rev().find_map(|run| run.summary.misplaced_offset);
        Status {
            indexed_to: Offset(snapshot.end),
            bytes: snapshot.runs.iter().filter_map(|run| Some(run.file()?.1)).sum(),
            is_built: target.is_reached(reader, snapshot.end),
            misplaced: misplaced.map(Offset).filter(|offset| *offset >= log_start),
            unreadable: snapshot.holes().find_map(unaccepted),
            stuck,
        }
    }
}
