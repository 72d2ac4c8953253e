//! Reads the segments of a log in order, from its start to its end, and collects what they hold.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Term};

use super::survey::{First, SegmentFile};
use super::{OpenError, Pages, Tip};
use crate::contents::{Contents, OtherEntry};
use crate::damage::Hole;
use crate::disk::present;
use crate::pages::From;
use crate::producers::ProducerFold;
use crate::scan::{ScanEnd, scan};
use crate::segment::{Active, Sealed, SegmentHeader};
use crate::writer::LogConfig;
use crate::{FRAME_HEADER_BYTES, FrameHeader, Fs, PartitionMeta, footer, paths};

/// What was collected from the segments so far.
pub(super) struct Fold<'a> {
    fs: &'a dyn Fs,
    dir: &'a Path,
    meta: &'a PartitionMeta,
    config: LogConfig,
    from: From,
    /// Segments whose `.idx` file is not trusted.
    distrusted: &'a BTreeSet<u64>,
    partition_header: SegmentHeader,
    tip: Tip,
    producers: ProducerFold,
    pub(super) sealed: Vec<Arc<Sealed>>,
    pub(super) others: Vec<Vec<OtherEntry>>,
    pub(super) terms: Vec<(Index, Term)>,
    pub(super) holes: Vec<Hole>,
    pub(super) lost_end: bool,
    pub(super) unread_end: bool,
    pub(super) verified: bool,
    pub(super) put_right: usize,
}

impl<'a> Fold<'a> {
    /// Nothing is read yet; the position is the log's start.
    pub(super) fn new(
        fs: &'a dyn Fs,
        dir: &'a Path,
        partition_header: SegmentHeader,
        meta: &'a PartitionMeta,
        config: LogConfig,
        (from, distrusted): (From, &'a BTreeSet<u64>),
    ) -> Fold<'a> {
        Fold {
            fs,
            dir,
            meta,
            config,
            from,
            distrusted,
            partition_header,
            tip: Tip::before(&meta.start()),
            producers: footer::read(fs, dir, &partition_header)
                .map(|before| before.producers)
                .unwrap_or_default(),
            sealed: Vec::new(),
            others: Vec::new(),
            terms: Vec::new(),
            holes: Vec::new(),
            lost_end: false,
            unread_end: false,
            verified: true,
            put_right: 0,
        }
    }

    /// Reads all segments except the newest. If intact frames in one of them do not follow the segments before it, the result
    /// is that segment's place in the list, and nothing of this reading may be used.
    pub(super) fn all_sealed(&mut self, segments: &[SegmentFile]) -> Result<Option<usize>, OpenError> {
        for (at, pair) in segments.windows(2).enumerate() {
            if !self.sealed(&pair[0], &pair[1])? {
                return Ok(Some(at + 1));
            }
        }
        Ok(None)
    }

    /// Reads a segment that is not the newest, so all of it was durable. `after` is the next segment. Returns whether that one
    /// follows.
    fn sealed(&mut self, found: &SegmentFile, after: &SegmentFile) -> Result<bool, OpenError> {
        self.begin(found)?;
        let header = self.header(found);
        let end = match after.first {
            First::Frame(frame) => Some(frame),
            First::Zeros | First::Other => None,
        };
        let known = self.footer(&header).filter(|contents| {
            contents.base == self.tip && end.is_none_or(|frame| ends_before(&contents.tip, &frame))
        });
        let contents = match known {
            Some(contents) if end.is_some() || !self.goes_on(found, &contents)? => contents,
            _ => {
                let Some(contents) = self.scan_sealed(found, end)? else { return Ok(false) };
                // An index file has the producers of all earlier segments, so it would keep a guess beyond the repair.
                let is_exact = self.holes.is_empty() && contents.holes.is_empty();
                if is_exact || !self.meta.can_be_quarantined(header.partition) {
                    footer::write(self.fs, self.dir, &header, &contents);
                } else if !contents.holes.is_empty() {
                    // Readers must not use an older one, which does not lead past the holes.
                    let path = paths::index_path(self.dir, header.sequence);
                    present(self.fs.remove_file(&path)).map_err(OpenError::io(&path))?;
                }
                contents
            }
        };
        self.sealed.push(Arc::new(Sealed::new(header, &contents)));
        self.tip = contents.tip;
        self.terms.extend(contents.terms);
        self.holes.extend(contents.holes);
        self.others.push(contents.others);
        self.producers = contents.producers;
        Ok(true)
    }

    /// Whether the segment has frames after these: its `.idx` file is from the time when it was active.
    fn goes_on(&self, found: &SegmentFile, contents: &Contents) -> Result<bool, OpenError> {
        let mut pages = found.pages(self.fs, self.from).map_err(OpenError::io(&found.path))?;
        let next = pages.get(contents.end, FRAME_HEADER_BYTES).map_err(OpenError::io(&found.path))?;
        Ok(FrameHeader::parse(next).is_ok_and(|next| contents.tip.is_followed_by(&next)))
    }

    /// The content of a segment up to the first frame of the next one. `None` if that frame follows neither this segment nor
    /// the ones before.
    fn scan_sealed(
        &mut self,
        found: &SegmentFile,
        end: Option<FrameHeader>,
    ) -> Result<Option<Contents>, OpenError> {
        let producers = std::mem::take(&mut self.producers);
        let mut contents = Contents::empty(self.tip, producers.clone());
        let mut pages = found.pages(self.fs, self.from).map_err(OpenError::io(&found.path))?;
        // Every entry before the first one of the next segment was durable.
        let durable = end.map_or(Index(self.meta.durable_index), |frame| frame.index.prev());
        let stop = end.map(|frame| frame.index);
        scan(&mut pages, &mut contents, durable, stop).map_err(OpenError::scan(&found.path))?;
        self.verified &= pages.verified();
        self.put_right += pages.count_put_right();
        if let Some(frame) = end.filter(|frame| !ends_before(&contents.tip, frame)) {
            if contents.tip.index >= frame.index.prev() || !contents.tip.admits(&frame) {
                if frame.index <= self.tip.index.next() || !self.tip.admits(&frame) {
                    return Ok(None);
                }
                // These frames belong to a history that was truncated. Nothing tells where it separated from this log.
                contents = Contents::empty(self.tip, producers);
            }
            contents.skip_rest(&self.before(&contents.tip, &frame));
        }
        Ok(Some(contents))
    }

    /// Reads the newest segment with frames. `end_is_gone` means that there was a newer one.
    pub(super) fn active(&mut self, found: &SegmentFile, end_is_gone: bool) -> Result<Active, OpenError> {
        self.begin(found)?;
        let io = |source| OpenError::Io { path: found.path.clone(), source };
        let durable = Index(self.meta.durable_index);
        let producers = std::mem::take(&mut self.producers);
        let mut pages = found.pages(self.fs, self.from).map_err(io)?;
        let mut contents = self
            .checkpoint(found, &mut pages)?
            .unwrap_or_else(|| Contents::empty(self.tip, producers.clone()));
        let indexed_end = contents.end;
        let end = scan(&mut pages, &mut contents, durable, None).map_err(OpenError::scan(&found.path))?;
        self.lost_end = end != ScanEnd::Whole || end_is_gone;
        self.unread_end = end == ScanEnd::Unread && !end_is_gone;
        let (file, position) = (found.path.display(), contents.end);
        if self.unread_end {
            tracing::error!(%file, position, "cannot read the file beyond this position: once the disk works again, remount its file system");
        }
        let renewed = pages.count_renewed();
        if renewed > 0 {
            tracing::warn!(%file, renewed, "rewrote unreadable blocks from the page cache");
        }
        let written_end = pages.end_of_rest(contents.end).map_err(io)?;
        self.verified &= pages.verified();
        self.put_right += pages.count_put_right();
        let file = (found.sequence, found.path.clone(), found.file(self.fs).map_err(io)?);
        let mut active =
            Active::new(file, contents, producers, self.config.segment_bytes, written_end).map_err(io)?;
        let has_index = self.fs.exists(&paths::index_path(self.dir, found.sequence)).map_err(io)?;
        // A file that was not trusted may describe any entries.
        active.indexed_to = has_index.then_some(Index(u64::MAX));
        active.indexed_end = indexed_end;
        Ok(active)
    }

    /// The content of the newest segment according to its `.idx` file, if all frames in it are durable and exist.
    fn checkpoint(&self, found: &SegmentFile, pages: &mut Pages) -> Result<Option<Contents>, OpenError> {
        let known = self.footer(&self.header(found));
        let Some(contents) = known
            .filter(|contents| contents.base == self.tip && contents.tip.index.0 <= self.meta.durable_index)
        else {
            return Ok(None);
        };
        let Some(position) = contents.last_position else { return Ok(None) };
        let last = pages.get(position, FRAME_HEADER_BYTES).map_err(OpenError::io(&found.path))?;
        // With the same chain value it is the same frame, and so are all frames before it. A truncation removes the `.idx` file
        // before it overwrites anything, so no such file lists frames after the end.
        let there = FrameHeader::parse(last).is_ok_and(|last| {
            Tip::of(&last) == contents.tip && position + last.frame_bytes() == contents.end
        });
        Ok(there.then_some(contents))
    }

    /// Continues with the next segment. What is missing before its first frame is a hole.
    fn begin(&mut self, found: &SegmentFile) -> Result<(), OpenError> {
        let First::Frame(frame) = found.first else { return Ok(()) };
        if self.tip.is_followed_by(&frame) {
            return Ok(());
        }
        let missing = frame.index > self.tip.index.next() && self.tip.admits(&frame);
        if !missing {
            // A first frame that does not follow is damaged or torn. The scan finds out which.
            return Ok(());
        }
        let tip = self.before(&self.tip, &frame);
        self.holes.push(Hole {
            first_index: self.tip.index.next(),
            last_index: tip.index,
            first_offset: self.tip.next_offset,
            next_offset: tip.next_offset,
        });
        self.tip = tip;
        Ok(())
    }

    /// The end of the entry before `frame`, as far as `frame` tells, after `tip`.
    ///
    /// Records are assumed to be as new as possible: those that may still be repaired must not be deleted for their age. The
    /// entries of a state machine are assumed to be as old as possible. Its replica stays in the Raft group, so a new leader may
    /// replace `frame` with an entry that has an earlier date.
    fn before(&self, tip: &Tip, frame: &FrameHeader) -> Tip {
        let holds_state = self.partition_header.partition.topic.holds_state();
        Tip {
            index: frame.index.prev(),
            next_offset: frame.base_offset,
            chain: frame.prev,
            term: tip.term,
            append_time: if holds_state { tip.append_time } else { frame.append_time },
        }
    }

    fn footer(&self, header: &SegmentHeader) -> Option<Contents> {
        let trusted = !self.distrusted.contains(&header.sequence);
        trusted.then(|| footer::read(self.fs, self.dir, header)).flatten()
    }

    fn header(&self, found: &SegmentFile) -> SegmentHeader {
        SegmentHeader { sequence: found.sequence, ..self.partition_header }
    }
}

fn ends_before(tip: &Tip, frame: &FrameHeader) -> bool {
    tip.is_followed_by(frame)
}
