//! A quarantined log is not written until it has been repaired and opened again (ADR 73). Nothing can truncate it, so even its
//! uncommitted entries and its active segment can be rebuilt.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use caudal_broker_base::ids::Index;

use super::{Built, Stretch};
use crate::limits::SECTOR_BYTES;
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::{Discard, Log, LogStart, Reader, Tip, footer, paths};

impl Log {
    /// Quarantines a log that has just been opened, if it is damaged.
    pub fn quarantine(&mut self) {
        self.is_quarantined = self.is_damaged() && !self.lost_end;
    }

    /// Quarantines a log that is held for a recovery, even if it has no damage.
    pub fn quarantine_for_recovery(&mut self) {
        self.is_quarantined = true;
    }

    /// Whether the log ends below its durable mark.
    pub fn has_lost_end(&self) -> bool {
        self.lost_end
    }

    /// Adds the damage that was known before the log was opened again, because an opening does not read all entries.
    /// The readers of the previous log may have found some of it after that log was closed.
    pub fn inherit_damage(&self, previous: &Reader, repaired: Option<&Stretch>) {
        // First, so that every finding of a scrub is either inherited or read again.
        previous.shared().is_superseded.store(true, Ordering::SeqCst);
        self.shared.clean.inherit_damage(&previous.shared().clean);

        let damaged = previous.shared().damaged_entries().due(u64::MAX);
        let mut known = self.shared.damaged_entries();
        for index in damaged {
            let is_repaired = repaired.is_some_and(|stretch| stretch.contains(index));
            if !is_repaired && (self.start.first_index..=self.written()).contains(&index) {
                known.note(index);
            }
        }
    }

    pub fn is_quarantined(&self) -> bool {
        self.is_quarantined
    }

    /// Whether a bad sector may have cut entries off the end, after the durable mark. An interrupted write looks the same.
    pub fn may_be_cut_short(&self) -> bool {
        let end = self.active.contents.end;
        if self.active.has_rest() || self.active.allocated() <= end || self.next.is_ready() {
            return true;
        }
        // Only zeros follow. That proves something only if their sector still has the end of the last frame.
        let mut sector = [0; SECTOR_BYTES];
        let before_end = &mut sector[..end as usize % SECTOR_BYTES];
        let position = end - before_end.len() as u64;
        self.active.file.read_at(before_end, position).is_err() || before_end.iter().all(|byte| *byte == 0)
    }

    /// Whether the log must be opened again after a repair, to derive its terms, producers and transactions from all entries.
    pub fn reopens_after_repair(&self) -> bool {
        self.is_quarantined || self.had_holes
    }

    /// The first entry of each damaged run.
    pub fn damaged_indexes(&self) -> Vec<Index> {
        self.shared.damaged_entries().due(u64::MAX)
    }

    /// The stretch with the first damage, if it is due. Only there the end of the entry before it is certain.
    pub(super) fn first_damaged_stretch(&self, tick: u64) -> Option<Stretch> {
        let first = *self.damaged_indexes().first()?;
        let is_due = self.shared.damaged_entries().due(tick).first() == Some(&first);
        self.stretch_with(first).filter(|_| is_due)
    }

    /// The stretch that becomes the first segment if the log adopts another replica's start.
    pub fn stretch_from(&self, start: &LogStart) -> Option<Stretch> {
        let stretch = self.stretch_with(start.first_index)?;
        Some(Stretch { base: Tip::before(start), ..stretch })
    }

    /// The files of the segments before a stretch.
    pub fn files_before(&self, stretch: &Stretch) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for sealed in &self.shared.segments().sealed {
            let sequence = sealed.header.sequence;
            if sequence < stretch.sequence() {
                files.push(paths::segment_path(&self.dir, sequence));
                files.push(paths::index_path(&self.dir, sequence));
            }
        }
        files
    }

    /// The entries that leave the log when a stretch becomes its first segment.
    pub fn entries_before(&self, stretch: &Stretch) -> Discard {
        let mut copied = Vec::new();
        if stretch.file_base.index < stretch.base.index {
            copied.push((stretch.sequence(), SEGMENT_HEADER_BYTES..stretch.end.unwrap_or(u64::MAX)));
        }
        Discard::Segments { generation: self.start.generation, moved: self.files_before(stretch), copied }
    }

    /// The files of the sealed segments that have only entries before another replica's start, and only records that were trimmed.
    pub fn trimmed_files(&self, start: &LogStart) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for sealed in &self.shared.segments().sealed {
            if sealed.tip.index < start.first_index && sealed.tip.next_offset <= start.log_start {
                files.push(paths::segment_path(&self.dir, sealed.header.sequence));
                files.push(paths::index_path(&self.dir, sealed.header.sequence));
            }
        }
        files
    }

    /// Writes the index file of an installed segment, so that the shard does not have to scan it when it opens the log again.
    pub fn index_installed(&self, stretch: &Stretch, built: &Built) {
        if built.has_all_producers {
            footer::write(&*self.fs, &self.dir, &stretch.header, &built.contents);
        }
    }
}
