//! Lists the files of a log, and finds the segment with the newest frames.

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, PartitionId};

use super::OpenError;
use super::strays::{Stray, is_usual, sort_out};
use crate::aside::{holds_frames, set_aside};
use crate::contents::Contents;
use crate::frame::{FrameError, MAGIC};
use crate::limits::SEGMENT_EMPTY_BYTES;
use crate::pages::{From, Pages, sync_anew};
use crate::round::FIRST_GENERATION;
use crate::scan::{Resume, resync};
use crate::segment::{HEAD_BYTES, HeaderError, SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::{
    FRAME_HEADER_BYTES, File, FrameHeader, Fs, MARK_UNKNOWN, OpenMode, PartitionMeta, Tip, footer, paths,
};

/// Why a segment is set aside if its frames do not follow those before.
pub(super) const UNFIT: &str = "its entries do not follow those of any earlier segment";

/// What is in the place of a segment's first frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum First {
    /// Zeros: no frame was written, or it was truncated.
    Zeros,
    /// An intact frame header.
    Frame(FrameHeader),
    /// Something else: a torn first frame, or a damaged one.
    Other,
}

/// A segment file, synced.
pub(super) struct SegmentFile {
    pub(super) sequence: u64,
    pub(super) path: PathBuf,
    /// Only the last two files of a log stay open, because it may have more segments than the process has descriptors.
    file: Option<Arc<dyn File>>,
    pub(super) length: u64,
    pub(super) first: First,
    /// The whole file, if it is as short as that of a log without records. Most logs of a large cluster are read only once then.
    whole: Cell<Option<Pages>>,
}

impl SegmentFile {
    /// The file, which is opened again if it has been closed.
    pub(super) fn file(&self, fs: &dyn Fs) -> io::Result<Arc<dyn File>> {
        self.file.clone().map_or_else(|| fs.open(&self.path, OpenMode::ReadWrite), Ok)
    }

    /// A reader of the file. Only the first one may have bytes from the survey, because a scan can correct some.
    pub(super) fn pages(&self, fs: &dyn Fs, from: From) -> io::Result<Pages> {
        self.whole.take().map_or_else(|| Pages::new(self.file(fs)?, from), Ok)
    }

    fn close(&mut self) {
        self.file = None;
        self.whole.set(None);
    }
}

/// The files of a log.
pub(super) struct Survey {
    /// In order; never empty.
    pub(super) segments: Vec<SegmentFile>,
    /// The position in `segments` of the newest segment with frames; of the first segment if none has any. It is the last in
    /// the list.
    pub(super) active: usize,
    /// The segment that was prepared to follow it.
    pub(super) next: Option<SegmentFile>,
    /// The files after that one, in order. They have zeros in the place of their first frame.
    later: Vec<SegmentFile>,
    /// Files that could be segments after the last one.
    strays: Vec<Stray>,
    /// Newer segments whose frames do not follow, because entries before them are gone.
    pub(super) unfit: Vec<PathBuf>,
}

impl Survey {
    /// The log ends below its durable mark: if a file could be the segment after the newest one, gives it that name. Returns
    /// whether there was one; then the log must be read again.
    pub(super) fn take_stray(&mut self, fs: &dyn Fs, dir: &Path) -> Result<bool, OpenError> {
        let next = self.segments[self.active].sequence + 1;
        let Some(at) = self.strays.iter().position(|stray| stray.sequence == next) else { return Ok(false) };
        self.strays.swap_remove(at).take_place(fs, dir).map(|()| true)
    }

    /// Leaves out a segment whose frames do not follow; the log must be read again. The segment is set aside, unless it is the
    /// newest: only that file tells the next start that the log had more entries.
    pub(super) fn leave_out(&mut self, fs: &dyn Fs, at: usize) -> Result<(), OpenError> {
        let found = self.segments.remove(at);
        let was_newest = at == self.active;
        self.active = self.segments.len() - 1;
        if was_newest {
            // No segment is prepared after a gap.
            self.next = None;
            self.unfit.push(found.path);
            return Ok(());
        }
        set_aside(fs, &found.path, UNFIT).map_err(OpenError::io(&found.path))
    }

    /// Continues with the first later segment that has frames after a first header that became zeros. Otherwise the log would
    /// end at `tip`, below its durable mark. Returns whether there was one.
    pub(super) fn take_next(
        &mut self,
        fs: &dyn Fs,
        from: From,
        tip: &Tip,
        durable: Index,
    ) -> Result<bool, OpenError> {
        // Nothing can follow the tip after a segment that was left out.
        let later = self.later.iter().filter(|_| self.unfit.is_empty());
        let mut newest = None;
        for candidate in self.next.iter().chain(later) {
            let found = candidate
                .file(fs)
                .and_then(|file| Pages::new(file, from))
                .and_then(|mut pages| resync(Resume::LastRun, &mut pages, tip, SEGMENT_HEADER_BYTES, durable))
                .map_err(OpenError::io(&candidate.path))?;
            if found.is_some() {
                newest = Some(candidate.sequence);
                break;
            }
        }
        let Some(newest) = newest else { return Ok(false) };
        // The segments before it have lost all their frames.
        self.segments.extend(self.next.take());
        self.segments.extend(self.later.extract_if(.., |found| found.sequence <= newest));
        self.active = self.segments.len() - 1;
        self.segments[self.active].first = First::Other;
        Ok(true)
    }

    /// Removes the later files that the log does not continue in, or sets them aside.
    pub(super) fn discard_later(&mut self, fs: &dyn Fs, dir: &Path) -> Result<(), OpenError> {
        for left in self.later.drain(..) {
            // If a first header became zeros, the frames after it are still there.
            if holds_frames(fs, &left.path).map_err(OpenError::io(&left.path))? {
                set_aside(fs, &left.path, UNFIT).map_err(OpenError::io(&left.path))?;
            } else {
                remove(fs, dir, left.sequence)?;
            }
        }
        Ok(())
    }
}

/// Opens the files of a log, syncs them if they are read from the disk, and removes what an interrupted job left.
pub(super) fn survey(
    fs: &dyn Fs,
    dir: &Path,
    partition: PartitionId,
    meta: &PartitionMeta,
    from: From,
) -> Result<Survey, OpenError> {
    let log = SegmentHeader { partition, generation: meta.generation, sequence: 0 };
    let (mut segments, strays) = files(fs, dir, &log, Index(meta.first_index), from)?;
    if segments.is_empty() {
        return Err(none(dir, meta));
    }
    if from == From::Disk {
        // From here on the names are trusted.
        fs.sync_dir(dir).map_err(OpenError::io(dir))?;
    }
    sweep_below_start(fs, dir, partition, meta, &mut segments)?;
    let active = segments.iter().rposition(|found| found.first != First::Zeros).unwrap_or(0);
    let prepared = segments[active].sequence + 1;
    let empty = segments.split_off(active + 1).into_iter();
    let (next, later): (Vec<_>, Vec<_>) = empty.partition(|found| found.sequence == prepared);
    let next = next.into_iter().next();
    Ok(Survey { segments, active, next, later, strays, unfit: Vec::new() })
}

/// The segments, each under its own name, and other files that could be segments.
fn files(
    fs: &dyn Fs,
    dir: &Path,
    log: &SegmentHeader,
    first: Index,
    from: From,
) -> Result<(Vec<SegmentFile>, Vec<Stray>), OpenError> {
    let names = list(fs, dir)?;
    let found = find_all(fs, dir, log, from, &names);
    let misplaced = matches!(found, Err(OpenError::Header { error: HeaderError::Foreign, .. }));
    if !misplaced && names.iter().all(|name| is_usual(name)) {
        return Ok((found?, Vec::new()));
    }
    let strays = sort_out(fs, dir, log)?;
    let found = find_all(fs, dir, log, from, &list(fs, dir)?)?;
    let (missing, strays): (Vec<_>, Vec<_>) =
        strays.into_iter().partition(|stray| is_missing(&found, stray.sequence, first));
    if missing.is_empty() {
        return Ok((found, strays));
    }
    missing.into_iter().try_for_each(|stray| stray.take_place(fs, dir))?;
    Ok((find_all(fs, dir, log, from, &list(fs, dir)?)?, strays))
}

/// Whether a segment is missing: between two others, or before them if the log begins with an entry that they do not have.
fn is_missing(found: &[SegmentFile], sequence: u64, first: Index) -> bool {
    let (Some(lowest), Some(highest)) = (found.first(), found.last()) else { return true };
    let begins = matches!(lowest.first, First::Frame(frame) if frame.index <= first);
    sequence < highest.sequence && (sequence > lowest.sequence || !begins)
}

fn list(fs: &dyn Fs, dir: &Path) -> Result<Vec<String>, OpenError> {
    match fs.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(OpenError::io(dir)),
    }
}

fn find_all(
    fs: &dyn Fs,
    dir: &Path,
    log: &SegmentHeader,
    from: From,
    names: &[String],
) -> Result<Vec<SegmentFile>, OpenError> {
    let mut sequences: Vec<u64> = names.iter().filter_map(|name| paths::segment_sequence(name)).collect();
    sequences.sort_unstable();
    let mut segments: Vec<SegmentFile> = Vec::new();
    for sequence in sequences {
        segments.extend(find(fs, dir, &SegmentHeader { sequence, ..*log }, from)?);
        if let [.., sealed, _, _] = &mut segments[..] {
            sealed.close();
        }
    }
    Ok(segments)
}

fn none(dir: &Path, meta: &PartitionMeta) -> OpenError {
    let path = dir.to_owned();
    // The replica had entries if its commit index says so, or if a record switched to a later generation or to a
    // snapshot: their files were durable before the record.
    let switched = meta.generation > FIRST_GENERATION || meta.snapshot_index > 0;
    if switched || meta.durable_index >= meta.first_index || meta.commit >= meta.first_index {
        let durable = meta.durable_index.max(meta.commit);
        return OpenError::Missing {
            path,
            durable: Index(if durable == MARK_UNKNOWN { 0 } else { durable }),
        };
    }
    OpenError::NotMade { path }
}

/// Opens one segment file. If it was never finished, it is removed, and the result is `None`.
fn find(
    fs: &dyn Fs,
    dir: &Path,
    header: &SegmentHeader,
    from: From,
) -> Result<Option<SegmentFile>, OpenError> {
    let path = paths::segment_path(dir, header.sequence);
    let io = |source| OpenError::Io { path: path.clone(), source };
    let file = fs.open(&path, OpenMode::ReadWrite).map_err(io)?;
    if from == From::Disk {
        sync_anew(&*file).map_err(io)?;
    }
    let mut pages = Pages::new(file.clone(), from).map_err(io)?;
    let length = pages.length();
    let is_short = length <= SEGMENT_EMPTY_BYTES;
    if is_short {
        pages.get(0, length as usize).map_err(io)?;
    }
    let block = pages.head(HEAD_BYTES as usize).map_err(io)?;
    let frame = block.get(SEGMENT_HEADER_BYTES as usize..).unwrap_or_default();
    let mut first = match FrameHeader::parse(frame) {
        Ok(frame) => First::Frame(frame),
        Err(_) if frame.iter().all(|&byte| byte == 0) => First::Zeros,
        Err(_) => First::Other,
    };
    let named = header.check(&block);
    if pages.is_unreadable(0, HEAD_BYTES) && first == First::Zeros {
        first = First::Other; // it is not known that these are zeros
    }
    if named == Err(HeaderError::NotAHeader) && first == First::Zeros {
        if pages.find(MAGIC, SEGMENT_HEADER_BYTES).map_err(io)?.is_none() {
            remove(fs, dir, header.sequence)?;
            return Ok(None);
        }
        first = First::Other;
    }
    match named {
        // A damaged header block does not matter: the frames identify the partition by their chain values.
        Ok(()) | Err(HeaderError::NotAHeader) => {
            let whole = Cell::new(is_short.then_some(pages));
            Ok(Some(SegmentFile { sequence: header.sequence, path, file: Some(file), length, first, whole }))
        }
        Err(error) => Err(OpenError::Header { path, error }),
    }
}

/// Removes segments whose entries all lie before the log's first index: the meta record was durable, but the removal was not.
fn sweep_below_start(
    fs: &dyn Fs,
    dir: &Path,
    partition: PartitionId,
    meta: &PartitionMeta,
    segments: &mut Vec<SegmentFile>,
) -> Result<(), OpenError> {
    while let [found, next, ..] = &segments[..] {
        let header = SegmentHeader { partition, generation: meta.generation, sequence: found.sequence };
        let start = Index(meta.first_index);
        if !is_below(fs, dir, &header, (found, next), start).map_err(OpenError::io(&found.path))? {
            return Ok(());
        }
        remove(fs, dir, segments.remove(0).sequence)?;
    }
    Ok(())
}

/// Whether all entries of a segment come before `start`. Its `.idx` file is used if it matches the first frames of both segments.
/// Otherwise it must have no frame from `start` on. Its end may be missing: a removal shortens the file first, and a power cut
/// may give it its name back. The next segment may be empty or torn then.
fn is_below(
    fs: &dyn Fs,
    dir: &Path,
    header: &SegmentHeader,
    (found, next): (&SegmentFile, &SegmentFile),
    start: Index,
) -> io::Result<bool> {
    let First::Frame(first) = found.first else { return Ok(false) };
    if first.index >= start {
        return Ok(false);
    }
    let fits = |contents: &Contents| {
        contents.base.is_followed_by(&first)
            && matches!(next.first, First::Frame(next) if contents.tip.is_followed_by(&next))
    };
    if let Some(contents) = footer::read(fs, dir, header).filter(fits) {
        return Ok(contents.tip.index < start);
    }
    let follows_a_gap = matches!(next.first, First::Frame(next) if next.index > start);
    Ok(!follows_a_gap && !may_hold(fs, found, start)?)
}

/// Whether a segment may have a frame from `start` on.
fn may_hold(fs: &dyn Fs, found: &SegmentFile, start: Index) -> io::Result<bool> {
    let mut pages = Pages::new(found.file(fs)?, From::Cache)?;
    let mut at = SEGMENT_HEADER_BYTES;
    while let Some(position) = pages.find(MAGIC, at)? {
        match FrameHeader::parse(pages.get(position, FRAME_HEADER_BYTES)?) {
            Ok(frame) if frame.index < start => {}
            Err(FrameError::Short | FrameError::Magic | FrameError::Checksum { .. }) => {}
            Ok(_) | Err(_) => return Ok(true),
        }
        at = position + 1;
    }
    Ok(!pages.unreadable().is_empty())
}

fn remove(fs: &dyn Fs, dir: &Path, sequence: u64) -> Result<(), OpenError> {
    for path in [paths::segment_path(dir, sequence), paths::index_path(dir, sequence)] {
        match fs.remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(OpenError::io(&path)(error)),
            _ => {}
        }
    }
    Ok(())
}
