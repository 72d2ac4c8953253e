//! Rebuilds segments that are damaged or missing.
//!
//! A frame depends only on its entry and the frame before it, and the chain values before and after a sealed segment are known.
//! So the entries may come from the old file, the cache or another replica: if the new frames lead from the first value to the
//! last, the new file holds what the log held. It is written beside the old one, synced, and renamed to take its place
//! ([`super::Job::Install`]). Readers of the old file keep it.

mod damaged_entries;
mod lost_entries;
mod sources;

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, Term};

pub(super) use self::damaged_entries::DamagedEntries;
use self::lost_entries::replacements;
use self::sources::Sources;
use super::contents::Contents;
use super::gather::Gather;
use super::outcomes::Outcome;
use super::producers::{ProducerFold, ProducerFrame};
use super::recovery::is_misplaced;
use super::segment::{Sealed, SegmentHeader};
use super::shared::{Segments, Shared};
use super::{Entry, FRAME_HEADER_BYTES, File, Hole, Log, OffsetRange, OpenMode, Reader, Tip, paths};

/// How many bytes are collected for one write.
const WRITE_BYTES: u64 = 1024 * 1024;

/// The part of a log that one sealed file holds, or held.
#[derive(Debug, Clone, Copy)]
pub struct Stretch {
    header: SegmentHeader,
    /// The end of the entry before its first one.
    base: Tip,
    /// The end of its last entry.
    goal: Tip,
    /// The end of its frames in the file, if it is known.
    end: Option<u64>,
}

impl Stretch {
    /// The number of its file.
    pub fn sequence(&self) -> u64 {
        self.header.sequence
    }

    /// Its offsets: the first, and the one after the last.
    pub fn offsets(&self) -> (Offset, Offset) {
        (self.base.next_offset, self.goal.next_offset)
    }
}

/// The state of a repair.
#[derive(Debug)]
pub enum Progress {
    /// Nothing is wrong with the file.
    Whole,
    /// These entries are needed, including both ends. Continue with [`Rebuild::go_on`].
    Lacks(Box<Rebuild>, (Index, Index)),
    /// The new file is complete and durable. It can be installed.
    Built(Built),
    /// The file that was built from these entries does not hold what the log held.
    Differs(Box<Rebuild>),
    /// Some entries could not be read, but a later start may find them: they must not be replaced.
    Unread(Box<Rebuild>),
}

/// A new file that can be installed.
#[derive(Debug)]
pub struct Built {
    sealed: Box<Sealed>,
    /// The terms that begin in it, each with its first index.
    terms: Vec<(Index, Term)>,
    producers: ProducerFold,
}

impl Built {
    /// The terms that begin in the file, each with its first index.
    pub fn terms(&self) -> &[(Index, Term)] {
        &self.terms
    }
}

/// Adds the terms of repaired entries to those of a log; both lists have the first index of each term. A start takes entries that
/// it cannot read to have the term of the entry before them, which may be too low.
pub fn correct_terms(known: &mut Vec<(Index, Term)>, found: &[(Index, Term)]) {
    for &(first, term) in found {
        let at = known.partition_point(|(begins, _)| *begins < first);
        let not_above = known[at..].partition_point(|(_, later)| *later <= term);
        if known[..at].last().is_none_or(|(_, before)| *before < term) {
            known.splice(at..at + not_above, [(first, term)]);
        }
    }
}

/// A new file that is being written.
pub struct Rebuild {
    shared: Arc<Shared>,
    stretch: Stretch,
    sources: Sources,
    file: Option<Arc<dyn File>>,
    contents: Contents,
    gather: Gather,
    /// Entries that no replica has, each with its term.
    lost: Vec<(Index, Term)>,
    /// How far the positions in the old file differ from those in the new one, because the replacements of lost entries have
    /// another length.
    shift: i64,
}

impl Reader {
    /// Looks at what is left of a stretch, and begins to rebuild it.
    ///
    /// # Errors
    /// The file system fails.
    pub fn repair(&self, stretch: Stretch) -> io::Result<Progress> {
        let shared = self.shared();
        let sources = Sources::open(shared, &stretch)?;
        if !sources.are_damaged() {
            return Ok(Progress::Whole);
        }
        let rebuild = Box::new(Rebuild {
            shared: Arc::clone(shared),
            stretch,
            file: None,
            contents: Contents::empty(stretch.base, ProducerFold::default()),
            gather: Gather::default(),
            sources,
            lost: Vec::new(),
            shift: 0,
        });
        // Nothing is written until another replica has sent what is missing here.
        match rebuild.sources.lacking() {
            Some(run) => Ok(Progress::Lacks(rebuild, run)),
            None => rebuild.go_on(&[]),
        }
    }
}

impl Rebuild {
    /// Continues with entries of another replica, in ascending order.
    ///
    /// # Errors
    /// The file system fails; then nothing is left of the new file.
    pub fn go_on(mut self: Box<Self>, received: &[Entry]) -> io::Result<Progress> {
        match self.build(received) {
            Ok(Some(run)) => Ok(Progress::Lacks(self, run)),
            Ok(None) if self.has_old_content() => match self.finish() {
                Ok(()) => {
                    let sealed = Box::new(Sealed::new(self.stretch.header, &self.contents));
                    let Contents { terms, mut producers, .. } = self.contents;
                    // A producer that has been forgotten since its marker must not return with an open transaction.
                    let reader = Reader::new(self.shared);
                    let end = self.stretch.goal.next_offset;
                    producers.forget_ended(|id| {
                        matches!(reader.outcome(id, end), Ok(Some(Outcome::Marker { .. })))
                    });
                    Ok(Progress::Built(Built { sealed, terms, producers }))
                }
                Err(error) => Err(self.fail(error)),
            },
            Ok(None) => Ok(Progress::Differs(self)),
            Err(error) => Err(self.fail(error)),
        }
    }

    /// Continues without the needed entries, because no replica will ever have them. Other entries replace them.
    ///
    /// # Errors
    /// Like [`Rebuild::go_on`].
    pub fn go_on_without(mut self: Box<Self>, lost: Vec<(Index, Term)>) -> io::Result<Progress> {
        let Shared { fs, dir, .. } = &*self.shared;
        let misplaced = is_misplaced(&**fs, dir, &self.stretch.header).map_err(|error| self.fail(error))?;
        if misplaced || self.sources.are_unreadable() {
            return Ok(Progress::Unread(self));
        }
        self.lost = lost;
        self.go_on(&[])
    }

    /// The path of the new file, if there is one. It must be removed if the repair stops here.
    pub fn unfinished(&self) -> Option<PathBuf> {
        self.file.as_ref().map(|_| self.path())
    }

    /// Adds frames until the stretch is complete, or returns the entries that are needed next.
    fn build(&mut self, received: &[Entry]) -> io::Result<Option<(Index, Index)>> {
        while self.contents.tip.index < self.stretch.goal.index {
            let tip = self.contents.tip;
            let next = tip.index.next();
            let position = self.old_position();
            let entry = match self.sources.entry(&tip, position)? {
                Some(entry) => entry,
                None => match received.binary_search_by_key(&next, |entry| entry.index) {
                    Ok(at) => received[at].clone(),
                    Err(_) if self.lost.first().is_some_and(|(first, _)| *first == next) => {
                        self.replace_lost()?;
                        continue;
                    }
                    Err(_) => {
                        self.write()?;
                        return Ok(self.sources.run_with(next));
                    }
                },
            };
            let header = self.gather.push(&entry, tip.chain);
            if !tip.is_followed_by(&header) {
                return Ok(None);
            }
            self.contents.push(&header, &entry.payload);
            if self.gather.bytes() >= WRITE_BYTES {
                self.write()?;
            }
        }
        Ok(None)
    }

    /// The position of the next frame in the old file.
    fn old_position(&self) -> u64 {
        self.contents.end.saturating_add_signed(self.shift)
    }

    /// Adds the replacements for the lost entries, which come next.
    fn replace_lost(&mut self) -> io::Result<()> {
        let (lost, before) = (std::mem::take(&mut self.lost), self.contents.tip);
        let last = lost.last().map_or(before.index, |(last, _)| *last);
        let position = self.old_position();
        let (after, position) = match self.sources.behind(&before, position, last)? {
            Some(found) => found,
            // The lost entries are the last of the stretch.
            None if last == self.stretch.goal.index => (self.stretch.goal, 0),
            None => return Err(io::Error::other("the entry after the lost ones no longer exists")),
        };
        for entry in replacements(before, after, lost) {
            let header = self.gather.push(&entry, self.contents.tip.chain);
            self.contents.push(&header, &entry.payload);
            if self.gather.bytes() >= WRITE_BYTES {
                self.write()?;
            }
        }
        self.shift = position.cast_signed() - self.contents.end.cast_signed();
        Ok(())
    }

    /// Whether the new file holds what the log held. The last chain value depends on every frame.
    fn has_old_content(&self) -> bool {
        let known = |tip: &Tip| (tip.index, tip.next_offset, tip.chain);
        known(&self.contents.tip) == known(&self.stretch.goal)
    }

    fn path(&self) -> PathBuf {
        paths::unfinished(&paths::segment_path(&self.shared.dir, self.stretch.sequence()))
    }

    fn write(&mut self) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => Arc::clone(file),
            None => {
                let path = self.path();
                if self.shared.fs.exists(&path)? {
                    self.shared.fs.remove_file(&path)?;
                }
                let file = self.shared.fs.open(&path, OpenMode::CreateNew)?;
                self.file = Some(Arc::clone(&file));
                file.write_at(&[IoSlice::new(&self.stretch.header.to_block())], 0)?;
                file
            }
        };
        file.write_at(&self.gather.slices(), self.contents.end - self.gather.bytes())?;
        self.gather.clear();
        Ok(())
    }

    fn finish(&mut self) -> io::Result<()> {
        self.write()?;
        let Some(file) = &self.file else { return Ok(()) };
        file.allocate(self.contents.end + FRAME_HEADER_BYTES as u64)?;
        file.sync()
    }

    fn fail(&self, error: io::Error) -> io::Error {
        if let Some(path) = self.unfinished() {
            // The next attempt would remove the file anyway.
            let _ = self.shared.fs.remove_file(&path);
        }
        error
    }
}

impl std::fmt::Debug for Rebuild {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rebuild").field("stretch", &self.stretch).finish_non_exhaustive()
    }
}

impl Log {
    /// Adds the damage that was found when the log was opened.
    pub fn note_holes(&self, holes: &[Hole]) {
        let mut damaged = self.shared.damaged_entries();
        holes.iter().for_each(|hole| damaged.note_hole(*hole));
    }

    /// Whether a pending repair may reveal batches of producers that the log does not know.
    pub fn awaits_hidden_batches(&self) -> bool {
        self.shared.damaged_entries().awaits_hidden_batches()
    }

    /// Whether any entry is known to be damaged.
    pub fn is_damaged(&self) -> bool {
        !self.shared.damaged_entries().is_empty()
    }

    /// The damaged records that no responding replica has.
    pub fn lost(&self) -> Vec<OffsetRange> {
        self.shared.damaged_entries().lost().to_vec()
    }

    /// The first damaged stretch that is due for repair. All its entries must be at or below `committed`, so that none of them
    /// is ever truncated. If the damage is in the active segment, that is sealed first.
    pub fn damaged_stretch(&mut self, committed: Index, tick: u64) -> Option<Stretch> {
        let segments = self.shared.segments();
        self.note_damaged_offsets(&segments);
        let due = self.shared.damaged_entries().due(tick);
        for index in due {
            match self.stretch_of(&segments, index) {
                Some(stretch) if stretch.goal.index <= committed => return Some(stretch),
                Some(_) => {}
                None if index > segments.active.base.index => {
                    self.roll = !self.active.contents.is_empty();
                }
                None => {}
            }
        }
        None
    }

    /// Makes sure that a repair looks at each segment where damaged offsets begin, because readers wait for that. A range can
    /// reach beyond the segment in which it was found, if the file holds frames of a later one.
    fn note_damaged_offsets(&self, segments: &Segments) {
        for range in self.damage() {
            let (base, tip) = match segments.sealed_with(range.first) {
                Some(sealed) => (sealed.base, sealed.tip),
                None => (self.active.contents.base, self.active.contents.tip),
            };
            let mut damaged = self.shared.damaged_entries();
            let is_inside = (base.next_offset..tip.next_offset).contains(&range.first);
            if is_inside && damaged.between(base.index, tip.index).is_empty() {
                damaged.note(base.index.next());
            }
        }
    }

    /// Whether an `.idx` file with these contents would list all known damage in them. The next start will trust the file.
    pub(super) fn lists_all_damage(&self, contents: &Contents) -> bool {
        let known = self.shared.damaged_entries().between(contents.base.index, contents.tip.index);
        known.iter().all(|index| contents.holes.iter().any(|hole| hole.first_index == *index))
    }

    /// The sealed segment that holds an entry, or the missing segment that held it; `None` for the active one.
    fn stretch_of(&self, segments: &Segments, index: Index) -> Option<Stretch> {
        let at = segments.sealed.partition_point(|sealed| sealed.tip.index < index);
        let before = at.checked_sub(1).map(|at| &segments.sealed[at]);
        let found = segments.sealed.get(at);
        if let Some(sealed) = found.filter(|sealed| sealed.base.index < index) {
            return Some(Stretch {
                header: sealed.header,
                base: sealed.base,
                goal: sealed.tip,
                end: Some(sealed.end),
            });
        }
        let (goal, behind) = match found {
            Some(sealed) => (sealed.base, sealed.header.sequence),
            None => (segments.active.base, self.active.sequence),
        };
        let base = before.map_or_else(|| Tip::before(&self.start), |before| before.tip);
        let sequence = behind - 1;
        let free = sequence > before.map_or(0, |before| before.header.sequence);
        (free && base.index < index && index <= goal.index).then(|| Stretch {
            header: self.header(sequence),
            base,
            goal,
            end: None,
        })
    }

    /// No responding replica has the missing entries of a stretch. It is left alone until tick `until`, and readers get an
    /// error. Returns the records that are lost with it.
    pub fn give_up(&self, stretch: &Stretch, until: u64) -> Vec<OffsetRange> {
        let (first, next) = stretch.offsets();
        let ranges = self.damage();
        let mut damaged = self.shared.damaged_entries();
        damaged.put_off(stretch.base.index, stretch.goal.index, until);
        let inside = ranges.into_iter().filter(|range| range.last >= first && range.first < next);
        damaged.lose_all(inside)
    }

    /// The entries in this range, which includes both ends, each with its term.
    pub fn with_terms(&self, (first, last): (Index, Index)) -> Vec<(Index, Term)> {
        (first.0..=last.0).map(|index| (Index(index), self.term_of(Index(index)))).collect()
    }

    /// This log will not be repaired, so everything damaged is lost. Returns the records that did not count as lost before.
    pub fn give_up_all(&self) -> Vec<OffsetRange> {
        let damaged = self.damage();
        self.shared.damaged_entries().lose_all(damaged)
    }

    /// A stretch could not be examined. It is left alone until tick `until`, and readers wait.
    pub fn put_off(&self, stretch: &Stretch, until: u64) {
        self.shared.damaged_entries().put_off(stretch.base.index, stretch.goal.index, until);
    }

    /// Another replica responds again, and may have what was given up.
    pub fn try_repairs_again(&self) {
        self.shared.damaged_entries().try_again();
    }

    /// Notes that a stretch is intact.
    pub fn is_whole(&self, stretch: &Stretch) {
        // Readers may have met the damage in a file that had this name before.
        self.shared.forget(stretch.sequence());
        let (first, next) = stretch.offsets();
        self.shared.damage().heal(first, next);
        let mut damaged = self.shared.damaged_entries();
        damaged.heal(stretch.base.index, stretch.goal.index);
        damaged.find(first, next);
    }

    /// Notes that a rebuilt file was installed. Returns the producers' latest batches and markers that damage had hidden.
    pub fn installed(&mut self, stretch: &Stretch, built: Built) -> Vec<ProducerFrame> {
        let Built { sealed, terms, producers } = built;
        let was_hidden = |index| self.shared.damaged_entries().was_hidden(index);
        let found = self.active.base_producers.add_repaired(&producers, was_hidden);
        self.active.contents.producers.add_repaired(&producers, was_hidden);
        // The next start takes the producers from the newest index file.
        self.roll |= !found.is_empty() && !self.active.contents.is_empty();
        let (sequence, tip) = (sealed.header.sequence, sealed.tip);
        correct_terms(&mut self.terms, &terms);
        self.shared.forget(sequence);
        if tip.index < self.start.first_index {
            // Retention has removed the segment in the meantime.
            self.removals.push(paths::segment_path(&self.dir, sequence));
            return found;
        }
        let segments = self.shared.segments();
        let mut all = segments.sealed.clone();
        match all.binary_search_by_key(&sequence, |other| other.header.sequence) {
            Ok(at) => all[at] = Arc::from(sealed),
            Err(at) => all.insert(at, Arc::from(sealed)),
        }
        // The segment after a missing file knew only the chain value before it.
        for after in all.iter_mut().filter(|after| after.base.index == tip.index && after.base != tip) {
            *after = Arc::new(Sealed { base: tip, ..after.as_ref().clone() });
        }
        if self.active.contents.base.index == tip.index {
            self.active.contents.base = tip;
        }
        let (active, log_start) = (segments.active.clone(), segments.log_start);
        self.shared.publish(Segments { sealed: all, active, log_start });
        self.is_whole(stretch);
        found
    }
}

#[cfg(test)]
mod tests;
