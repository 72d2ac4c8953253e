//! Reads for a shard, which must never wait for the disk: they succeed only if the page cache has everything that they touch.
//!
//! Frames that were appended within `FRESH_TAIL_MS` count as cached, so a consumer that keeps up costs no system call. For
//! older frames, the kernel is asked.

use std::io;

use caudal_broker_base::ids::Offset;

use super::by_offset::{Dates, first_record};
use super::walk::Walk;
use super::{ReadBatches, ReadError, ReadLimit, Reader, Request, Visibility};

impl Reader {
    /// As [`Reader::read_visible`]; `None` if that might wait for the disk. `now_ms` is the time by which appends are dated.
    pub fn read_tail(
        &self,
        (from, end): (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
        now_ms: i64,
    ) -> Option<Result<ReadBatches, ReadError>> {
        // A sealed segment may have been closed, and opening it reads its index.
        if !self.is_recent(from) || from < self.shared.segments().active.base.next_offset {
            return None;
        }
        let request = Request { end, until: end, limit, cold: false, cached_at_ms: Some(now_ms), visibility };
        unless_uncached(self.read_request(from, request))
    }

    /// As [`Reader::record_at`]; `None` if that might wait for the disk.
    pub fn record_in_tail(
        &self,
        (from, end): (Offset, Offset),
        now_ms: i64,
    ) -> Option<Result<Option<(Offset, Dates)>, ReadError>> {
        let _hold = match self.hold(end) {
            Ok(hold) => hold,
            Err(error) => return Some(Err(error)),
        };
        let view = self.shared.segments().live();
        if !self.is_recent(from) || from < view.base.next_offset {
            return None;
        }
        if from >= end.min(view.next_offset) {
            return Some(Ok(None));
        }
        let walk = Walk::over_headers(&view, from, false).only_cached(Some(now_ms));
        unless_uncached(first_record(&view, walk, from, end))
    }
}

fn unless_uncached<T>(result: Result<T, ReadError>) -> Option<Result<T, ReadError>> {
    match result {
        Err(ReadError::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => None,
        result => Some(result),
    }
}
