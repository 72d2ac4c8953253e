//! Opens a log: syncs it, reads it from the disk and not from the cache, removes a torn tail, and syncs again.
//!
//! Only the newest segment with frames is scanned: the others were synced before it got its first frame. Each of these must end
//! where the next one begins, by index and chain value. Its `.idx` file tells where it ends; if that file cannot be trusted, a
//! scan does.

mod entry_ends;
mod fold;
mod strays;
mod survey;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};

use self::fold::Fold;
pub(super) use self::strays::may_be_segment;
use self::survey::{SegmentFile, Survey, survey};
use super::aside::set_aside;
use super::clean::{CleanStore, CloseOnDrop};
use super::damage::{Damage, Hole};
use super::pages::{From, Pages, is_bad_sector};
use super::scan::ScanError;
use super::segment::{Active, HeaderError, SEGMENT_HEADER_BYTES, SegmentHeader};
use super::shared::{Segments, Shared};
use super::terms::with_stored_terms;
use super::writer::{Log, LogConfig, Mark, Next, Prepared};
use super::{
    Entry, EntryEnd, FRAME_HEADER_BYTES, File, FrameHeader, Fs, Kind, OffsetRange, PartitionMeta,
    ProducerFrame, ReadError, Tip, paths, read_snapshot,
};

/// An opened log, and what was found in it.
pub struct Recovered {
    /// The log.
    pub log: Log,
    /// The last entry; if the log is empty, the entry before its first one.
    pub last_index: Index,
    /// Its term.
    pub last_term: Term,
    /// The first index of each term in the log. The list begins with the log's first index and its term.
    pub terms: Vec<(Index, Term)>,
    /// The offset of the next record.
    pub next_offset: Offset,
    /// The append time of the last entry, in ms.
    pub append_time: i64,
    /// The chain value of the last entry.
    pub chain: u32,
    /// The end of each entry, from [`PartitionMeta::known_commit`] to the last.
    pub entry_ends: Vec<EntryEnd>,
    /// The last batches of each idempotent producer, in log order.
    pub producers: Vec<ProducerFrame>,
    /// Every entry that is not a batch and lies above both the newest snapshot and the last applied configuration. A log of
    /// records leaves out committed no-ops: it has one for each election there ever was.
    pub control: Vec<Entry>,
    /// Commands above the newest snapshot, up to the last applied configuration.
    pub commands: Vec<Entry>,
    /// Damaged offsets. They are not served; all others are.
    pub damage: Vec<OffsetRange>,
    /// Damaged entries, including those without records.
    pub holes: Vec<Hole>,
    /// How many entries had a small error that their checksums could explain. They are repaired.
    pub put_right: usize,
    /// The log ends below its durable mark, so acknowledged entries may be missing. It accepts no entries.
    pub lost_end: bool,
    /// The log seems to end there only because the disk cannot read what follows.
    pub unread_end: bool,
    /// No entry after the durable mark was acknowledged. An opening cannot know that, so the caller sets it.
    pub is_mark_exact: bool,
    /// Files of newer segments whose entries do not follow the log's last one.
    unfit: Vec<PathBuf>,
    /// Whether everything came from the disk itself. If the file system cannot do that, the cache may hide a failed write-back
    /// of the last run.
    pub verified: bool,
}

/// Why a log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The log was created on this disk and is gone: its end is lost. It is never created again under the same replica id.
    #[error(
        "no segments in {path}, although entries up to {durable} were durable there: the replica's log is lost"
    )]
    Missing {
        /// The folder.
        path: PathBuf,
        /// The durable mark.
        durable: Index,
    },
    /// Damaged commands of a state machine that no snapshot contains: the state after them is unknown here.
    #[error(
        "entries {first} to {last} of this log are damaged, and they are commands: the state derived from \
         them is lost"
    )]
    State {
        /// The first one.
        first: Index,
        /// The last one.
        last: Index,
        /// The durable mark.
        durable: Index,
    },
    /// The snapshot from which the log continues cannot be read.
    #[error("{why}: the state that it held is lost")]
    Snapshot {
        /// What is wrong with it.
        why: String,
        /// The durable mark.
        durable: Index,
    },
    /// There is no log, and it never had an entry: it must be created.
    #[error("no segments in {path}: the log has not been created yet")]
    NotMade {
        /// The folder.
        path: PathBuf,
    },
    /// A file whose header does not match its name.
    #[error("{path}: {error}; the file does not belong here: move it away")]
    Header {
        /// The file.
        path: PathBuf,
        /// What is wrong with its header.
        error: HeaderError,
    },
    /// An intact frame of an unknown form or kind.
    #[error("{path}: {why}")]
    Frame {
        /// The segment.
        path: PathBuf,
        /// What was found.
        why: String,
    },
    /// The file system failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What the system said.
        #[source]
        source: io::Error,
    },
}

impl OpenError {
    /// Whether something is lost that the replica had. Then it never takes part in its group again.
    pub fn is_lost(&self) -> bool {
        matches!(self, OpenError::Missing { .. } | OpenError::State { .. } | OpenError::Snapshot { .. })
    }

    /// Whether there may be entries that could not be read now.
    pub fn is_unread(&self) -> bool {
        matches!(self, OpenError::Header { .. } | OpenError::Frame { .. } | OpenError::Io { .. })
    }

    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> OpenError {
        |source| OpenError::Io { path: path.to_owned(), source }
    }

    fn scan(path: &Path) -> impl FnOnce(ScanError) -> OpenError {
        |error| match error {
            ScanError::Io(source) => OpenError::Io { path: path.to_owned(), source },
            other => OpenError::Frame { path: path.to_owned(), why: other.to_string() },
        }
    }
}

impl Log {
    /// Opens and recovers a log. At the end everything that was accepted is durable.
    ///
    /// # Errors
    /// See [`OpenError`]; damage is no error.
    pub fn open(
        fs: Arc<dyn Fs>,
        root: &Path,
        partition: PartitionId,
        meta: &PartitionMeta,
        config: LogConfig,
    ) -> Result<Recovered, OpenError> {
        Log::open_from(From::Disk, fs, root, partition, meta, config)
    }

    /// Opens a log that this process has created with [`Job::Create`](super::Job::Create) and not yet opened. Its files were
    /// synced and are in the cache, so nothing waits for the disk.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open_made(
        fs: Arc<dyn Fs>,
        root: &Path,
        partition: PartitionId,
        meta: &PartitionMeta,
        config: LogConfig,
    ) -> Result<Recovered, OpenError> {
        Log::open_from(From::Cache, fs, root, partition, meta, config)
    }

    /// Opens the segments of a discarded log for reading. Nothing is synced, corrected or truncated.
    pub(crate) fn open_discarded(
        fs: &Arc<dyn Fs>,
        home: &Path,
        partition: PartitionId,
        meta: &PartitionMeta,
    ) -> io::Result<Recovered> {
        let config = LogConfig { segment_bytes: 0, segment_ms: i64::MAX };
        read(From::Cache, fs, home, partition, meta, config, &BTreeSet::new()).map_err(|error| match error {
            OpenError::Io { source, .. } => source,
            other => io::Error::other(other),
        })
    }

    fn open_from(
        from: From,
        fs: Arc<dyn Fs>,
        root: &Path,
        partition: PartitionId,
        meta: &PartitionMeta,
        config: LogConfig,
    ) -> Result<Recovered, OpenError> {
        // Segments whose `.idx` file listed a damaged frame as intact.
        let mut distrusted = BTreeSet::new();
        let home = paths::partition_home(root, partition);
        loop {
            let mut recovered = read(from, &fs, &home, partition, meta, config, &distrusted)?;
            match entry_ends::entry_ends(&recovered, meta) {
                Ok(entry_ends) => {
                    recovered.entry_ends = entry_ends;
                    recovered.clear_torn_tail(meta)?;
                    return Ok(recovered);
                }
                Err(ReadError::DamagedEntry { index }) if distrusted.insert(recovered.segment_of(index)) => {}
                Err(error) => {
                    let path = paths::partition_dir(root, partition, meta.generation);
                    return Err(OpenError::Frame { path, why: error.to_string() });
                }
            }
        }
    }
}

/// Reads a log, except for what its index files tell.
fn read(
    from: From,
    fs: &Arc<dyn Fs>,
    home: &Path,
    partition: PartitionId,
    meta: &PartitionMeta,
    config: LogConfig,
    distrusted: &BTreeSet<u64>,
) -> Result<Recovered, OpenError> {
    let dir = paths::generation_dir(home, meta.generation);
    let mut survey = survey(&**fs, &dir, partition, meta, from)?;
    let header = SegmentHeader { partition, generation: meta.generation, sequence: 0 };
    let (mut fold, active) = loop {
        let mut fold = Fold::new(&**fs, &dir, header, meta, config, (from, distrusted));
        if let Some(unfit) = fold.all_sealed(&survey.segments)? {
            survey.leave_out(&**fs, unfit)?;
            continue;
        }
        let active = fold.active(&survey.segments[survey.active], !survey.unfit.is_empty())?;
        if !(fold.lost_end
            && survey.take_next(&**fs, from, &active.contents.tip, Index(meta.durable_index))?)
        {
            break (fold, active);
        }
    };
    survey.discard_later(&**fs, &dir)?;
    if fold.lost_end && survey.take_stray(&**fs, &dir)? {
        return read(from, fs, home, partition, meta, config, distrusted);
    }
    let (entries, commands) = others(&**fs, &mut fold, &survey, &active, partition, meta)?;
    let next = survey.next.take().map_or(Ok(Next::None), |next| prepared(&**fs, next, from))?;
    let clean = Arc::new(CleanStore::open(fs.clone(), home.to_owned(), partition, &meta.start())?);
    Ok(assemble(
        Parts { fs: fs.clone(), dir: dir.clone(), partition, meta, config, next, unfit: survey.unfit, clean },
        fold,
        active,
        entries,
        commands,
    ))
}

impl Recovered {
    /// Whether the replica must not take part in Raft until the holes are repaired.
    pub fn needs_quarantine(&self, meta: &PartitionMeta) -> bool {
        !self.holes.is_empty() && meta.can_be_quarantined(self.log.partition)
    }

    /// A damaged log keeps its tail: until the meta log has recorded the doubt, nothing else shows that entries may be missing.
    fn clear_torn_tail(&mut self, meta: &PartitionMeta) -> Result<(), OpenError> {
        if self.lost_end || self.needs_quarantine(meta) {
            return Ok(());
        }
        if let Next::Ready(next) = &mut self.log.next {
            next.clear(&*self.log.fs).map_err(OpenError::io(&next.path))?;
        }
        if !self.log.active.has_rest() {
            return Ok(());
        }
        let active = &mut self.log.active;
        active.clear_rest().and_then(|()| active.file.sync()).map_err(OpenError::io(&active.path))?;
        active.synced(active.writes());
        Ok(())
    }

    /// Accepts that the log ends here: sets aside newer files that do not belong to it. Call this only after the decision that
    /// the log continues without the lost entries.
    ///
    /// # Errors
    /// From the disk.
    pub fn end_here(&self, fs: &dyn Fs) -> io::Result<()> {
        self.unfit.iter().try_for_each(|path| set_aside(fs, path, survey::UNFIT))
    }

    /// The snapshot with which the partition's state machine starts, if there is one. Everything after it is in the log.
    ///
    /// # Errors
    /// `Snapshot`, or `State`: without a command that cannot be read, this broker's state would differ from the agreed one.
    pub fn state(
        &self,
        fs: &dyn Fs,
        root: &Path,
        partition: PartitionId,
        meta: &PartitionMeta,
    ) -> Result<Option<Bytes>, OpenError> {
        let (index, durable) = (Index(meta.snapshot_index), Index(meta.durable_index));
        let lost = self.holes.iter().find(|hole| hole.last_index > index);
        if let Some(hole) = lost.filter(|_| partition.topic.holds_state()) {
            return Err(OpenError::State { first: hole.first_index, last: hole.last_index, durable });
        }
        if index == Index(0) {
            return Ok(None);
        }
        match read_snapshot(fs, root, partition, index) {
            Ok(snapshot) => Ok(Some(snapshot)),
            Err(error) => Err(OpenError::Snapshot { why: error.to_string(), durable }),
        }
    }
}

struct Parts<'a> {
    fs: Arc<dyn Fs>,
    dir: PathBuf,
    partition: PartitionId,
    meta: &'a PartitionMeta,
    config: LogConfig,
    next: Next,
    unfit: Vec<PathBuf>,
    clean: Arc<CleanStore>,
}

fn assemble(
    parts: Parts<'_>,
    fold: Fold<'_>,
    active: Active,
    entries: Vec<Entry>,
    commands: Vec<Entry>,
) -> Recovered {
    let Parts { fs, dir, partition, meta, config, next, unfit, clean } = parts;
    let start = meta.start();
    let holes = [&fold.holes[..], &active.contents.holes].concat();
    let damage = damaged_offsets(&holes, start.log_start);
    let mut terms = with_stored_terms([&fold.terms[..], &active.contents.terms].concat(), &holes, meta);
    let tip = active.contents.tip;
    let producers = active.contents.producers.batches();
    let segments = Segments { sealed: fold.sealed, active: active.live.clone(), log_start: start.log_start };
    let log = Log {
        shared: Arc::new(Shared::new(fs.clone(), dir.clone(), segments, damage.clone(), Arc::clone(&clean))),
        _clean_writers: CloseOnDrop(clean),
        cleaned_to: Offset(0),
        fs,
        dir,
        partition,
        config,
        start,
        active,
        next,
        waiting: Default::default(),
        waiting_bytes: 0,
        reserved: 0,
        appended: tip,
        cut: None,
        roll: false,
        synced: tip.index,
        truncations: 0,
        terms: terms.clone(),
        mark: Mark { recorded: Index(meta.durable_index), last_ms: 0, due: true, stored_term: None },
        planned: None,
        start_changed: false,
        applied: start.first_index.prev(),
        removals: Vec::new(),
        producers_before: None,
        indexing: Default::default(),
        recent: Default::default(),
        pending_jobs: Default::default(),
        small_syncs: Default::default(),
        uses_journal: false,
        journaled: Default::default(),
        lost_end: fold.lost_end,
        had_holes: !holes.is_empty(),
        unknown_terms: holes.iter().copied().filter(|hole| !meta.has_terms_of(hole)).collect(),
        is_quarantined: false,
        future_dated: Default::default(),
    };
    if tip.index >= start.first_index && terms.first().is_none_or(|&(first, _)| first > start.first_index) {
        terms.insert(0, (start.first_index, start.prev_term));
    }
    Recovered {
        log,
        last_index: tip.index,
        last_term: tip.term,
        terms,
        next_offset: tip.next_offset,
        append_time: tip.append_time,
        chain: tip.chain,
        entry_ends: Vec::new(),
        producers,
        control: entries,
        commands,
        damage: damage.ranges().to_vec(),
        holes,
        lost_end: fold.lost_end,
        unread_end: fold.unread_end,
        is_mark_exact: false,
        unfit,
        verified: fold.verified,
        put_right: fold.put_right,
    }
}

fn damaged_offsets(holes: &[Hole], log_start: Offset) -> Damage {
    let mut damage = Damage::default();
    holes.iter().filter_map(Hole::offsets).for_each(|range| damage.mark(range));
    damage.forget_before(log_start);
    damage
}

/// The segment after the newest one. If its first frame was torn or truncated, remains of others may follow.
fn prepared(fs: &dyn Fs, found: SegmentFile, from: From) -> Result<Next, OpenError> {
    let file = found.file(fs);
    let SegmentFile { sequence, path, length, .. } = found;
    let rest = file.and_then(|file| Pages::new(file, from)?.end_of_rest(SEGMENT_HEADER_BYTES));
    let written_end = rest.map_err(OpenError::io(&path))?;
    Ok(Next::Ready(Prepared { sequence, path, allocated: length, written_end }))
}

/// The entries that are not batches: first those that are not applied yet, then the commands between the snapshot and the last
/// applied entry.
fn others(
    fs: &dyn Fs,
    fold: &mut Fold<'_>,
    survey: &Survey,
    active: &Active,
    partition: PartitionId,
    meta: &PartitionMeta,
) -> Result<(Vec<Entry>, Vec<Entry>), OpenError> {
    let snapshot = Index(meta.snapshot_index);
    let applied = Index(meta.applied).max(snapshot);
    let noops_after = if partition.topic.holds_state() { applied } else { meta.known_commit() };
    let mut above = Vec::new();
    let mut commands = Vec::new();
    let mut holes = Vec::new();
    let sealed = fold.others.iter().zip(&survey.segments);
    for (others, segment) in sealed.chain([(&active.contents.others, &survey.segments[survey.active])]) {
        let mut wanted = others
            .iter()
            .filter(|other| other.index > applied || (other.kind == Kind::Command && other.index > snapshot))
            .filter(|other| other.kind != Kind::Noop || other.index > noops_after)
            .peekable();
        if wanted.peek().is_none() {
            continue;
        }
        let file = segment.file(fs).map_err(OpenError::io(&segment.path))?;
        for other in wanted {
            let Some(entry) = read_entry(&*file, other.position.0).map_err(OpenError::io(&segment.path))?
            else {
                // The entry was damaged after its segment was read. It has no records.
                let (first_offset, next_offset) = (Offset(0), Offset(0));
                let (first_index, last_index) = (other.index, other.index);
                holes.push(Hole { first_index, last_index, first_offset, next_offset });
                continue;
            };
            if entry.index > applied { above.push(entry) } else { commands.push(entry) }
        }
    }
    fold.holes.append(&mut holes);
    Ok((above, commands))
}

/// The entry whose frame begins at this position; `None` if it is damaged or cannot be read.
fn read_entry(file: &dyn File, position: u64) -> io::Result<Option<Entry>> {
    let read = |bytes: &mut [u8], position: u64| match file.read_at(bytes, position) {
        Ok(read) => Ok(read == bytes.len()),
        Err(error) if is_bad_sector(&error) => Ok(false),
        Err(error) => Err(error),
    };
    let mut header = [0; FRAME_HEADER_BYTES];
    let whole = read(&mut header, position)?;
    let Some(header) = FrameHeader::parse(&header).ok().filter(|_| whole) else { return Ok(None) };
    if position + header.frame_bytes() > file.len()? {
        return Ok(None);
    }
    let mut payload = vec![0; header.payload_len as usize];
    let whole = read(&mut payload, position + FRAME_HEADER_BYTES as u64)?;
    Ok((whole && header.check_payload(&payload)).then(|| header.entry(payload.into())))
}

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
pub(super) mod tests;
