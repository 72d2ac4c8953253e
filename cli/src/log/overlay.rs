//! Applies the journal to segments in memory, so that they read as they would after the broker's next start.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use caudal_broker::log::segment::SEGMENT_HEADER_BYTES;
use caudal_broker::log::{DiskFs, FRAME_HEADER_BYTES, FrameHeader, SegmentHeader, journal, paths};

/// Frames by their position in a segment.
type Writes = BTreeMap<u64, Bytes>;

/// The journal of a data directory. The default is an empty one.
#[derive(Debug, Default)]
pub(super) struct Journal {
    root: PathBuf,
    /// The content of `meta.replay` before the journal was read.
    mark: Option<Vec<u8>>,
    /// By the path that the broker gives the segment.
    writes: BTreeMap<PathBuf, Writes>,
    damage: Option<String>,
}

impl Journal {
    /// `root` must be canonical.
    pub(super) fn read(root: &Path) -> io::Result<Journal> {
        let mut journal = Journal { root: root.to_owned(), mark: read_mark(root), ..Journal::default() };
        let contents = journal::peek(&DiskFs, root);
        if journal.is_current() {
            let contents = contents?;
            journal.damage = contents.damage;
            for write in contents.writes.into_values().flatten() {
                let path = journal.path_of(write.segment);
                journal.writes.entry(path).or_default().insert(write.position, write.bytes);
            }
        }
        Ok(journal)
    }

    /// Why a start could not restore all records of the logs in `scope`.
    pub(super) fn errors(&self, scope: &Path) -> Vec<String> {
        let damage = self.damage.iter().map(|damage| {
            format!("the journal is damaged: {damage}; any partition may lack its newest records")
        });
        let scope = scope.canonicalize().unwrap_or_default();
        let missing =
            self.writes.keys().filter(|path| path.starts_with(&scope) && !path.exists() && self.is_current());
        let missing =
            missing.map(|path| format!("the journal has records for {}, which is missing", path.display()));
        damage.chain(missing).collect()
    }

    /// Opens a segment, with the frames that a replay would write to it.
    pub(super) fn open(&self, path: &Path) -> io::Result<Segment> {
        let stored = Segment::open(path, Writes::new())?;
        // As in a replay, the name counts only if the header is damaged.
        let name = match SegmentHeader::parse(&stored.read(0, SEGMENT_HEADER_BYTES)?) {
            Ok(header) => self.path_of(header),
            Err(_) => path.canonicalize().unwrap_or_default(),
        };
        let Some(writes) = self.writes.get(&name).filter(|_| self.is_current()) else { return Ok(stored) };
        let replayed = Segment::open(path, writes.clone())?;
        if self.damage.is_none() {
            return Ok(replayed);
        }
        Segment::open(path, continuation(&stored, &replayed)?)
    }

    /// A broker changes the mark before it writes another block, frees a file or overwrites a journaled frame. Then what was
    /// read may be inconsistent, and is not needed: the segments of a running broker are complete in the page cache.
    fn is_current(&self) -> bool {
        read_mark(&self.root) == self.mark
    }

    fn path_of(&self, SegmentHeader { partition, generation, sequence }: SegmentHeader) -> PathBuf {
        paths::segment_path(&paths::partition_dir(&self.root, partition, generation), sequence)
    }
}

fn read_mark(root: &Path) -> Option<Vec<u8>> {
    std::fs::read(paths::journal_mark_path(root)).ok()
}

/// A damaged journal may have outdated frames, so a replay takes only those that continue the segment's intact ones.
fn continuation(stored: &Segment, replayed: &Segment) -> io::Result<Writes> {
    let (mut writes, mut position, mut chain) = (Writes::new(), SEGMENT_HEADER_BYTES, None);
    loop {
        let header = if let Some((header, _)) = stored.intact_frame(position, chain)? {
            header
        } else if let Some((header, frame)) = replayed.intact_frame(position, chain)? {
            writes.insert(position, frame);
            header
        } else {
            return Ok(writes);
        };
        (position, chain) = (position + header.frame_bytes(), Some(header));
    }
}

/// A segment file, and writes that take the place of its bytes.
pub(super) struct Segment {
    file: File,
    file_length: u64,
    writes: Writes,
}

impl Segment {
    fn open(path: &Path, writes: Writes) -> io::Result<Segment> {
        let file = File::open(path)?;
        Ok(Segment { file_length: file.metadata()?.len(), file, writes })
    }

    pub(super) fn length(&self) -> u64 {
        let written = self.writes.last_key_value().map_or(0, |(start, bytes)| start + bytes.len() as u64);
        self.file_length.max(written)
    }

    /// Reads up to `length` bytes; fewer at the end of the segment. So no more memory is used than it is long.
    pub(super) fn read(&self, position: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length.min(self.length().saturating_sub(position)) as usize];
        self.read_exact_at(&mut bytes, position)?;
        Ok(bytes)
    }

    pub(super) fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let end = position + buffer.len() as u64;
        let (stored, rest) = buffer.split_at_mut(end.min(self.file_length).saturating_sub(position) as usize);
        self.file.read_exact_at(stored, position)?;
        rest.fill(0);
        let first = self.writes.range(..=position).next_back().map_or(position, |(start, _)| *start);
        for (start, bytes) in self.writes.range(first..end) {
            let source = bytes.get(position.saturating_sub(*start) as usize..).unwrap_or_default();
            let target = &mut buffer[start.saturating_sub(position) as usize..];
            let count = source.len().min(target.len());
            target[..count].copy_from_slice(&source[..count]);
        }
        Ok(())
    }

    fn intact_frame(
        &self,
        position: u64,
        previous: Option<FrameHeader>,
    ) -> io::Result<Option<(FrameHeader, Bytes)>> {
        let header = FrameHeader::parse(&self.read(position, FRAME_HEADER_BYTES as u64)?).ok();
        let Some(header) = header.filter(|it| previous.is_none_or(|previous| it.prev == previous.crc)) else {
            return Ok(None);
        };
        let frame = self.read(position, header.frame_bytes())?;
        Ok(header.check_payload(&frame[FRAME_HEADER_BYTES..]).then(|| (header, frame.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::walk::tests::segment;

    #[test]
    fn a_damaged_journal_only_fills_gaps_and_a_changing_one_is_ignored() {
        let (root, (intact, frames)) = (tempfile::tempdir().unwrap(), segment(3));
        let (path, mut stored) = (root.path().join("renamed.log"), intact.clone());
        stored[frames[1] + 10..frames[2]].fill(0);
        std::fs::write(&path, &stored).unwrap();
        let mut journal = Journal::read(root.path()).unwrap();
        // Only one of these copies of the second frame is in its place.
        let copy = Bytes::copy_from_slice(&intact[frames[1]..frames[2]]);
        let writes = frames.iter().map(|at| (*at as u64, copy.clone())).collect();
        journal.writes.insert(journal.path_of(SegmentHeader::parse(&intact).unwrap()), writes);
        journal.damage = Some(String::new());
        let read = || journal.open(&path).unwrap().read(0, u64::MAX).unwrap();
        assert!(read() == intact);

        std::fs::write(paths::journal_mark_path(root.path()), "changed by a broker").unwrap();
        assert!(read() == stored);
    }
}
