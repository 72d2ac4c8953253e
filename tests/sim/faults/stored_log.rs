//! Finds the entries of a log on a disk, so that damage can be aimed at them.

use std::ops::Range;
use std::path::{Path, PathBuf};

use caudal_broker::ids::{Index, PartitionId};
use caudal_broker::log::{FRAME_HEADER_BYTES, FrameHeader, Fs, MARK_UNKNOWN, MetaLog, OpenMode, paths};
use caudal_harness::lying_fs::{LyingFs, ROOT};

use crate::rot::FRAMES_AT;

pub(super) struct Frame {
    pub(super) path: PathBuf,
    pub(super) bytes: Range<u64>,
    pub(super) header: FrameHeader,
}

pub(super) struct StoredLog {
    /// Those with a valid header, in order. Of a segment with a destroyed header, only the frames before it.
    pub(super) frames: Vec<Frame>,
    /// The durable mark.
    pub(super) mark: Index,
    /// The newest segment, unless it has an index file, with which a start would skip a part of it.
    pub(super) scanned_at_start: Option<PathBuf>,
}

impl StoredLog {
    pub(super) fn read(fs: &LyingFs, id: PartitionId) -> Option<StoredLog> {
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
    pub(super) fn durable(&self) -> &[Frame] {
        &self.frames[..self.frames.partition_point(|frame| frame.header.index <= self.mark)]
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
