//! Truncation: removes the last entries of a log, before a new leader overwrites them.
//!
//! First the journal releases the log, and the durable mark is lowered, durably.
//! Then the segments after the cut are removed, the newest first, and the `.idx`
//! file of the segment that is cut. Then the rest is overwritten. Until that, the old entries are there, all of them or fewer,
//! but never a mixture.

use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::Index;

use super::Log;
use super::roll::Next;
use crate::contents::Contents;
use crate::pages::{From, Pages};
use crate::producers::ProducerFold;
use crate::rewind::rewind;
use crate::scan::{ScanError, scan};
use crate::segment::{Active, SEGMENT_HEADER_BYTES, Sealed, SegmentHeader};
use crate::shared::Segments;
use crate::{Discard, Fatal, File, OpenMode, Tip, footer, paths};

/// A truncation that waits for a round.
pub(crate) struct Cut {
    /// The first index to remove.
    pub(crate) from: Index,
    target: Target,
    /// Files to remove first: the segments after the cut, beginning with the newest, and the index file of the segment that is
    /// cut.
    pub(super) files: Vec<Vec<PathBuf>>,
    /// The removed entries, if they are copied to the discarded logs before that.
    pub(super) kept: Option<Discard>,
}

/// How [`Log::truncate`] removes entries.
#[derive(Debug, Clone, Copy, Default)]
pub struct Truncation {
    /// Whether it fails if the remaining part of the segment is damaged.
    pub must_be_intact: bool,
    /// Whether the removed records may have been acknowledged, and are therefore kept among the discarded logs.
    pub keeps_records: bool,
}

enum Target {
    /// The cut is in the active segment. These are the frames before it.
    Active(Box<Contents>),
    /// The cut is in a sealed segment, which becomes active again.
    Sealed(Box<Reopened>),
}

struct Reopened {
    sealed: Arc<Sealed>,
    file: Arc<dyn File>,
    contents: Contents,
    producers: ProducerFold,
}

impl Log {
    /// Removes the entries from an index on: waiting ones at once, written ones as soon as no durable mark covers them.
    ///
    /// It derives the state before them from the segment. If that `must_be_intact` but is damaged, the result is `false`, and
    /// the log must be opened again before anything is appended.
    ///
    /// # Errors
    /// The file system fails, or the index is before the log's first.
    pub fn truncate(&mut self, from: Index, how: Truncation) -> Result<bool, Fatal> {
        let Truncation { must_be_intact, keeps_records } = how;
        if from < self.start.first_index {
            return Err(
                self.broken(&format!("entry {from} lies before the log's first, {}", self.start.first_index))
            );
        }
        self.truncations += 1;
        while self.waiting.back().is_some_and(|entry| entry.index >= from) {
            if let Some(entry) = self.waiting.pop_back() {
                self.waiting_bytes -= super::frame_bytes(&entry);
            }
        }
        self.appended = self.tip_before(from)?;
        if from > self.written() {
            return Ok(true);
        }
        self.synced = self.synced.min(from.prev());
        if let Some(planned) = &mut self.planned {
            planned.limit_sync(from.prev());
        }
        self.indexing.cancel();
        if must_be_intact && let Some(first) = self.missing_segment_at(from) {
            self.shared.damaged_entries().note(first);
            return Ok(false);
        }

        let mut cut = self.cut_at(from)?;
        let remaining = match &cut.target {
            Target::Active(contents) => contents,
            Target::Sealed(reopened) => &reopened.contents,
        };
        if must_be_intact && (remaining.tip.index != from.prev() || !remaining.holes.is_empty()) {
            self.shared.damaged_entries().note(remaining.first_index());
            return Ok(false);
        }
        self.appended = remaining.tip;
        let removes_records = remaining.tip.next_offset < self.active.contents.tip.next_offset;
        if removes_records && (keeps_records || self.is_keeping_records()) {
            cut.kept = Some(self.frames_after(from, remaining.end));
        }
        let waits = self.mark.recorded >= from || !cut.files.is_empty() || self.is_journaled();
        let waits = waits || cut.kept.is_some();
        self.cut = Some(cut);
        if !waits {
            self.carry_out_cut()?;
        }
        Ok(true)
    }

    /// The first entry of the sealed segment that has this one, if its file is gone.
    fn missing_segment_at(&self, index: Index) -> Option<Index> {
        let segments = self.shared.segments();
        let sealed = segments.sealed_at(index)?;
        let exists = self.fs.exists(&paths::segment_path(&self.dir, sealed.header.sequence));
        exists.is_ok_and(|exists| !exists).then(|| sealed.base.index.next())
    }

    /// Whether a truncation has yet to copy its records to the discarded logs.
    pub fn is_keeping_records(&self) -> bool {
        self.cut.as_ref().is_some_and(|cut| cut.kept.is_some())
    }

    /// The frames from the entry `from` on, which is at `position` in its segment.
    fn frames_after(&self, from: Index, mut position: u64) -> Discard {
        let segments = self.shared.segments();
        let sealed = segments.sealed.iter().filter(|sealed| sealed.tip.index >= from);
        let ends = sealed.map(|sealed| (sealed.header.sequence, sealed.end));

        let mut copied = Vec::new();
        for (sequence, end) in ends.chain([(self.active.sequence, self.active.contents.end)]) {
            copied.push((sequence, position..end));
            position = SEGMENT_HEADER_BYTES;
        }
        Discard::Segments { generation: self.start.generation, moved: Vec::new(), copied }
    }

    /// The end of the entry before `from`, if that is still waiting. Otherwise the value does not matter, because the caller
    /// replaces it.
    fn tip_before(&self, from: Index) -> Result<Tip, Fatal> {
        let written = match &self.cut {
            Some(Cut { target: Target::Active(contents), .. }) => contents.tip,
            Some(Cut { target: Target::Sealed(reopened), .. }) => reopened.contents.tip,
            None => self.active.contents.tip,
        };
        let tip = self.waiting.back().map_or(written, |entry| Tip {
            index: entry.index,
            term: entry.term,
            next_offset: entry.next_offset(),
            append_time: entry.append_time,
            chain: written.chain,
        });
        if tip.index < from.prev() {
            return Err(self.broken(&format!("entry {from} does not follow entry {}", tip.index)));
        }
        Ok(tip)
    }

    fn cut_at(&self, from: Index) -> Result<Cut, Fatal> {
        let broken =
            |error: ScanError| self.broken(&format!("reading before a cut at entry {from}: {error}"));
        let segments = self.shared.segments();
        let Some(sealed) = segments.sealed_at(from) else {
            let contents = self.active.contents_before(from).map_err(broken)?;
            let index = paths::index_path(&self.dir, self.active.sequence);
            let files = if self.active.may_have_indexed(from) { vec![vec![index]] } else { Vec::new() };
            return Ok(Cut { from, target: Target::Active(Box::new(contents)), files, kept: None });
        };
        let sequence = sealed.header.sequence;
        let last = match &self.next {
            Next::Ready(next) => next.sequence,
            _ => self.active.sequence,
        };
        let files = (sequence + 1..=last.max(self.active.sequence + 1))
            .rev()
            .map(|other| vec![paths::segment_path(&self.dir, other), paths::index_path(&self.dir, other)])
            .chain([vec![paths::index_path(&self.dir, sequence)]])
            .collect();
        let reopened = self.reopen(&segments, sealed.clone(), from).map_err(broken)?;
        Ok(Cut { from, target: Target::Sealed(Box::new(reopened)), files, kept: None })
    }

    fn reopen(&self, segments: &Segments, sealed: Arc<Sealed>, from: Index) -> Result<Reopened, ScanError> {
        let path = paths::segment_path(&self.dir, sealed.header.sequence);
        let file = self.fs.open(&path, OpenMode::ReadWrite)?;
        let before = segments.sealed.iter().rfind(|other| other.header.sequence < sealed.header.sequence);
        let mut producers = match before {
            Some(before) => before.footer(&*self.fs, &self.dir),
            None => None,
        }
        .map(|contents| contents.producers);
        if producers.is_none() && before.is_some() {
            // The index file of the segment before is gone. What this segment's index file knows of earlier producers is all
            // that is left.
            producers = footer::read(&*self.fs, &self.dir, &sealed.header).map(|contents| {
                let mut known = ProducerFold::default();
                let first = sealed.base.index.next();
                contents
                    .producers
                    .batches()
                    .into_iter()
                    .filter(|b| b.index < first)
                    .for_each(|b| known.push(b));
                known
            });
        }
        let before_first = || match &self.producers_before {
            Some(before) => Some(before.producers.read(&*self.fs, &self.dir)),
            None => {
                let before = SegmentHeader { sequence: 0, ..sealed.header };
                footer::read(&*self.fs, &self.dir, &before).map(|contents| contents.producers)
            }
        };
        let producers = producers.or_else(before_first).unwrap_or_default();
        let whole = sealed.footer(&*self.fs, &self.dir);
        if let Some(contents) = whole.and_then(|whole| rewind(&file, &whole, from)) {
            return Ok(Reopened { sealed, file, contents, producers });
        }
        let mut contents = Contents::empty(sealed.base, producers.clone());
        let mut pages = Pages::new(file.clone(), From::Cache)?;
        scan(&mut pages, &mut contents, from.prev(), Some(from))?;
        Ok(Reopened { sealed, file, contents, producers })
    }

    /// Truncates the log. Nothing on the disk refers to the removed entries any more, and the next write overwrites them.
    pub(super) fn carry_out_cut(&mut self) -> Result<(), Fatal> {
        let Some(cut) = self.cut.take() else { return Ok(()) };
        match cut.target {
            Target::Active(contents) => {
                self.active.cut(*contents);
                self.publish_active();
            }
            Target::Sealed(reopened) => self.reactivate(*reopened)?,
        }
        // A reader of the removed entries can notice this before they are overwritten.
        self.shared.note_cut();
        self.active.clear_rest().map_err(|error| Fatal::file("write", &self.active.path, error))?;
        self.terms.retain(|&(first, _)| first < cut.from);
        let next_offset = self.active.contents.tip.next_offset;
        self.shared.damage().forget_from(next_offset);
        self.shared.damaged_entries().cut(cut.from, next_offset);
        self.roll = false;
        self.advance()
    }

    fn reactivate(&mut self, reopened: Reopened) -> Result<(), Fatal> {
        let Reopened { sealed, file, contents, producers } = reopened;
        let sequence = sealed.header.sequence;
        let path = paths::segment_path(&self.dir, sequence);
        let wrong = |error| Fatal::file("truncation", &path, error);
        // Brokers of commit `3830496` sealed segments that still contained truncated frames.
        let rest = Pages::new(file.clone(), From::Cache).and_then(|mut pages| pages.end_of_rest(sealed.end));
        let written_end = rest.map_err(wrong)?;
        let file = (sequence, path.clone(), file);
        self.active = Active::new(file, contents, producers, self.limit(), written_end).map_err(wrong)?;
        self.next = Next::None;
        self.indexing.retain_sealed(|other| other < sequence);
        let segments = self.shared.segments();
        for gone in segments.sealed.iter().filter(|other| other.header.sequence >= sequence) {
            self.shared.forget(gone.header.sequence);
        }
        self.shared.publish(Segments {
            sealed: segments
                .sealed
                .iter()
                .filter(|other| other.header.sequence < sequence)
                .cloned()
                .collect(),
            active: self.active.live.clone(),
            log_start: segments.log_start,
        });
        Ok(())
    }
}
