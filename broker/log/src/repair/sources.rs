//! What is left of a segment: its file as the disk and as the cache have it, or an open file that has lost its name.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Index;

use super::Stretch;
use crate::contents::Contents;
use crate::pages::{From, Pages};
use crate::producers::ProducerFold;
use crate::scan::{ScanError, scan};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::shared::Shared;
use crate::{Entry, FRAME_HEADER_BYTES, File, FrameHeader, OpenMode, Tip, paths};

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
    pages: Pages,
    damaged: Runs,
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
                Ok(file) => match Source::look(file, stretch)? {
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
                files.extend(open.map(|file| Source::look(file, stretch)).transpose()?.flatten());
            }
        }
        Ok(Sources { files, unnamed, all: (stretch.base.index.next(), stretch.goal.index) })
    }

    /// Whether the file must be rebuilt.
    pub(super) fn are_damaged(&self) -> bool {
        self.unnamed || self.files.iter().any(|source| !source.damaged.is_empty())
    }

    /// Whether the disk cannot read a part of them. After the file system is mounted again, it may be able to.
    pub(super) fn are_unreadable(&self) -> bool {
        self.files.iter().any(|source| !source.pages.unreadable().is_empty())
    }

    /// The first range of entries that no copy has.
    pub(super) fn lacking(&self) -> Option<(Index, Index)> {
        let Some((first, others)) = self.files.split_first() else { return Some(self.all) };
        first.damaged.iter().find_map(|&(from, to)| {
            let mut next = from;
            // Another copy may have a part of the range.
            while next <= to {
                let last = others.iter().map(|other| other.damaged_from(next)).min();
                match last.unwrap_or(Some(to)) {
                    Some(last) => return Some((next, last.min(to))),
                    None => next = next.next(),
                }
            }
            None
        })
    }

    /// The range of damaged entries that starts with this one; `None` if no copy was damaged there.
    pub(super) fn run_with(&self, index: Index) -> Option<(Index, Index)> {
        if self.files.is_empty() {
            return Some((index, self.all.1));
        }
        self.files.iter().filter_map(|source| source.damaged_from(index)).min().map(|last| (index, last))
    }

    /// For a damaged range that begins after `tip`, at `position`, and ends with the entry `last`: the end of that entry, and
    /// the position of the next frame. `None` if no file has anything after the range.
    pub(super) fn behind(&mut self, tip: &Tip, position: u64, last: Index) -> io::Result<Option<(Tip, u64)>> {
        for source in &mut self.files {
            let mut contents = Contents { end: position, ..Contents::empty(*tip, ProducerFold::default()) };
            match scan(&mut source.pages, &mut contents, last, Some(last.next())) {
                Ok(_) | Err(ScanError::Unknown { .. }) => {}
                Err(ScanError::Io(error)) => return Err(error),
            }
            if contents.tip.index == last {
                return Ok(Some((contents.tip, contents.end)));
            }
        }
        Ok(None)
    }

    /// The intact entry after `tip`, whose frame begins at `position`; `None` if it is damaged in every copy.
    pub(super) fn entry(&mut self, tip: &Tip, position: u64) -> io::Result<Option<Entry>> {
        for source in &mut self.files {
            if let Some(entry) = entry_at(&mut source.pages, tip, position)? {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }
}

impl Source {
    /// `None` if the file is intact but holds other entries than the log did.
    fn look(file: Arc<dyn File>, stretch: &Stretch) -> io::Result<Option<Source>> {
        let mut pages = Pages::new(file, From::Cache)?.cut(stretch.end.unwrap_or(u64::MAX));
        let goal = stretch.goal.index;
        let mut contents = Contents::empty(stretch.base, ProducerFold::default());
        match scan(&mut pages, &mut contents, goal, Some(goal.next())) {
            // The unreadable part begins after the last frame that can be read.
            Ok(_) | Err(ScanError::Unknown { .. }) => {}
            Err(ScanError::Io(error)) => return Err(error),
        }
        let mut damaged: Runs =
            contents.holes.iter().map(|hole| (hole.first_index, hole.last_index)).collect();
        if contents.tip.index < goal {
            damaged.push((contents.tip.index.next(), goal));
        }
        let other = damaged.is_empty() && contents.tip.chain != stretch.goal.chain;
        Ok((!other).then_some(Source { pages, damaged }))
    }

    /// The last entry of the damaged range that contains this one.
    fn damaged_from(&self, index: Index) -> Option<Index> {
        self.damaged.iter().find(|(first, last)| (*first..=*last).contains(&index)).map(|(_, last)| *last)
    }
}

fn entry_at(pages: &mut Pages, tip: &Tip, position: u64) -> io::Result<Option<Entry>> {
    let Ok(header) = FrameHeader::parse(pages.get(position, FRAME_HEADER_BYTES)?) else { return Ok(None) };
    if !tip.is_followed_by(&header) || position + header.frame_bytes() > pages.length() {
        return Ok(None);
    }
    let payload = pages.get(position + FRAME_HEADER_BYTES as u64, header.payload_len as usize)?;
    let intact = header.check_payload(payload);
    Ok(intact.then(|| header.entry(Bytes::copy_from_slice(payload))))
}
