//! Reads the next records of a log into a run.

use std::ops::Range;

use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{OffsetRange, ReadError, Reader, Scanned, StoredBatch};
use caudal_proto::batch::{self, Header, INFLATE_BYTES_MAX, Indexed};

use crate::entry::{Entry, hash};
use crate::index::Settings;
use crate::limits::STEP_BYTES;
use crate::run::Run;
use crate::subject::Subject;
use crate::summary::{Boundary, Hole, Summary};

/// One step of indexing.
pub(crate) struct Indexing<'a> {
    settings: &'a Settings,
    summary: Summary,
    entries: Vec<Entry>,
    /// The offset of the next read.
    position: i64,
    /// After decompression.
    read_bytes: usize,
    inflate_max: usize,
}

impl<'a> Indexing<'a> {
    /// The step ends before a batch that inflates to more than `inflate_max`.
    pub(crate) fn after(settings: &'a Settings, start: Boundary, inflate_max: usize) -> Indexing<'a> {
        let summary = Summary {
            secret: settings.secret.to_vec(),
            description: settings.description(),
            start,
            end: start,
            ..Summary::default()
        };
        Indexing {
            settings,
            summary,
            entries: Vec::new(),
            position: start.offset,
            read_bytes: 0,
            inflate_max,
        }
    }

    /// Indexes some committed offsets; there must be no record between the boundary and them. Returns a run if they have any batch,
    /// and the offset at which to continue.
    ///
    /// # Errors
    /// The first of the offsets cannot be read now.
    pub(crate) fn read(
        mut self,
        reader: &Reader,
        offsets: Range<i64>,
    ) -> Result<(Option<Run>, i64), ReadError> {
        self.position = offsets.start;
        while self.position < offsets.end && (self.read_bytes < STEP_BYTES || self.open_hole().is_some()) {
            let before = self.position;
            match self.read_once(reader, offsets.end) {
                Err(error) if self.position == offsets.start => return Err(error),
                Ok(true) if self.position > before => {}
                _ => break,
            }
        }

        // Only a batch after a hole can show later that the log is still the same.
        let next_offset = self.open_hole().map_or(self.position, |hole| hole.start);
        let Indexing { settings, mut summary, mut entries, .. } = self;
        summary.holes.retain(|hole| hole.start < next_offset);
        if summary.end == summary.start {
            return Ok((None, next_offset));
        }

        entries.sort_unstable();
        entries.shrink_to_fit();
        summary.entries = entries.len() as u64;

        // The cleaner keeps every record that an index of ids needs.
        let (uncleaned_from, has_clean_files) = reader.uncleaned_from();
        if has_clean_files && settings.subject == Subject::Keys {
            summary.cleaned_to = uncleaned_from.0.min(summary.end.offset);
            summary.clean_end = reader.clean_end().0;
        }
        Ok((Some(Run::in_memory(summary, entries, &settings.memory)), next_offset))
    }

    /// The first hole after the last batch.
    fn open_hole(&self) -> Option<&Hole> {
        self.summary.holes.iter().find(|hole| hole.start >= self.summary.end.offset)
    }

    fn scan(&self, reader: &Reader, offsets: Range<Offset>) -> Result<Scanned, ReadError> {
        let read = match (reader.scan(offsets.start, offsets.end, STEP_BYTES), &self.settings.remote) {
            (Err(ReadError::Remote { .. }), Some(remote)) => remote(reader, offsets)?,
            (local, _) => return local,
        };

        // A boundary in the remote store is never compared, so it needs no time.
        let stored =
            |bytes: bytes::Bytes| Ok(StoredBatch { append_time: 0, header: Header::parse(&bytes)?, bytes });
        let batches = read.batches.into_iter().map(stored).collect::<Result<_, batch::Error>>();
        Ok(Scanned {
            batches: batches.map_err(std::io::Error::other)?,
            next: read.next_offset,
            bytes: read.bytes,
        })
    }

    /// Returns whether the step may read on.
    fn read_once(&mut self, reader: &Reader, end: i64) -> Result<bool, ReadError> {
        let scanned = match self.scan(reader, Offset(self.position)..Offset(end)) {
            Ok(scanned) => scanned,
            Err(error) => {
                let lost = lost_offsets(reader, &error).ok_or(error)?;
                let hole = Hole { start: lost.first.0.max(self.position), end: end.min(lost.last.0 + 1) };
                self.position = hole.end.max(self.position);
                self.summary.holes.push(hole);
                return Ok(true);
            }
        };

        for batch in &scanned.batches {
            let is_full = self.read_bytes >= STEP_BYTES && self.open_hole().is_none();
            if is_full || batch.header.last_offset() >= end || !self.add(batch) {
                return Ok(false);
            }
        }
        self.position = self.position.max(scanned.next.0);
        self.read_bytes += if scanned.batches.is_empty() { scanned.bytes } else { 0 };
        Ok(true)
    }

    /// Returns `false` if the batch is too large for this step.
    fn add(&mut self, batch: &StoredBatch) -> bool {
        let end = Boundary::after(batch);
        let subject = self.settings.subject;
        match subject
            .may_be_in(&batch.header)
            .then(|| Indexed::new(&batch.bytes, self.inflate_max))
            .transpose()
        {
            Ok(Some(records)) => self.add_records(&records),
            Ok(None) => self.read_bytes += batch.bytes.len(),
            Err(batch::Error::InflatesTooLarge { .. }) if self.inflate_max < INFLATE_BYTES_MAX => {
                return false;
            }
            Err(_) => {
                let start = batch.header.base_offset.max(self.position);
                self.summary.holes.push(Hole { start, end: end.offset });
            }
        }

        // The entries of ids expire with their window, and need no rebuild.
        self.summary.log_bytes += if subject == Subject::Keys { batch.bytes.len() as u64 } else { 0 };
        self.summary.end = end;
        self.position = end.offset;
        true
    }

    fn add_records(&mut self, records: &Indexed) {
        self.read_bytes += records.bytes();
        let mut buffer = Vec::new();
        for record in records.records(self.position) {
            let Some(key) = self.settings.subject.of(&record, &mut buffer) else { continue };
            self.entries.push(Entry::new(hash(&self.settings.secret, key), record.offset));
            if self.settings.placement.is_some_and(|placement| !placement.includes(key)) {
                self.summary.misplaced_offset = Some(record.offset);
            }
        }
    }
}

/// The offsets that a read has failed at for good. Any other damage is being repaired, and is worth waiting for.
fn lost_offsets(reader: &Reader, error: &ReadError) -> Option<OffsetRange> {
    match error {
        ReadError::Damaged { first, last } => {
            Some(OffsetRange { first: *first, last: reader.lost_at(*first)?.last.min(*last) })
        }
        ReadError::Bucket(refusal) => match **refusal {
            Refusal::DataDamaged { first, last } | Refusal::LossAccepted { first, last } => {
                Some(OffsetRange { first, last })
            }
            _ => None,
        },
        _ => None,
    }
}

/// Whether the records at the start of a hole can be indexed now.
pub(crate) fn is_readable(reader: &Reader, hole: &Hole) -> bool {
    let is_well_formed = |batch: &StoredBatch| Indexed::new(&batch.bytes, INFLATE_BYTES_MAX).is_ok();
    let scanned = reader.scan(Offset(hole.start), Offset(hole.end), 1);
    scanned.is_ok_and(|scanned| scanned.next.0 > hole.start && scanned.batches.iter().all(is_well_formed))
}
