//! Finds the entries of a log on a disk, so that damage can be aimed at them and its effect can be judged.

use std::ops::Range;
use std::path::{Path, PathBuf};

use caudal_broker::ids::{Index, PartitionId, ReplicaId};
use caudal_broker::log::{FRAME_HEADER_BYTES, FrameHeader, Fs, Kind, MARK_UNKNOWN, MetaLog, OpenMode, paths};
use caudal_harness::lying_fs::{LyingFs, ROOT};

use super::damage::has_records;
use crate::hosts::Host;
use crate::rot::FRAMES_AT;

/// The unit in which a disk fails to read.
const BLOCK_BYTES: usize = 4096;

pub(crate) struct Frame {
    pub(crate) path: PathBuf,
    pub(crate) bytes: Range<u64>,
    pub(crate) header: FrameHeader,
}

impl Frame {
    /// The payload of a trim or of a loss entry; `None` if it is damaged.
    fn read_offset(&self, fs: &LyingFs) -> Option<i64> {
        let mut payload = [0; 8];
        let file = fs.open(&self.path, OpenMode::Read).ok()?;
        file.read_at(&mut payload, self.bytes.start + FRAME_HEADER_BYTES as u64).ok()?;
        self.header.check_payload(&payload).then_some(i64::from_le_bytes(payload))
    }
}

pub(crate) struct StoredLog {
    /// Those with a valid header, in order. Of a segment with a destroyed header, only the frames before it.
    pub(super) frames: Vec<Frame>,
    /// The durable mark.
    pub(super) mark: Index,
    /// The newest segment, unless it has an index file, with which a start would skip a part of it.
    pub(super) scanned_at_start: Option<PathBuf>,
}

impl StoredLog {
    pub(crate) fn read(fs: &LyingFs, id: PartitionId) -> Option<StoredLog> {
        let root = Path::new(ROOT);
        let meta = MetaLog::peek(fs, root).ok()?.remove(&id)?;
        if meta.removed || meta.durable_index == MARK_UNKNOWN {
            return None;
        }
        let directory = paths::partition_dir(root, id, meta.generation);
        let mut log =
            StoredLog { frames: Vec::new(), mark: Index(meta.durable_index), scanned_at_start: None };
        for sequence in fs.list(&directory).ok()?.iter().filter_map(|name| paths::segment_sequence(name)) {
            let path = paths::segment_path(&directory, sequence);
            let file = fs.open(&path, OpenMode::Read).ok()?;
            let mut position = FRAMES_AT;
            let mut bytes = [0; FRAME_HEADER_BYTES];
            while file.read_at(&mut bytes, position).is_ok_and(|length| length == FRAME_HEADER_BYTES)
                && let Ok(header) = FrameHeader::parse(&bytes)
            {
                let end = position + header.frame_bytes();
                if header.index.0 >= meta.first_index {
                    log.frames.push(Frame { path: path.clone(), bytes: position..end, header });
                }
                position = end;
            }
            let is_indexed = fs.exists(&paths::index_path(&directory, sequence)).ok()?;
            log.scanned_at_start = Some(path).filter(|_| !is_indexed);
        }
        Some(log)
    }

    /// The frames up to the durable mark.
    pub(crate) fn durable(&self) -> &[Frame] {
        &self.frames[..self.frames.partition_point(|frame| frame.header.index <= self.mark)]
    }

    /// The highest log start that an intact entry sets.
    pub(crate) fn last_trim(&self, fs: &LyingFs) -> Option<i64> {
        let trims = self.frames.iter().filter(|frame| frame.header.kind == Kind::SetLogStart);
        trims.filter_map(|frame| frame.read_offset(fs)).max()
    }

    /// The frames that overlap a range of a file; `None` if the range may also contain some that were not found.
    pub(super) fn within(&self, path: &Path, bytes: &Range<u64>) -> Option<Vec<&Frame>> {
        let overlaps = |frame: &&Frame| {
            frame.bytes.start < bytes.end && bytes.start < frame.bytes.end && frame.path == path
        };
        let found: Vec<&Frame> = self.frames.iter().filter(overlaps).collect();
        let last = found.last()?;
        let has_successor = self.frames.iter().any(|frame| frame.header.index == last.header.index.next());
        (last.bytes.end >= bytes.end || has_successor).then_some(found)
    }
}

pub(crate) struct IntactFrame {
    pub(crate) header: FrameHeader,
    /// Whether its file has damaged headers both before and after it.
    pub(crate) is_enclosed: bool,
    /// Whether it is known to be synced.
    pub(crate) is_synced: bool,
    /// Whether its replica has stored that it is committed.
    pub(crate) is_committed: bool,
}

/// The batches among [`intact_entries`].
pub(crate) fn intact_batches(host: &Host, ids: &[PartitionId]) -> Vec<(PartitionId, ReplicaId, IntactFrame)> {
    let mut entries = intact_entries(host, ids);
    entries.retain(|(_, _, frame)| frame.header.count > 0);
    entries
}

/// The entries with valid checksums in the logs of a host, including those between damaged ones.
pub(crate) fn intact_entries(host: &Host, ids: &[PartitionId]) -> Vec<(PartitionId, ReplicaId, IntactFrame)> {
    let root = Path::new(ROOT);
    let records = MetaLog::peek(&*host.fs, root).unwrap_or_default();
    let mut entries = Vec::new();
    for &id in ids.iter().filter(|id| has_records(**id)) {
        let Some(meta) = records.get(&id).filter(|meta| !meta.removed) else { continue };
        let probe = host.broker.as_ref().and_then(|broker| broker.probe(id));
        let synced = probe.map_or(Index(meta.durable_index), |probe| probe.persisted);
        let directory = paths::partition_dir(root, id, meta.generation);
        let names = host.fs.list(&directory).unwrap_or_default();
        for name in names.iter().filter(|name| paths::segment_sequence(name).is_some()) {
            for frame in
                intact_frames(&readable_bytes(&host.fs, &directory.join(name)), synced, meta.known_commit())
            {
                if frame.header.index.0 >= meta.first_index {
                    entries.push((id, ReplicaId(meta.replica_id), frame));
                }
            }
        }
    }
    entries
}

/// The content of a file, with zeros in place of unreadable blocks.
pub(crate) fn readable_bytes(fs: &LyingFs, path: &Path) -> Vec<u8> {
    let Ok(file) = fs.open(path, OpenMode::Read) else { return Vec::new() };
    let mut bytes = vec![0; file.len().unwrap_or_default() as usize];
    if file.read_at(&mut bytes, 0).is_err() {
        for (number, block) in bytes.chunks_mut(BLOCK_BYTES).enumerate() {
            drop(file.read_at(block, (number * BLOCK_BYTES) as u64));
        }
    }
    bytes
}

/// A frame with its payload, and the number of gaps before it.
type ScannedFrame<'a> = (FrameHeader, &'a [u8], usize);

/// The frames with valid checksums, and the number of all gaps.
pub(crate) fn scan_frames(bytes: &[u8]) -> (Vec<ScannedFrame<'_>>, usize) {
    let mut frames = Vec::new();
    let mut gaps = 0;
    let mut end = FRAMES_AT as usize;
    let mut position = FRAMES_AT as usize;
    while let Some(rest) = bytes.get(position..).filter(|rest| rest.contains(&b'C')) {
        // Every frame begins with `CDLF`.
        position += rest.iter().take_while(|byte| **byte != b'C').count();
        let header = bytes.get(position..position + FRAME_HEADER_BYTES).map(FrameHeader::parse);
        let Some(Ok(header)) = header else {
            position += 1;
            continue;
        };

        gaps += usize::from(position > end);
        end = position + header.frame_bytes() as usize;
        let payload = bytes.get(position + FRAME_HEADER_BYTES..end);
        if let Some(payload) = payload.filter(|payload| header.check_payload(payload)) {
            frames.push((header, payload, gaps));
        }
        position = end;
    }
    (frames, gaps)
}

fn intact_frames(bytes: &[u8], synced: Index, commit: Index) -> Vec<IntactFrame> {
    let (frames, gaps) = scan_frames(bytes);
    frames
        .into_iter()
        .map(|(header, _, before)| IntactFrame {
            is_committed: header.index <= commit,
            header,
            is_enclosed: before > 0 && before < gaps,
            is_synced: header.index <= synced,
        })
        .collect()
}
