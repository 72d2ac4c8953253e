//! A segment: one file of a partition's log. It is prepared without frames, then active, then sealed.
//!
//! A segment file is durable before its first frame is written (`docs/internals/on-disk-format.md`), so changing to the next segment only changes
//! a pointer. What a file is depends on its header, never on its name.

mod active;
mod active_map;
mod sealed;

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId, TopicId};

use super::contents::Contents;
use super::paths;
use super::{FRAME_HEADER_BYTES, File, Fs, OpenMode, is_no_space};
pub(super) use active::{Active, ActiveView};
pub(super) use sealed::{Loaded, Sealed};

/// The size of the block before the first frame. The header fills only its beginning.
pub const SEGMENT_HEADER_BYTES: u64 = 4096;

/// The header block and the header of the first frame. They tell where in which log a file belongs.
pub(super) const HEAD_BYTES: u64 = SEGMENT_HEADER_BYTES + FRAME_HEADER_BYTES as u64;

/// The first bytes of a segment file.
const MAGIC: [u8; 4] = *b"CDLS";

/// The version of the segment file format.
const VERSION: u8 = 1;

/// How many bytes of the header its checksum covers.
const SUMMED_BYTES: usize = 48;

/// The size of the header with its checksum.
const USED_BYTES: usize = SUMMED_BYTES + 4;

/// Which segment a file is, and of which log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The partition.
    pub partition: PartitionId,
    /// The generation of its log.
    pub generation: u64,
    /// The segment's number in the generation, from 1.
    pub sequence: u64,
}

impl SegmentHeader {
    /// The whole header block.
    pub fn to_block(&self) -> Vec<u8> {
        let mut block = vec![0; SEGMENT_HEADER_BYTES as usize];
        block[..4].copy_from_slice(&MAGIC);
        block[4] = VERSION;
        block[8..28].copy_from_slice(&self.partition.to_bytes());
        block[32..40].copy_from_slice(&self.generation.to_le_bytes());
        block[40..48].copy_from_slice(&self.sequence.to_le_bytes());
        let sum = crc32fast::hash(&block[..SUMMED_BYTES]);
        block[SUMMED_BYTES..USED_BYTES].copy_from_slice(&sum.to_le_bytes());
        block
    }

    /// Reads the header at the start of a file.
    ///
    /// # Errors
    /// `NotAHeader` and `Version`.
    pub fn parse(block: &[u8]) -> Result<SegmentHeader, HeaderError> {
        let used = block.get(..USED_BYTES).ok_or(HeaderError::NotAHeader)?;
        let sum = crc32fast::hash(&used[..SUMMED_BYTES]).to_le_bytes();
        if used[..4] != MAGIC || used[SUMMED_BYTES..] != sum {
            return Err(HeaderError::NotAHeader);
        }
        if used[4] != VERSION {
            return Err(HeaderError::Version(used[4]));
        }
        let topic = TopicId::from_slice(&used[8..24]).ok_or(HeaderError::NotAHeader)?;
        let (mut partition, mut generation, mut sequence) = ([0; 4], [0; 8], [0; 8]);
        partition.copy_from_slice(&used[24..28]);
        generation.copy_from_slice(&used[32..40]);
        sequence.copy_from_slice(&used[40..48]);
        Ok(SegmentHeader {
            partition: PartitionId { topic, partition: i32::from_be_bytes(partition) },
            generation: u64::from_le_bytes(generation),
            sequence: u64::from_le_bytes(sequence),
        })
    }

    /// Checks that the bytes at the start of a file are the header of exactly this segment.
    ///
    /// # Errors
    /// See [`HeaderError`].
    pub fn check(&self, block: &[u8]) -> Result<(), HeaderError> {
        SegmentHeader::parse(block)?;
        if block[..USED_BYTES] != self.to_block()[..USED_BYTES] {
            return Err(HeaderError::Foreign);
        }
        Ok(())
    }
}

/// Why the start of a file is not the expected header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// The header was not written completely, or is damaged.
    #[error("the segment header is missing or damaged")]
    NotAHeader,
    /// Written by a newer broker.
    #[error("unsupported segment version {0}; this broker supports {VERSION}")]
    Version(u8),
    /// The header of another partition, generation or segment.
    #[error("the file's header names another partition, generation or segment")]
    Foreign,
}

/// Creates an empty segment file in `dir`, durably: it writes the header, reserves `bytes` in all, and syncs the file and the
/// folder.
///
/// It may be repeated after a crash, because it replaces an earlier file of this name. So it must only be used for a segment
/// without frames.
///
/// # Errors
/// `StorageFull` if there is no room. Then no file remains.
pub fn create(fs: &dyn Fs, dir: &Path, header: &SegmentHeader, bytes: u64) -> io::Result<()> {
    let made = make(fs, dir, header, bytes).and_then(|file| file.sync()).and_then(|()| fs.sync_dir(dir));
    if made.as_ref().is_err_and(is_no_space) {
        crate::disk::present(fs.remove_file(&paths::segment_path(dir, header.sequence)))?;
    }
    made
}

/// Like [`create`], but syncs nothing, and leaves an unfinished file behind if there is no room.
pub(super) fn make(fs: &dyn Fs, dir: &Path, header: &SegmentHeader, bytes: u64) -> io::Result<Arc<dyn File>> {
    let path = paths::segment_path(dir, header.sequence);
    if fs.exists(&path)? {
        fs.remove_file(&path)?;
    }
    let file = fs.open(&path, OpenMode::CreateNew)?;
    file.allocate(bytes.max(SEGMENT_HEADER_BYTES))?;
    file.write_at(&[IoSlice::new(&header.to_block())], 0)?;
    Ok(file)
}

/// What retention needs to know of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentFacts {
    /// Its number.
    pub sequence: u64,
    /// The first index that it holds or will hold.
    pub first_index: Index,
    /// The last index; if the segment is empty, the one before `first_index`.
    pub last_index: Index,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub next_offset: Offset,
    /// The size of its frames.
    pub bytes: u64,
    /// When the leader appended its first entry, in ms. Raft's own entries do not count.
    pub first_append_time: Option<i64>,
    /// When the leader appended its last entry, in ms; if the segment is empty, the entry before.
    pub last_append_time: i64,
    /// The largest timestamp of its records, in ms; `None` if it has none.
    pub max_timestamp: Option<i64>,
    /// Whether nothing more will be written to it.
    pub sealed: bool,
}

impl SegmentFacts {
    pub(super) fn of(sequence: u64, contents: &Contents, sealed: bool) -> SegmentFacts {
        SegmentFacts {
            sequence,
            first_index: contents.first_index(),
            last_index: contents.tip.index,
            base_offset: contents.base.next_offset,
            next_offset: contents.tip.next_offset,
            bytes: contents.end - SEGMENT_HEADER_BYTES,
            first_append_time: contents.first_append_time,
            last_append_time: contents.tip.append_time,
            max_timestamp: contents.max_timestamp,
            sealed,
        }
    }
}

#[cfg(test)]
mod tests;
