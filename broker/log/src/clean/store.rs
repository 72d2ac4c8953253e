//! The clean files of one log, as its readers, its shard and the cleaner share them.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::{ArcSwap, Guard};
use caudal_broker_base::ids::{Offset, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_fs::Cached;
use parking_lot::{Mutex, MutexGuard};

use super::file::{Batches, CleanFile, Loaded};
use super::format::{Checkpoint, SummaryError};
use super::layout::{Layout, Piece};
use crate::damage::Damage;
use crate::limits::SEALED_MAPS_PER_LOG_MAX;
use crate::{Fs, LogStart, OffsetRange, OpenError, Pace, paths, set_aside};

pub(crate) struct CleanStore {
    pub(super) fs: Arc<dyn Fs>,
    pub(super) home: PathBuf,
    pub(crate) partition: PartitionId,
    layout: ArcSwap<Layout>,
    /// Only the writer that holds the current lease may add files.
    lease: AtomicU64,
    /// Held while a name in the directory changes. Lock it before `state`.
    names: Mutex<Names>,
    state: Mutex<State>,
}

pub(super) struct Names {
    pub(super) next_number: u64,
    /// The directory may belong to another replica by now.
    pub(super) is_closed: bool,
}

#[derive(Default)]
pub(crate) struct State {
    /// Offsets that are damaged in the clean files.
    pub(crate) damaged: Damage,
    /// Offsets that are damaged or missing here, and that no responding replica has.
    pub(crate) lost: Damage,
    /// Those of them for which some replica has not responded. Readers wait for them.
    pub(crate) unconfirmed: Damage,
    /// The replicas on brokers that are down and are being removed.
    pub(crate) abandoned: Vec<ReplicaId>,
    /// The lost offsets that all other replicas lack. Readers still wait for them, but an operator may give them up.
    pub(crate) confirmed_by_rest: Damage,
    /// Whether damaged segments can be replaced by clean files.
    pub(crate) is_compacted: bool,
    /// Why cleaning does not progress.
    pub(super) stuck: Option<String>,
    pub(super) checkpoints: Vec<Checkpoint>,
    /// Files that are hidden or below the log start, until their removal is planned.
    obsolete: Vec<PathBuf>,
    /// The files that were read last; the latest is at the back. The file cache may have closed them since.
    loaded: VecDeque<(Arc<CleanFile>, Cached<Loaded>)>,
}

/// Stops all writers of clean files when the log is closed.
pub(crate) struct CloseOnDrop(pub(crate) Arc<CleanStore>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.revoke_lease();
        self.0.names().is_closed = true;
    }
}

impl CleanStore {
    /// Reads the summaries of a partition's clean files.
    pub(crate) fn open(
        fs: Arc<dyn Fs>,
        home: PathBuf,
        partition: PartitionId,
        start: &LogStart,
    ) -> Result<CleanStore, OpenError> {
        let (mut files, next_number) = read_files(&*fs, &home, partition)?;
        files.sort_by_key(|file| file.summary.number);
        let checkpoints = files.last().map(|file| file.summary.checkpoints.clone()).unwrap_or_default();
        let mut layout = Layout::new(start);
        let mut obsolete: Vec<_> = files.into_iter().flat_map(|file| layout.cover(Arc::new(file))).collect();
        obsolete.append(&mut layout.trim());
        let obsolete = obsolete.iter().map(|file| file.path.clone()).collect();
        let state = State {
            checkpoints,
            obsolete,
            is_compacted: !layout.pieces.is_empty() || layout.local_start < layout.segments_start,
            ..State::default()
        };
        Ok(CleanStore {
            fs,
            home,
            partition,
            layout: ArcSwap::from_pointee(layout),
            lease: AtomicU64::new(0),
            names: Mutex::new(Names { next_number, is_closed: false }),
            state: Mutex::new(state),
        })
    }

    pub(crate) fn layout(&self) -> Guard<Arc<Layout>> {
        self.layout.load()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock()
    }

    /// Cancels the current writer. Returns the lease for the next one.
    pub(super) fn revoke_lease(&self) -> u64 {
        self.lease.fetch_add(1, Ordering::SeqCst) + 1
    }

    pub(super) fn is_leased_to(&self, lease: u64) -> bool {
        self.lease.load(Ordering::SeqCst) == lease
    }

    /// Shows a durable file to readers.
    pub(super) fn publish(&self, file: CleanFile) {
        let mut state = self.state();
        let (first, next) = (Offset(file.summary.first), Offset(file.summary.next));
        state.checkpoints.clone_from(&file.summary.checkpoints);
        self.change(&mut state, |layout| layout.cover(Arc::new(file)));
        state.damaged.heal(first, next);
        state.lost.heal(first, next);
        state.unconfirmed.heal(first, next);
    }

    /// Must be called before readers see that segments are gone.
    pub(crate) fn set_start(&self, start: &LogStart) {
        let starts = (start.log_start, start.next_offset, start.head);
        if (self.layout().log_start, self.layout().segments_start, self.layout().head) == starts {
            return;
        }
        let mut state = self.state();
        self.change(&mut state, |layout| {
            (layout.log_start, layout.segments_start, layout.head) = starts;
            Vec::new()
        });
    }

    /// Gives up the clean files below an offset, which the remote store has.
    pub(crate) fn evict(&self, to: Offset) {
        self.change(&mut self.state(), |layout| {
            layout.evicted_to = to;
            Vec::new()
        });
    }

    fn change(&self, state: &mut State, change: impl FnOnce(&mut Layout) -> Vec<Arc<CleanFile>>) {
        let mut layout = Layout::clone(&self.layout());
        let unused = change(&mut layout);
        state.obsolete.extend(unused.iter().chain(&layout.trim()).map(|file| file.path.clone()));
        state.loaded.retain(|(file, _)| layout.uses(file));
        state.damaged.forget_before(layout.local_start);
        state.lost.forget_before(layout.local_start);
        state.unconfirmed.forget_before(layout.local_start);
        self.layout.store(Arc::new(layout));
    }

    pub(crate) fn take_obsolete(&self) -> Vec<PathBuf> {
        std::mem::take(&mut self.state().obsolete)
    }

    /// The batches of a piece that have offsets in a range.
    pub(crate) fn batches(&self, piece: &Piece, from: Offset, until: Offset) -> io::Result<Batches> {
        let cached = {
            let mut state = self.state();
            let at = state.loaded.iter().position(|(file, _)| Arc::ptr_eq(file, &piece.file));
            at.and_then(|at| state.loaded.remove(at))
        };
        let (loaded, cached) = match cached.and_then(|(_, cached)| Some((cached.get()?, cached))) {
            Some(open) => open,
            None => {
                let loaded = Arc::new(piece.file.load(&*self.fs)?);
                let cached = self.fs.file_cache().insert(&loaded);
                (loaded, cached)
            }
        };
        let mut state = self.state();
        if self.layout().uses(&piece.file) {
            state.loaded.push_back((Arc::clone(&piece.file), cached));
        }
        if state.loaded.len() > SEALED_MAPS_PER_LOG_MAX {
            state.loaded.pop_front();
        }
        Ok(Batches::new(Arc::clone(&piece.file), loaded, from.max(piece.first), until.min(piece.next)))
    }

    /// Marks offsets of a piece's file as damaged, as far as no newer file has replaced them. Returns whether there are any.
    pub(crate) fn mark(&self, piece: &Piece, range: OffsetRange) -> bool {
        let (mut state, layout) = (self.state(), self.layout());
        let overlaps = layout.pieces_of(&piece.file).map(|piece| OffsetRange {
            first: range.first.max(piece.first).max(layout.log_start),
            last: range.last.min(Offset(piece.next.0 - 1)),
        });
        overlaps.filter(|range| range.first <= range.last).map(|range| state.damaged.mark(range)).count() > 0
    }

    /// Marks what was known to be damaged in the same files before the log was opened again.
    pub(crate) fn inherit_damage(&self, previous: &CleanStore) {
        let damaged = previous.state().damaged.ranges().to_vec();
        let layout = self.layout();
        for range in damaged {
            for piece in &layout.pieces {
                if piece.first <= range.last && range.first < piece.next {
                    self.mark(piece, range);
                }
            }
        }
    }

    /// Verifies the first piece that ends after an offset. Returns its end and the number of damaged places in it.
    pub(crate) fn scrub(&self, after: Offset, pace: &Arc<dyn Pace>) -> io::Result<Option<(Offset, usize)>> {
        let piece = self.layout().pieces.iter().find(|piece| piece.next > after).cloned();
        let Some(piece) = piece else { return Ok(None) };
        let damaged = piece.file.scrub(&*self.fs, pace)?;
        Ok(Some((piece.next, damaged.into_iter().filter(|range| self.mark(&piece, *range)).count())))
    }
}

/// The clean files in a partition's directory, and the number for the next one.
fn read_files(fs: &dyn Fs, home: &Path, partition: PartitionId) -> Result<(Vec<CleanFile>, u64), OpenError> {
    let (mut files, mut highest) = (Vec::new(), 0);
    for name in fs.list(home).map_err(OpenError::io(home))? {
        let path = home.join(&name);
        if name.strip_suffix(".tmp").and_then(paths::clean_number).is_some() {
            mark!("cleaner: an unfinished file is deleted");
            fs.remove_file(&path).map_err(OpenError::io(&path))?;
        }
        let Some(number) = paths::clean_number(&name) else { continue };
        highest = highest.max(number);
        let why = match CleanFile::open(fs, &path).map_err(OpenError::io(&path))? {
            Ok(file) if file.summary.partition == partition.to_bytes() => {
                highest = highest.max(file.summary.number);
                files.push(file);
                continue;
            }
            Ok(_) => "it belongs to another partition",
            Err(SummaryError::Damaged) => "both copies of its summary are damaged",
            Err(error @ SummaryError::Version(_)) => {
                return Err(OpenError::Frame { path, why: error.to_string() });
            }
        };
        mark!("cleaner: a file without a summary is set aside");
        set_aside(fs, &path, why).map_err(OpenError::io(&path))?;
    }
    if !files.is_empty() {
        // A process that died may have renamed a file without syncing the directory, and segments will be removed because of it.
        fs.sync_dir(home).map_err(OpenError::io(home))?;
    }
    Ok((files, highest.saturating_add(1)))
}
