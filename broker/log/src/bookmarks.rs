//! Where the latest reads reached the tail of a log. A consumer continues there, instead of passing up to
//! [`INDEX_STEP_BYTES`](crate::INDEX_STEP_BYTES) of frames for each small batch.
//!
//! Bookmarks belong to a segment's indexes, which a truncation replaces, so they never refer to overwritten frames.

use std::collections::VecDeque;

use caudal_broker_base::ids::Offset;
use parking_lot::Mutex;

use crate::Tip;
use crate::limits::BOOKMARKS_PER_SEGMENT_MAX;

/// The end of a frame whose header was verified.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bookmark {
    pub(super) position: u64,
    pub(super) tip: Tip,
}

/// The newest is at the front.
#[derive(Debug, Default)]
pub(super) struct Bookmarks(Mutex<VecDeque<Bookmark>>);

impl Bookmarks {
    /// Where a read ended whose next offset was this one.
    pub(super) fn at(&self, offset: Offset) -> Option<Bookmark> {
        self.0.lock().iter().find(|bookmark| bookmark.tip.next_offset == offset).copied()
    }

    pub(super) fn add(&self, bookmark: Bookmark) {
        let mut all = self.0.lock();
        if all.iter().all(|known| known.position != bookmark.position) {
            all.truncate(BOOKMARKS_PER_SEGMENT_MAX - 1);
            all.push_front(bookmark);
        }
    }
}
