//! Decides which records a follower may serve to consumers (ADR 53).

use caudal_broker_base::ids::Offset;
use caudal_broker_log::Reader;

/// What a follower has published.
pub struct Follower {
    /// It has applied everything that was committed when it opened.
    pub is_current: bool,
    pub is_closed: bool,
    pub is_paced: bool,
    /// The high watermark, or the last stable offset for a reader of committed transactions.
    pub visible_end: Offset,
}

impl Follower {
    /// The first offset that a follower may not serve from `reader`; `None` if it serves nothing. Only the leader of a paced topic
    /// shows uncommitted records, but it keeps its high watermark when it becomes a follower and the topic's settings change.
    pub fn end(&self, reader: &Reader) -> Option<Offset> {
        let serves = self.is_current && !self.is_closed && !self.is_paced;
        serves.then(|| self.visible_end.min(reader.committed()))
    }
}
