//! A sequence of runs without gaps, which any thread keeps in step with the log, and one thread writes to files.

use std::io;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_broker_log::{ReadError, Reader, Revision};
use parking_lot::Mutex;

use crate::directory::Directory;
use crate::index::{Pass, Settings};
use crate::indexing::Indexing;
use crate::limits::{FILE_ENTRIES_MAX, QUICK_MERGE_ENTRIES_MAX};
use crate::run::Run;
use crate::summary::{Boundary, Hole};

/// The runs at one moment.
#[derive(Clone)]
pub(crate) struct Snapshot {
    pub runs: Vec<Arc<Run>>,
    /// Where the first run begins.
    pub start: Boundary,
    /// No committed record lies between the last run and this offset.
    pub end: i64,
    /// The state of the log that the runs are known to describe.
    revision: Option<Revision>,
}

impl Snapshot {
    fn empty(log_start: i64, revision: Option<Revision>) -> Snapshot {
        Snapshot { runs: Vec::new(), start: Boundary::origin(log_start), end: log_start, revision }
    }

    fn last_boundary(&self) -> Boundary {
        self.runs.last().map_or(self.start, |run| run.summary.end)
    }

    pub(crate) fn holes(&self) -> impl Iterator<Item = &Hole> {
        self.runs.iter().flat_map(|run| &run.summary.holes)
    }

    pub(crate) fn in_memory(&self) -> &[Arc<Run>] {
        &self.runs[self.runs.partition_point(|run| run.file().is_some())..]
    }

    fn truncate(&mut self, count: usize) {
        self.runs.truncate(count);
        self.end = self.last_boundary().offset;
    }

    /// Whether [`Snapshot::align`] would change nothing.
    fn is_aligned(&self, log_start: i64) -> bool {
        let first_end = self.runs.first().map_or(self.end + 1, |run| run.summary.end.offset);
        (self.start.offset..first_end).contains(&log_start) && !self.runs.iter().any(|run| run.is_damaged())
    }

    /// Drops the runs that have expired, and those from a damaged one on.
    fn align(&mut self, log_start: i64) {
        self.runs.retain(|run| run.summary.end.offset > log_start);
        if let Some(damaged) = self.runs.iter().position(|run| run.is_damaged()) {
            self.truncate(damaged);
        }

        match self.runs.first().map(|run| run.summary.start).filter(|start| start.offset <= log_start) {
            Some(start) => self.start = start,
            None => *self = Snapshot::empty(log_start, self.revision.take()),
        }
    }

    /// Drops the runs that the log does not confirm. `None` if that cannot be decided before more of the log is committed.
    fn verified(mut self, reader: &Reader, stable: i64) -> Option<Snapshot> {
        let revision = reader.revision();
        let mut count = self.runs.len();
        while count > 0 && !has_boundary(reader, self.runs[count - 1].summary.end, stable)? {
            count -= 1;
        }

        self.truncate(count);
        Some(Snapshot { revision: Some(revision), ..self })
    }
}

/// Whether the log has the batch that ends at a boundary; `None` if that is not known yet.
fn has_boundary(reader: &Reader, boundary: Boundary, stable: i64) -> Option<bool> {
    if boundary.offset > stable {
        return (boundary.offset > reader.written_end().0).then_some(false);
    }
    match reader.scan(Offset(boundary.offset - 1), Offset(boundary.offset), 1) {
        Ok(scanned) => Some(scanned.batches.first().map(Boundary::after) == Some(boundary)),
        Err(ReadError::Io(_)) => None,
        // Uploaded records never change.
        Err(ReadError::Remote { .. }) => Some(true),
        Err(_) => Some(false),
    }
}

pub(crate) struct Runs(Mutex<State>);

struct State {
    snapshot: Arc<Snapshot>,
    /// The runs in memory below this offset are being written to a file, so they must not be merged with newer ones.
    frozen_to: i64,
    has_dropped_file: bool,
}

impl Runs {
    pub(crate) fn new(runs: Vec<Arc<Run>>, log_start: i64) -> Runs {
        let start = runs.first().map_or(Boundary::origin(log_start), |run| run.summary.start);
        let end = runs.last().map_or(log_start, |run| run.summary.end.offset);
        let snapshot = Arc::new(Snapshot { runs, start, end, revision: None });
        Runs(Mutex::new(State { snapshot, frozen_to: 0, has_dropped_file: false }))
    }

    /// The runs as they are, even if they do not describe the log.
    pub(crate) fn unverified(&self) -> Arc<Snapshot> {
        Arc::clone(&self.0.lock().snapshot)
    }

    /// The runs, if they are known to describe this log. It does no I/O.
    pub(crate) fn known(&self, reader: &Reader, settings: &Settings) -> Option<Arc<Snapshot>> {
        let mut state = self.0.lock();
        let log_start = settings.start(reader);
        if !state.snapshot.is_aligned(log_start) {
            state.has_dropped_file |= state.snapshot.runs.iter().any(|run| run.is_damaged());
            Arc::make_mut(&mut state.snapshot).align(log_start);
        }
        Some(Arc::clone(&state.snapshot)).filter(|snapshot| snapshot.revision == Some(reader.revision()))
    }

    /// As [`Runs::known`], but first compares the runs with a log that was opened again or truncated.
    pub(crate) fn verified(
        &self,
        (reader, stable): (&Reader, i64),
        settings: &Settings,
    ) -> Option<Arc<Snapshot>> {
        self.known(reader, settings).or_else(|| {
            let before = self.unverified();
            let verified = Snapshot::clone(&before).verified(reader, stable)?;

            let mut state = self.0.lock();
            if Arc::ptr_eq(&state.snapshot, &before) {
                state.snapshot = Arc::new(verified);
            }
            drop(state);
            self.known(reader, settings)
        })
    }

    /// Indexes the next records after a snapshot of these runs, below `stable`. Returns whether the runs have advanced.
    pub(crate) fn extend(
        &self,
        before: &Snapshot,
        (reader, stable): (&Reader, i64),
        settings: &Settings,
        inflate_max: usize,
    ) -> Result<bool, ReadError> {
        if before.end >= stable || settings.memory.is_full() {
            return Ok(false);
        }
        let indexing = Indexing::after(settings, before.last_boundary(), inflate_max);
        let (run, end) = indexing.read(reader, before.end..stable)?;

        let mut state = self.0.lock();
        let State { snapshot, frozen_to, .. } = &mut *state;
        let is_same_log = snapshot.revision == before.revision && before.revision == Some(reader.revision());
        if !is_same_log || snapshot.last_boundary() != before.last_boundary() || snapshot.end >= end {
            // Another thread may have been faster.
            return Ok(snapshot.end > before.end);
        }

        let snapshot = Arc::make_mut(snapshot);
        snapshot.end = end;
        snapshot.runs.extend(run.map(Arc::new));
        while let [.., older, newer] = &snapshot.runs[..]
            && older.summary.start.offset >= *frozen_to
            && older.summary.entries <= QUICK_MERGE_ENTRIES_MAX.min(2 * newer.summary.entries + 1)
            && let Some(both) = older.followed_by(newer, &settings.memory)
        {
            snapshot.runs.truncate(snapshot.runs.len() - 2);
            snapshot.runs.push(Arc::new(both));
        }
        Ok(true)
    }

    /// Writes the runs in memory to a file, together with the newest files if they are small enough.
    pub(crate) fn write(
        &self,
        settings: &Settings,
        directory: &mut Directory,
        pass: Pass<'_>,
    ) -> io::Result<()> {
        let mut state = self.0.lock();
        let snapshot = Arc::clone(&state.snapshot);
        state.frozen_to = snapshot.last_boundary().offset;
        drop(state);

        let inputs = merge_inputs(&snapshot, settings.start(pass.reader));
        let Some(first) = inputs.first() else { return Ok(()) };
        let Some(merged) = Run::merge(inputs, &settings.fs, directory.next_path()?, pass.pace)? else {
            return Ok(());
        };

        // Some of the inputs may have been dropped meanwhile.
        let mut state = self.0.lock();
        let runs = &mut Arc::make_mut(&mut state.snapshot).runs;
        if let Some(at) = runs.iter().position(|run| Arc::ptr_eq(run, first))
            && runs[at..].iter().zip(inputs).filter(|(run, input)| Arc::ptr_eq(run, input)).count()
                == inputs.len()
        {
            runs.splice(at..at + inputs.len(), [Arc::new(merged)]);
        }
        Ok(())
    }

    pub(crate) fn has_dropped_file(&self) -> bool {
        std::mem::take(&mut self.0.lock().has_dropped_file)
    }

    pub(crate) fn replace(&self, successor: Runs) {
        *self.0.lock() = successor.0.into_inner();
    }
}

/// The runs in memory, and the files from the oldest one on that has at most half as many entries as everything after it. So the
/// number of files, and of the times that an entry is written, grows with the logarithm of the entries.
///
/// A file that has begun to expire is left alone, so that it goes.
fn merge_inputs(snapshot: &Snapshot, start: i64) -> &[Arc<Run>] {
    // Even a file without entries costs a lookup.
    let weight = |run: &Arc<Run>| run.summary.entries + 1;
    let file_count = snapshot.runs.len() - snapshot.in_memory().len();
    let mut newer: u64 = snapshot.in_memory().iter().map(weight).sum();
    let mut first = file_count;
    for (at, run) in snapshot.runs[..file_count].iter().enumerate().rev() {
        if 2 * weight(run) <= newer
            && weight(run) + newer <= FILE_ENTRIES_MAX
            && run.summary.start.offset >= start
        {
            first = at;
        }
        newer += weight(run);
    }
    &snapshot.runs[first..]
}
