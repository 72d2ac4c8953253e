//! Seals the active segment, and makes the prepared one active.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_base::trusted_time::Now;

use super::{Log, ProducersBefore};
use crate::contents::Contents;
use crate::limits::ZEROS_AHEAD_BYTES;
use crate::segment::{Active, Loaded, SEGMENT_HEADER_BYTES, Sealed};
use crate::shared::Segments;
use crate::{EarlierProducers, Fatal, Fs, LogStart, OpenMode, footer, is_no_space, paths};

/// The segment after the active one.
pub(crate) enum Next {
    /// Not requested yet.
    None,
    /// When the disk had no room for it, in ms.
    Refused { at_ms: i64 },
    /// A job is creating it.
    Preparing,
    /// It exists, durably, and has no frames.
    Ready(Prepared),
}

/// A segment file without frames. It is closed until it is needed, so that a replica has only one descriptor.
pub(crate) struct Prepared {
    pub(crate) sequence: u64,
    pub(crate) path: PathBuf,
    /// At least this much disk space is reserved.
    pub(crate) allocated: u64,
    /// After this position the file contains only zeros.
    pub(crate) written_end: u64,
}

impl Prepared {
    /// Writes zeros over the remains of a torn write. If the meta log is lost later, they would look like damaged entries.
    /// If the disk is full, they stay until the segment is used.
    pub(crate) fn clear(&mut self, fs: &dyn Fs) -> io::Result<()> {
        if self.written_end <= SEGMENT_HEADER_BYTES {
            return Ok(());
        }
        let file = fs.open(&self.path, OpenMode::ReadWrite)?;
        let zeros = vec![0; ZEROS_AHEAD_BYTES];
        // The last bytes are cleared first, because a start looks for remains right after the header.
        while self.written_end > SEGMENT_HEADER_BYTES {
            let length = (self.written_end - SEGMENT_HEADER_BYTES).min(zeros.len() as u64);
            let from = self.written_end - length;
            match file.write_at(&[io::IoSlice::new(&zeros[..length as usize])], from) {
                Ok(()) => self.written_end = from,
                Err(error) if is_no_space(&error) => break,
                Err(error) => return Err(error),
            }
        }
        file.sync()
    }
}

impl Next {
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self, Next::Ready(_))
    }
}

impl Log {
    /// Requests that the active segment be sealed if its first entry is older than the topic's setting. Must be called every
    /// few seconds, because it also notes how long segments with dates after `now` have existed.
    pub fn roll_if_old(&mut self, now: &Now) {
        if self.is_quarantined {
            return;
        }
        let from_the_future = self.appended.append_time > now.wall_ms;
        let segments = if from_the_future { self.written_segments() } else { Vec::new() };
        self.future_dated.look(&segments, now);
        let Contents { first_append_time, base, tip, .. } = self.active.contents;
        // Skipped offsets must be cleaned too: on another replica they may share a segment with records, and keep its tombstones.
        let skips = tip.next_offset > base.next_offset && self.has_clean_range();
        let first = first_append_time.or(skips.then_some(tip.append_time));
        let first = first
            .map(|first| self.future_dated.since(self.active.sequence).map_or(first, |seen| seen.min(first)));
        if first.is_some_and(|first| now.wall_ms.saturating_sub(first) >= self.config.segment_ms) {
            self.roll = true;
        }
    }

    /// Moves the beginning of the log. An entry that is committed and applied says that readers may not see anything below
    /// `log_start`; and this node's state machine does not need the entries up to `applied` any more. Segments that lie wholly
    /// below both are removed: the next plan records that in the meta log first.
    pub fn set_log_start(&mut self, log_start: Offset, applied: Index) {
        if log_start > self.start.log_start {
            self.start.log_start = log_start;
            self.start_changed = true;
        }
        self.applied = self.applied.max(applied);
        self.drop_segments();
    }

    /// Removes the segments below `remove_to` that clean files replace here, and the clean files that newer ones hide. The
    /// entries up to `applied` must be committed and applied.
    pub fn remove_cleaned(&mut self, remove_to: Offset, applied: Index) {
        let first_missing = self.shared.missing().first().map_or(remove_to, |range| range.first);
        self.cleaned_to = remove_to.min(first_missing).min(self.shared.clean.layout().clean_end());
        let (segments, end) = (self.shared.segments(), self.active.contents.tip.next_offset);
        let first_end = segments.sealed.first().map_or(end, |sealed| sealed.tip.next_offset);
        // Without records to remove, every election would cost a new segment.
        if self.start.next_offset < self.cleaned_to && first_end <= self.cleaned_to {
            self.applied = self.applied.max(applied);
            self.drop_segments();
        }
        self.removals.append(&mut self.shared.clean.take_obsolete());
    }

    pub(crate) fn drop_segments(&mut self) {
        let applied = self.applied;
        let log_start = self.start.log_start;
        let needed_from = log_start.max(self.cleaned_to).max(self.shared.clean.layout().evicted_to);
        let below = |next_offset: Offset, last: Index| next_offset <= needed_from && last <= applied;
        let segments = self.shared.segments();
        let count = segments
            .sealed
            .iter()
            .take_while(|sealed| below(sealed.tip.next_offset, sealed.tip.index))
            .count();
        let tip = self.active.contents.tip;
        if count == segments.sealed.len()
            && !self.active.contents.is_empty()
            && below(tip.next_offset, tip.index)
        {
            self.roll = true;
        }
        for sealed in &segments.sealed[..count] {
            let sequence = sealed.header.sequence;
            self.removals.push(paths::segment_path(&self.dir, sequence));
            self.removals.push(paths::index_path(&self.dir, sequence));
            self.shared.forget(sequence);
        }
        if count > 0 {
            // No remaining part of the log names producers that wrote only before.
            let last = &segments.sealed[count - 1];
            let producers = EarlierProducers {
                last_removed: Some(Arc::clone(last)),
                remembered: self.active.base_producers.clone(),
            };
            // If no entry is left, only the log's meta record and this file say where the log continues.
            let nothing_left = count == segments.sealed.len() && self.active.contents.is_empty();
            let producers =
                (nothing_left || self.start.head.is_some() || last.has_producers).then_some(producers);
            self.producers_before =
                producers.map(|producers| ProducersBefore { producers, refused_ms: None });
            let base = segments.sealed.get(count).map_or(self.active.contents.base, |sealed| sealed.base);
            self.start = LogStart {
                first_index: base.index.next(),
                prev_term: base.term,
                chain: base.chain,
                append_time: base.append_time,
                next_offset: base.next_offset,
                ..self.start
            };
            self.start_changed = true;
            self.terms_from(base.index.next());
            self.indexing.retain_sealed(|sequence| sequence > last.header.sequence);
        }
        self.shared.clean.set_start(&self.start);
        self.removals.append(&mut self.shared.clean.take_obsolete());
        self.shared.publish(Segments {
            sealed: segments.sealed[count..].to_vec(),
            active: self.active.live.clone(),
            log_start,
        });
        let removed_to = log_start.max(self.start.next_offset);
        self.shared.damage().forget_before(removed_to);
        self.shared.damaged_entries().begin(self.start.first_index, removed_to);
    }

    /// Forgets the terms that end before an index.
    fn terms_from(&mut self, first: Index) {
        let at = self.terms.partition_point(|&(begin, _)| begin <= first);
        if at > 0 {
            self.terms.drain(..at - 1);
            if let Some(term) = self.terms.first_mut() {
                term.0 = term.0.max(first);
            }
        }
    }

    /// Seals the active segment if all of it is durable and the next one is ready. Returns whether it did.
    pub(super) fn seal(&mut self) -> Result<bool, Fatal> {
        if self.active.contents.is_empty() {
            self.roll = false;
            return Ok(true);
        }
        if !self.lost_end {
            // The rest is left by a write that stopped halfway on a full disk. Its entries go to the next segment, or were
            // truncated.
            self.active.clear_rest().map_err(|error| Fatal::file("write", &self.active.path, error))?;
        }
        if !self.active.is_clean() || self.is_journaled() || !self.next.is_ready() {
            return Ok(false);
        }
        let Next::Ready(next) = std::mem::replace(&mut self.next, Next::None) else { return Ok(false) };
        let file = match self.fs.open(&next.path, OpenMode::ReadWrite) {
            Ok(file) => file,
            // No descriptor is free, or another program has deleted the file. A job creates it again, or is refused.
            Err(error) if is_no_space(&error) || error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(Fatal::file("open", &next.path, error)),
        };
        let contents = &mut self.active.contents;
        contents.producers.forget(contents.tip.append_time);
        let producers = std::mem::take(&mut contents.producers);
        let header = self.header(self.active.sequence);
        let empty = Contents::empty(self.active.contents.tip, producers.clone());
        let file = (next.sequence, next.path.clone(), file);
        let map_bytes = self.limit().max(SEGMENT_HEADER_BYTES);
        let mut new = Active::new(file, empty, producers.clone(), map_bytes, next.written_end)
            .map_err(|error| Fatal::file("map", &next.path, error))?;
        new.clear_rest().map_err(|error| Fatal::file("write", &next.path, error))?;
        let old = std::mem::replace(&mut self.active, new);
        let contents = Contents { producers, ..old.contents };
        // A job for the unsealed segment must not replace the complete index file.
        self.indexing.cancel();
        if self.lists_all_damage(&contents) {
            footer::write(&*self.fs, &self.dir, &header, &contents);
            self.indexing.note_sealed(header.sequence, contents.end - SEGMENT_HEADER_BYTES);
        }
        let loaded =
            Loaded { file: old.file.clone(), map: old.live.map.get(), indexes: contents.indexes.clone() };
        self.shared.keep(old.sequence, Arc::new(loaded));
        let segments = self.shared.segments();
        let mut sealed = segments.sealed.clone();
        sealed.push(Arc::new(Sealed::new(header, &contents)));
        self.shared.publish(Segments {
            sealed,
            active: self.active.live.clone(),
            log_start: segments.log_start,
        });
        self.roll = false;
        self.mark.due = true;
        // If the segment was sealed because nothing in it is needed any more, it is removed at once.
        self.drop_segments();
        Ok(true)
    }

    /// Notes that a job has created the next segment.
    pub(super) fn take_prepared(&mut self, sequence: u64) {
        let path = paths::segment_path(&self.dir, sequence);
        let header_bytes = SEGMENT_HEADER_BYTES;
        self.next =
            Next::Ready(Prepared { sequence, path, allocated: header_bytes, written_end: header_bytes });
    }

    /// Shows the present active segment to readers.
    pub(super) fn publish_active(&self) {
        let segments = self.shared.segments();
        self.shared.publish(Segments {
            sealed: segments.sealed.clone(),
            active: self.active.live.clone(),
            log_start: segments.log_start,
        });
    }
}
