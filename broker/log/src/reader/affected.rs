//! Finds the transactions that a log's losses have touched, for the operator who accepts them (ADR 97).

mod producers;
#[cfg(test)]
mod tests;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_proto::batch::{Header, Marker};

use self::producers::{Ending, Tracker};
use super::walk::{Step, Walk};
use super::{ReadError, Reader};
use crate::damage::Damage;
use crate::limits::LOSS_SEARCH_BYTES;
use crate::outcomes::Outcome;
use crate::remains::{ProducerTag, Remains};
use crate::shared::{Segments, View};
use crate::{Decision, FrameHeader, Kind, OffsetRange, ProducerFrame};

/// One pass over the entries around some losses.
struct Search<'a> {
    reader: &'a Reader,
    /// The losses that need decisions.
    wanted: &'a Damage,
    /// The offset after the committed records.
    end: Offset,
    /// The offset after those that it has passed.
    position: Offset,
    /// How many more bytes it reads. It has no limit until it has met its first loss.
    bytes_left: u64,
    tracker: Tracker,
}

impl Reader {
    /// The decisions for the losses that are not accepted yet, from the records below `end`, which must be committed. It reads from
    /// the start of each segment with such a loss, to [`LOSS_SEARCH_BYTES`] after the loss.
    ///
    /// # Errors
    /// The file system fails.
    pub fn affected_transactions(
        &self,
        partition: PartitionId,
        end: Offset,
    ) -> Result<Vec<Decision>, ReadError> {
        self.decide_transactions(partition, end.min(self.committed()), &[])
    }

    /// The decisions that would follow if a recovery kept this log, and gave up the damaged offsets in `missing`. They are only a
    /// preview, because the end of the log may not be committed yet.
    ///
    /// # Errors
    /// The file system fails.
    pub fn preview_transactions(
        &self,
        partition: PartitionId,
        missing: &[OffsetRange],
    ) -> Result<Vec<Decision>, ReadError> {
        self.decide_transactions(partition, self.written_end(), missing)
    }

    fn decide_transactions(
        &self,
        partition: PartitionId,
        end: Offset,
        missing: &[OffsetRange],
    ) -> Result<Vec<Decision>, ReadError> {
        let segments = self.shared.segments();
        let mut wanted = self.undecided_losses();
        wanted.add(&Damage::of(missing));
        wanted.heal(Offset(0), segments.first_offset());

        let mut decisions = Vec::new();
        while let Some(loss) = wanted.ranges().first().copied() {
            let (start, producers) = self.producers_before_loss(partition, &segments, loss.first);
            let tracker = Tracker::default();
            let mut search = Search {
                reader: self,
                wanted: &wanted,
                end,
                position: loss.first,
                bytes_left: u64::MAX,
                tracker,
            };
            search.run(&segments, start, &producers)?;

            let searched_to = search.position.max(loss.last.plus(1));
            decisions.extend(search.finish()?);
            wanted.heal(Offset(0), searched_to);
        }
        decisions.sort_unstable();
        decisions.dedup();
        Ok(decisions)
    }

    /// The number of the last segment up to `offset` before which the producers are known, and their batches.
    fn producers_before_loss(
        &self,
        partition: PartitionId,
        segments: &Segments,
        offset: Offset,
    ) -> (usize, Vec<ProducerFrame>) {
        let earlier = segments.sealed.partition_point(|sealed| sealed.tip.next_offset <= offset);
        for (number, sealed) in segments.sealed[..earlier].iter().enumerate().rev() {
            if let Some(contents) = sealed.footer(&*self.shared.fs, &self.shared.dir) {
                return (number + 1, contents.producers.batches());
            }
        }

        // A generation's directory has its number as the name.
        let generation = self.shared.dir.file_name().and_then(|name| name.to_str()?.parse().ok());
        let first = generation.and_then(|generation| self.first_producers(partition, generation));
        (0, first.unwrap_or_default().batches())
    }
}

impl Search<'_> {
    fn run(
        &mut self,
        segments: &Segments,
        start: usize,
        producers: &[ProducerFrame],
    ) -> Result<(), ReadError> {
        let bases = segments.sealed.iter().map(|sealed| sealed.base).chain([segments.active.base]);
        self.position = bases.map(|base| base.next_offset).nth(start).unwrap_or_default();
        self.add_earlier_producers(producers);

        let mut previous = None;
        for sealed in segments.sealed[start..].iter().map(Some).chain([None]) {
            let base = sealed.map_or(segments.active.base, |sealed| sealed.base);
            if previous.is_some_and(|index| index < base.index) {
                // A segment is missing.
                self.lose(self.position, base.next_offset, Remains::Unknown);
            }
            previous = sealed.map(|sealed| sealed.tip.index);

            match sealed.map_or_else(|| Ok(segments.live()), |sealed| self.reader.load(sealed)) {
                Ok(view) => self.read_segment(&view)?,
                Err(ReadError::Damaged { .. }) => {
                    let next = sealed.map_or(base.next_offset, |sealed| sealed.tip.next_offset);
                    self.lose(base.next_offset, next, Remains::Unknown);
                }
                Err(error) => return Err(error),
            }
            if self.is_done() {
                break;
            }
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.bytes_left == 0 || self.position >= self.end
    }

    fn add_earlier_producers(&mut self, producers: &[ProducerFrame]) {
        for frame in producers.iter().filter(|frame| frame.base_offset < self.position) {
            // An index file does not show that a loss lies within an open transaction.
            let outcome = frame.open.map(|open| self.reader.outcome(frame.producer_id, open.first_offset));
            let has_loss =
                matches!(outcome, Some(Ok(Some(Outcome::Unknown(range)))) if range.first < self.position);
            self.tracker.resume(frame, has_loss);
        }
    }

    fn read_segment(&mut self, view: &View) -> Result<(), ReadError> {
        for (producer_id, _) in view.indexes.outcomes().markers.keys() {
            self.tracker.note_producer(*producer_id);
        }

        let mut walk = Walk::from_position(view, None, true);
        while !self.is_done() {
            match walk.step(self.end)? {
                Step::Frame { header, position } => {
                    self.bytes_left = self.bytes_left.saturating_sub(header.frame_bytes());
                    if header.replaces_damage() {
                        self.lose(self.position, header.base_offset, Remains::stored_in(&header));
                    } else if header.kind == Kind::Batch {
                        self.read_batch(view, &header, &walk.unverified_payload(&header, position));
                    }
                    self.position = header.next_offset();
                }
                Step::Damaged { first, next, .. } => self.pass_damage(view, first, next, Remains::Unknown),
                Step::End => break,
            }
        }
        Ok(())
    }

    fn read_batch(&mut self, view: &View, frame: &FrameHeader, payload: &[u8]) {
        // The cache may still have what the disk has lost.
        let is_intact = frame.check_payload(payload) && self.wanted.at(frame.base_offset).is_none();
        let Some(batch) = Header::parse(payload).ok().filter(|_| is_intact) else {
            return self.pass_damage(
                view,
                frame.base_offset,
                frame.next_offset(),
                Remains::of(frame, payload),
            );
        };
        if let Some(marker) = Marker::parse(payload) {
            self.tracker.end(marker.producer_id, Ending::of(frame.base_offset, marker));
        } else if batch.is_transactional() {
            self.tracker.append(&batch);
        }
    }

    /// Passes damage that is still in the segment. Its index may be older than the damage, and then lists the markers in it.
    fn pass_damage(&mut self, view: &View, mut first: Offset, next: Offset, mut remains: Remains) {
        let outcomes = view.indexes.outcomes();
        let has_all_markers = outcomes.unknown.iter().all(|range| range.last < first || next <= range.first);
        let listed = outcomes.markers.iter().filter(|((_, offset), _)| (first..next).contains(offset));
        let mut markers: Vec<_> = listed.map(|(&(id, offset), _)| (offset, id)).collect();
        drop(outcomes);
        markers.sort_unstable();

        if has_all_markers && matches!(remains, Remains::Unknown | Remains::Marker(_)) {
            remains = Remains::Records(None);
        }
        for (offset, producer_id) in markers {
            self.lose(first, offset, remains);
            // The index may exist only in memory, so the next start may not know this marker's outcome.
            self.lose(offset, offset.plus(1), Remains::Marker(ProducerTag::of(producer_id)));
            first = offset.plus(1);
        }
        self.lose(first, next, remains);
    }

    fn lose(&mut self, first: Offset, next: Offset, remains: Remains) {
        let is_wanted = self.wanted.from(self.position).is_some_and(|range| range.first < next);
        if is_wanted {
            self.bytes_left = LOSS_SEARCH_BYTES;
        }
        if first < next {
            self.tracker.lose(OffsetRange { first, last: Offset(next.0 - 1) }, remains, is_wanted);
        }
        self.position = self.position.max(next);
    }

    /// Looks up the markers of the transactions that the search has left open.
    fn finish(mut self) -> Result<Vec<Decision>, ReadError> {
        let last = Offset(self.position.0 - 1);
        for producer_id in self.tracker.open_producers() {
            if let Some(Outcome::Marker { offset, commit }) = self.reader.outcome(producer_id, last)?
                && offset < self.end
            {
                let batches = self.reader.read(offset, offset.plus(1), 1, true).map(|read| read.batches);
                let marker = batches.ok().and_then(|batches| Marker::parse(batches.first()?));
                self.tracker.end(producer_id, Ending { offset, commit, number: marker.map(|it| it.number) });
            }
        }
        Ok(self.tracker.finish(last))
    }
}
