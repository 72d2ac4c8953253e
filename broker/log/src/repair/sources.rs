//! What is left of a segment: its file as the disk and as the cache have it, or an open file that has lost its name.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Index;

use super::Stretch;
use crate::contents::{Contents, Indexes};
use crate::damage::Damage;
use crate::pages::{From, Pages};
use crate::producers::ProducerFold;
use crate::scan::{Resume, ScanError, scan_with};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::shared::Shared;
use crate::{Entry, FRAME_HEADER_BYTES, File, FrameHeader, Hole, OpenMode, paths};

/// Ranges of entries, including both ends, in order.
type Runs = Vec<(Index, Index)>;

/// Where to find entries of a stretch on this broker.
pub(super) struct Sources {
    files: Vec<Source>,
    /// The segment's name is missing, or belongs to another file.
    unnamed: bool,
    /// All entries of the stretch.
    all: (Index, Index),
}

struct Source {
    file: Arc<dyn File>,
    resume: Resume,
    pages: Pages,
    damaged: Runs,
    /// The records of those entries.
    damaged_offsets: Damage,
    /// They include the first frame after each hole.
    indexes: Arc<Indexes>,
    /// The frame at which the last search ended, and its position.
    cursor: (Index, u64),
}

impl Sources {
    /// Looks through all copies on this broker.
    pub(super) fn open(shared: &Shared, stretch: &Stretch) -> io::Result<Sources> {
        let path = paths::segment_path(&shared.dir, stretch.sequence());
        let mut files = Vec::new();
        let mut unnamed = false;
        // The disk first, because the next start reads it.
        for mode in [OpenMode::Direct, OpenMode::Read] {
            match shared.fs.open(&path, mode) {
                Ok(file) => match Source::look(file, stretch, Resume::LastRun)? {
                    Some(source) => files.push(source),
                    None => unnamed = true,
                },
                Err(error) if error.kind() == io::ErrorKind::NotFound => unnamed = true,
                Err(error) => return Err(error),
            }
        }
        match files.first_mut() {
            Some(source) => {
                let block = source.pages.get(0, SEGMENT_HEADER_BYTES as usize)?;
                unnamed |= stretch.header.check(block).is_err();
            }
            // A reader may still have the file open.
            None => {
                let open = shared.at_hand(stretch.sequence());
                files.extend(
                    open.map(|file| Source::look(file, stretch, Resume::LastRun)).transpose()?.flatten(),
                );
            }
        }
        // The intact frames between two damaged headers may be the only copy of their entries.
        let may_hide_frames =
            |source: &&Source| source.damaged.iter().any(|(first, last)| last.0 > first.0 + 1);
        if let Some(source) = files.last().filter(may_hide_frames) {
            files.extend(Source::look(Arc::clone(&source.file), stretch, Resume::NextFrame)?);
        }
        Ok(Sources { files, unnamed, all: (stretch.base.index.next(), stretch.goal.index) })
    }

    /// Whether the file must be rebuilt.
    pub(super) fn are_damaged(&self) -> bool {
        self.unnamed || self.files.iter().any(|source| !source.damaged.is_empty())
    }

    /// The first range of entries that no copy has.
    pub(super) fn lacking(&self) -> Option<(Index, Index)> {
        // Such a range begins with the stretch, or where the damage of a copy begins.
        let mut candidates = vec![self.all.0];
        for source in &self.files {
            candidates.extend(source.damaged.iter().map(|(first, _)| *first));
        }
        candidates.retain(|index| (self.all.0..=self.all.1).contains(index));
        candidates.sort_unstable();
        let is_lacking =
            |index: &Index| self.files.iter().all(|source| source.damaged_from(*index).is_some());
        candidates.into_iter().find(is_lacking).map(|first| self.run_with(first))
    }

    /// The records that no copy has.
    pub(super) fn lacking_offsets(&self, stretch: &Stretch) -> Damage {
        let mut lacking = Damage::of(stretch.hole_after(stretch.base).offsets().as_slice());
        for source in &self.files {
            lacking = lacking.without(&lacking.without(&source.damaged_offsets));
        }
        lacking
    }

    /// The range of damaged entries that starts with this one.
    pub(super) fn run_with(&self, index: Index) -> (Index, Index) {
        let mut last = self.all.1;
        for source in &self.files {
            // An entry may have become unreadable since the scan.
            last = last.min(source.damaged_from(index).unwrap_or(index));
        }
        (index, last)
    }

    /// The header of an entry, if that is intact in any copy.
    pub(super) fn header(&mut self, index: Index) -> io::Result<Option<FrameHeader>> {
        for source in &mut self.files {
            if let Some(header) = source.seek(index)? {
                return Ok(Some(header));
            }
        }
        Ok(None)
    }

    /// The bytes after an intact header, as far as they can be read.
    pub(super) fn damaged_payload(&mut self, header: &FrameHeader) -> io::Result<&[u8]> {
        for source in &mut self.files {
            if source.seek(header.index)? == Some(*header) {
                let position = source.cursor.1 + FRAME_HEADER_BYTES as u64;
                return source.pages.get(position, header.payload_len as usize);
            }
        }
        Ok(&[])
    }

    /// Whether an entry's header is intact in any copy, and follows this chain value.
    pub(super) fn follows(&mut self, chain: u32, index: Index) -> io::Result<bool> {
        for source in &mut self.files {
            if source.seek(index)?.is_some_and(|header| header.prev == chain) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// An entry with the chain value before it; `None` if it is damaged in every copy. A frame that may be a record's content
    /// counts only if that value is the `expected` one.
    pub(super) fn entry(&mut self, index: Index, expected: Option<u32>) -> io::Result<Option<(u32, Entry)>> {
        for source in &mut self.files {
            if let Some((prev, entry)) = source.entry(index)?
                && (source.resume == Resume::LastRun || expected.is_none_or(|chain| chain == prev))
            {
                return Ok(Some((prev, entry)));
            }
        }
        Ok(None)
    }
}

impl Source {
    /// `None` if the file is intact but holds other entries than the log did.
    fn look(file: Arc<dyn File>, stretch: &Stretch, resume: Resume) -> io::Result<Option<Source>> {
        let mut pages = Pages::new(Arc::clone(&file), From::Cache)?.cut(stretch.end.unwrap_or(u64::MAX));
        let goal = stretch.goal.index;
        let mut contents = Contents::empty(stretch.file_base, ProducerFold::default());
        match scan_with(resume, &mut pages, &mut contents, goal, Some(goal.next())) {
            // The unreadable part begins after the last frame that can be read.
            Ok(_) | Err(ScanError::Unknown { .. }) => {}
            Err(ScanError::Io(error)) => return Err(error),
        }
        let mut holes = std::mem::take(&mut contents.holes);
        if contents.tip.index < goal {
            holes.push(stretch.hole_after(contents.tip));
        }
        let mut damaged: Runs = holes.iter().map(|hole| (hole.first_index, hole.last_index)).collect();
        let damaged_offsets = Damage::of(&Vec::from_iter(holes.iter().filter_map(Hole::offsets)));
        let other = damaged.is_empty() && contents.tip.chain != stretch.goal.chain;
        if stretch.base.index < stretch.file_base.index {
            damaged.insert(0, (stretch.base.index.next(), stretch.file_base.index));
        }
        let cursor = (Index(0), 0);
        Ok((!other).then_some(Source {
            file,
            resume,
            pages,
            damaged,
            damaged_offsets,
            indexes: contents.indexes,
            cursor,
        }))
    }

    /// The last entry of the damaged range that contains this one.
    fn damaged_from(&self, index: Index) -> Option<Index> {
        let at = self.damaged.partition_point(|(_, last)| *last < index);
        self.damaged.get(at).filter(|(first, _)| *first <= index).map(|(_, last)| *last)
    }

    /// Moves the cursor to the frame of an entry, and returns its header.
    fn seek(&mut self, index: Index) -> io::Result<Option<FrameHeader>> {
        let Some(indexed) = self.indexes.read().0.by_index(index) else { return Ok(None) };
        if !(indexed.index..=index).contains(&self.cursor.0) {
            self.cursor = (indexed.index, indexed.position.0);
        }
        loop {
            let (expected, position) = self.cursor;
            let Ok(header) = FrameHeader::parse(self.pages.get(position, FRAME_HEADER_BYTES)?) else {
                return Ok(None);
            };
            let end = position + header.frame_bytes();
            if header.index != expected || end > self.pages.length() {
                return Ok(None);
            }
            if expected == index {
                return Ok(Some(header));
            }
            self.cursor = (expected.next(), end);
        }
    }

    fn entry(&mut self, index: Index) -> io::Result<Option<(u32, Entry)>> {
        if self.damaged_from(index).is_some() {
            return Ok(None);
        }
        let Some(header) = self.seek(index)? else { return Ok(None) };
        let position = self.cursor.1 + FRAME_HEADER_BYTES as u64;
        let payload = self.pages.get(position, header.payload_len as usize)?;
        let intact = header.check_payload(payload);
        Ok(intact.then(|| (header.prev, header.entry(Bytes::copy_from_slice(payload)))))
    }
}
