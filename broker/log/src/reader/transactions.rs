//! Decides which batches of transactions a read returns.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::Header;

use super::{ReadError, Reader};
use crate::clean::Source;
use crate::limits::LONG_TRANSACTIONS_REMEMBERED;
use crate::outcomes::Outcome;
use crate::{Decision, FrameHeader, OffsetRange};

/// The position of the byte with the transactional and control attributes in a batch, and their bits.
const ATTRIBUTES: (usize, u8) = (22, 0x30);

/// Which batches a read returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Visibility {
    /// Whether the batches of aborted transactions are left out. The read must then end at the last stable offset.
    pub committed_only: bool,
    /// Whether the markers that end transactions are returned. Only Kafka's clients expect them.
    pub markers: bool,
}

impl Visibility {
    /// Everything in the log.
    pub const ALL: Visibility = Visibility { committed_only: false, markers: true };
    /// Only what applications have written and committed.
    pub const COMMITTED_RECORDS: Visibility = Visibility { committed_only: true, markers: false };
}

/// What a read does with a batch.
pub(super) enum Verdict {
    Return,
    Skip,
    /// Its transaction has no marker yet.
    Stop,
    Damaged(OffsetRange),
}

impl Reader {
    /// `false` if the last batch is certainly no marker. It reads nothing from disk.
    pub fn may_end_with_marker(&self) -> bool {
        let active = &self.shared.segments().active;
        let has_markers = !active.indexes.outcomes().markers.is_empty();
        has_markers || active.base.next_offset == active.next_offset()
    }

    pub(super) fn verdict(
        &self,
        frame: &FrameHeader,
        batch: &[u8],
        visibility: Visibility,
    ) -> Result<Verdict, ReadError> {
        if batch[ATTRIBUTES.0] & ATTRIBUTES.1 == 0 {
            return Ok(Verdict::Return);
        }
        let header = Header::parse(batch).map_err(std::io::Error::other)?;
        if header.is_control() || !visibility.committed_only {
            return Ok(if header.is_control() && !visibility.markers {
                Verdict::Skip
            } else {
                Verdict::Return
            });
        }
        let decisions = self.decisions();
        Ok(match self.decided_outcome(&decisions, &header)? {
            Some(Outcome::Marker { commit: true, .. }) => Verdict::Return,
            Some(Outcome::Marker { commit: false, .. }) => Verdict::Skip,
            Some(Outcome::Unknown(range)) if self.may_be_repaired(range) => Verdict::Damaged(range),
            // The repair has just finished.
            unknown @ Some(_) if self.decided_outcome(&decisions, &header)? != unknown => Verdict::Stop,
            Some(Outcome::Unknown(_)) => self.hold_back(frame, &decisions),
            None => Verdict::Stop,
        })
    }

    /// Marks a batch as lost, because its marker may be, unless an acceptance has just replaced the `decisions`.
    fn hold_back(&self, frame: &FrameHeader, decisions: &Arc<[Decision]>) -> Verdict {
        let mut notes = self.shared.damaged_entries();
        if notes.decisions != *decisions {
            return Verdict::Stop;
        }
        let offsets = OffsetRange { first: frame.base_offset, last: Offset(frame.next_offset().0 - 1) };
        notes.hidden.mark(offsets);
        notes.lose_all([offsets]);
        Verdict::Damaged(offsets)
    }

    /// If not, a batch whose marker may lie in `unknown` is lost too.
    fn may_be_repaired(&self, unknown: OffsetRange) -> bool {
        let is_in_segment =
            matches!(self.shared.clean.layout().source(unknown.first), Source::Segments { .. });
        let is_known = self.shared.damage().at(unknown.first).is_some();
        let is_lost = self.shared.damaged_entries().lost_at(unknown.first).is_some();
        is_in_segment && is_known && !is_lost
    }

    pub(crate) fn outcome(&self, producer_id: i64, offset: Offset) -> Result<Option<Outcome>, ReadError> {
        let remembered = self.shared.long_transactions().get(&producer_id).copied();
        if let Some((_, marker, commit)) =
            remembered.filter(|(from, marker, _)| (*from..*marker).contains(&offset))
        {
            return Ok(Some(Outcome::Marker { offset: marker, commit }));
        }
        let segments = self.shared.segments();
        if matches!(self.shared.clean.layout().source(offset), Source::Remote) {
            // The batch's segment was deleted during the read. The next marker that is left may be that of another transaction.
            return Err(ReadError::Remote { offset });
        }
        let first = segments.sealed.partition_point(|sealed| sealed.tip.next_offset <= offset);
        let mut end = None;
        for (count, sealed) in segments.sealed[first..].iter().map(Some).chain([None]).enumerate() {
            let view = match sealed.map_or_else(|| Ok(segments.live()), |sealed| self.load(sealed)) {
                Err(ReadError::Damaged { first, last }) => {
                    return Ok(Some(Outcome::Unknown(OffsetRange { first, last })));
                }
                view => view?,
            };
            if let Some((_, first)) =
                end.filter(|(index, next)| *index < view.base.index && *next < view.base.next_offset)
            {
                // A segment is missing.
                return Ok(Some(Outcome::Unknown(OffsetRange {
                    first,
                    last: Offset(view.base.next_offset.0 - 1),
                })));
            }
            let outcome = view.indexes.outcomes().after(producer_id, offset);
            if let Some(Outcome::Marker { offset: marker, commit }) = outcome.filter(|_| count > 0) {
                let mut remembered = self.shared.long_transactions();
                if remembered.len() >= LONG_TRANSACTIONS_REMEMBERED {
                    remembered.pop_first();
                }
                remembered.insert(producer_id, (offset, marker, commit));
            }
            if outcome.is_some() {
                return Ok(outcome);
            }
            end = Some((view.last_index, view.next_offset));
        }
        Ok(None)
    }
}
