//! Decides when an index can vouch for the placement of all keys that its leader has inherited.
//!
//! The index stops at an open transaction, which may last for minutes. The committed batches behind it are therefore read only
//! to check their keys, so that the transaction holds up no conditional write of another key.

use std::ops::Range;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_log::{ReadError, Reader};
use caudal_proto::batch::{Header, INFLATE_BYTES_MAX, Indexed};

use crate::limits::STEP_BYTES;
use crate::summary::Placement;

/// The offsets that must be checked under one leader: an earlier one may have accepted any key.
#[derive(Clone)]
pub(crate) struct Target {
    pub epoch: Term,
    /// The end of the log when the epoch was first seen.
    end: i64,
    /// Offsets that the index has not reached, but whose keys all belong in the partition.
    placed: Range<i64>,
    /// The batch after `placed` has failed the check, so only the index can go on.
    is_blocked: bool,
}

impl Target {
    pub(crate) fn new(epoch: Term, reader: &Reader) -> Target {
        Target { epoch, end: reader.written_end().0, placed: 0..0, is_blocked: false }
    }

    fn end(&self, reader: &Reader) -> i64 {
        self.end.min(reader.written_end().0)
    }

    pub(crate) fn is_reached(&self, reader: &Reader, indexed_to: i64) -> bool {
        let checked_to = if self.placed.contains(&indexed_to) { self.placed.end } else { indexed_to };
        checked_to >= self.end(reader)
    }

    /// Checks some of the committed offsets from the last stable offset on. Returns whether there are more.
    ///
    /// # Errors
    /// The log cannot be read.
    pub(crate) fn check(
        &mut self,
        reader: &Reader,
        unstable: Range<i64>,
        placement: Placement,
    ) -> Result<bool, ReadError> {
        if !(self.placed.start..=self.placed.end).contains(&unstable.start) {
            self.placed = unstable.start..unstable.start;
            self.is_blocked = false;
        }

        let from = self.placed.end;
        let until = self.end.min(unstable.end);
        if from >= until || self.is_blocked {
            return Ok(false);
        }

        let read = reader.read(Offset(from), Offset(unstable.end), STEP_BYTES, true)?;
        for batch in &read.batches {
            let header = Header::parse(batch).map_err(std::io::Error::other)?;
            if !header.is_control() && !is_placed(batch, placement) {
                self.is_blocked = true;
                return Ok(false);
            }
            self.placed.end = header.last_offset() + 1;
        }
        self.placed.end = self.placed.end.max(read.next_offset.0);
        Ok((from + 1..until).contains(&self.placed.end))
    }
}

fn is_placed(batch: &Bytes, placement: Placement) -> bool {
    Indexed::new(batch, INFLATE_BYTES_MAX).is_ok_and(|records| {
        records.records(0).filter_map(|record| record.key).all(|key| placement.includes(key))
    })
}
