//! Reads a log from the disk, past the cache, to find damage before a reader does.
//!
//! The frames must lead from the chain value before the segment to the one after it. Damage is only noted here. The repair
//! looks at it again, so it does no harm if a segment changed while it was read.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use caudal_broker_base::ids::{Index, Offset};

use super::clean::Source;
use super::contents::Contents;
use super::damage::Hole;
use super::pages::{From, Pages};
use super::producers::ProducerFold;
use super::scan::{ScanError, scan};
use super::segment::{SEGMENT_HEADER_BYTES, SegmentHeader};
use super::{OpenMode, Reader, Tip, paths};

/// Limits how fast a scrub reads.
pub trait Pace: Send + Sync {
    /// Waits until `bytes` may be read.
    ///
    /// # Errors
    /// The scrub must stop.
    fn before(&self, bytes: usize) -> io::Result<()>;
}

/// The result for one segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scrubbed {
    /// Its number.
    pub sequence: u64,
    /// The number of damaged places in it.
    pub damaged: usize,
}

/// What a segment must hold.
struct Part {
    sequence: u64,
    base: Tip,
    /// The position after its last frame.
    end: u64,
    last_index: Index,
    next_offset: Offset,
    /// The chain value of its last frame; `None` if the segment may still grow.
    chain: Option<u32>,
}

impl Reader {
    /// Reads the first segment whose number is above `after`. The active segment is read as far as it is written. Damage is
    /// [noted](super::Log::is_damaged). `None` if there is no further segment.
    ///
    /// # Errors
    /// The file system fails, or `pace` stops the scrub.
    pub fn scrub(&self, after: u64, pace: &Arc<dyn Pace>) -> io::Result<Option<Scrubbed>> {
        loop {
            let cuts = self.shared().cuts();
            let Some(part) = self.part_behind(after) else { return Ok(None) };
            let sequence = part.sequence;
            let holes = self.holes(&part, pace)?;
            if holes.is_empty() || self.part_behind(after).is_none_or(|part| part.sequence != sequence) {
                // What retention or a truncation has removed meanwhile no longer belongs to the log.
                return Ok(Some(Scrubbed { sequence, damaged: 0 }));
            }
            if self.shared().cuts() != cuts {
                // Other entries may have replaced those that seem damaged. Only another read can tell.
                continue;
            }

            for hole in &holes {
                self.mark(hole.first_index, hole.first_offset, hole.next_offset);
            }
            return Ok(Some(Scrubbed { sequence, damaged: holes.len() }));
        }
    }

    /// Scrubs the segment or the clean file from which an offset is read, and returns the offset after it. Damage is noted. `None`
    /// if this replica does not have the offset yet.
    ///
    /// # Errors
    /// As [`Reader::scrub`].
    pub fn scrub_offset(&self, offset: Offset, pace: &Arc<dyn Pace>) -> io::Result<Option<Offset>> {
        let segments = self.shared().segments();
        let layout = Arc::clone(&self.shared().clean.layout());
        if offset < layout.local_start {
            return Ok(Some(layout.local_start));
        }
        let until = match layout.source(offset) {
            Source::File(_) => return Ok(self.scrub_clean(offset, pace)?.map(|(next, _)| next)),
            Source::Missing(_) | Source::Remote => return Ok(None),
            Source::Segments { until } => until,
        };

        let (sequence, next) = match segments.sealed.iter().find(|sealed| sealed.tip.next_offset > offset) {
            Some(sealed) => (sealed.header.sequence, sealed.tip.next_offset),
            None => (segments.active.sequence, segments.active.next_offset()),
        };
        self.scrub(sequence - 1, pace)?;
        Ok(Some(next.min(until)).filter(|next| *next > offset))
    }

    /// Whether the log lacks records that it must fetch from another replica.
    pub fn lacks_records(&self) -> bool {
        !self.shared().missing().is_empty()
    }

    /// Whether the log has been opened again. Damage that this reader finds from now on is not repaired.
    pub fn is_superseded(&self) -> bool {
        self.shared().is_superseded.load(Ordering::SeqCst)
    }

    /// The number of the active segment.
    pub fn newest_segment(&self) -> u64 {
        self.shared().segments().active.sequence
    }

    fn part_behind(&self, after: u64) -> Option<Part> {
        let segments = self.shared().segments();
        if let Some(sealed) = segments.sealed.iter().find(|sealed| sealed.header.sequence > after) {
            return Some(Part {
                sequence: sealed.header.sequence,
                base: sealed.base,
                end: sealed.end,
                last_index: sealed.tip.index,
                next_offset: sealed.tip.next_offset,
                chain: Some(sealed.tip.chain),
            });
        }
        let (sequence, live) = (segments.active.sequence, segments.live());
        (sequence > after).then_some(Part {
            sequence,
            base: live.base,
            end: live.end,
            last_index: live.last_index,
            next_offset: live.next_offset,
            chain: None,
        })
    }

    /// The damage in the file of a segment.
    fn holes(&self, part: &Part, pace: &Arc<dyn Pace>) -> io::Result<Vec<Hole>> {
        let first = Hole {
            first_index: part.base.index.next(),
            last_index: part.last_index,
            first_offset: part.base.next_offset,
            next_offset: part.next_offset,
        };
        let path = paths::segment_path(&self.shared().dir, part.sequence);
        let file = match self.shared().fs.open(&path, OpenMode::Direct) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![first]),
            Err(error) => return Err(error),
        };
        let mut pages = Pages::new(file, From::Cache)?.cut(part.end).paced(pace);
        let block = pages.get(0, SEGMENT_HEADER_BYTES as usize)?;
        let is_named = SegmentHeader::parse(block).is_ok_and(|header| header.sequence == part.sequence);
        let mut contents = Contents::empty(part.base, ProducerFold::default());
        match scan(&mut pages, &mut contents, part.last_index, None) {
            // The unreadable part begins after the last frame that can be read.
            Ok(_) | Err(ScanError::Unknown { .. }) => {}
            Err(ScanError::Io(error)) => return Err(error),
        }
        let mut holes = std::mem::take(&mut contents.holes);
        // A start counts the entries of missing segments to the segment before them, whose own frames may be intact.
        let lacks_entries = part.chain.is_some() && contents.tip.index < part.last_index;
        if contents.end < part.end || lacks_entries {
            let (first_index, first_offset) = (contents.tip.index.next(), contents.tip.next_offset);
            holes.push(Hole { first_index, first_offset, ..first });
        } else if holes.is_empty() && part.chain.is_some_and(|chain| chain != contents.tip.chain) {
            // The frames are intact, but they are not those that the log had.
            holes.push(first);
        }
        if !is_named && holes.is_empty() && first.first_index <= first.last_index {
            // Its records can be read, but the next start would not recognize the file as this segment.
            holes.push(Hole { next_offset: first.first_offset, ..first });
        }
        Ok(holes)
    }
}

#[cfg(test)]
mod tests;
