//! Recognizes sequential readers, and divides the read-ahead among them.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Offset, PartitionId};
use parking_lot::Mutex;

use super::limits::{AHEAD_CHUNKS_MAX, CACHE_BYTES_PER_AHEAD_CHUNK, CURSOR_KEPT_MS};

pub(super) struct Cursors {
    /// How many chunks all readers together may have ahead.
    budget: usize,
    /// By the end of each reader's last read.
    last_reads: Mutex<BTreeMap<(PartitionId, Offset), LastRead>>,
}

struct LastRead {
    from: Offset,
    window: usize,
    at_ms: u64,
}

impl Cursors {
    pub(super) fn new(cache_bytes: usize) -> Cursors {
        Cursors { budget: cache_bytes / CACHE_BYTES_PER_AHEAD_CHUNK, last_reads: Mutex::default() }
    }

    /// Notes a read, and returns how many chunks from `next` on should be cached. That doubles with each sequential read.
    pub(super) fn advance(&self, partition: PartitionId, from: Offset, next: Offset, now_ms: u64) -> usize {
        let mut reads = self.last_reads.lock();
        reads.retain(|_, read| now_ms < read.at_ms + CURSOR_KEPT_MS);
        // Queues and Kinesis continue in the middle of their last read.
        let nearest = reads.range((partition, from)..=(partition, Offset(i64::MAX))).next();
        let continued = nearest.filter(|(_, read)| read.from < from).map(|(key, _)| *key);
        let window = continued
            .and_then(|key| reads.remove(&key))
            .map_or(1, |read| AHEAD_CHUNKS_MAX.min(2 * read.window));
        if reads.len() >= self.budget {
            return 0;
        }
        reads.insert((partition, next), LastRead { from, window, at_ms: now_ms });
        window.min(self.budget / reads.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequential_readers_share_the_read_ahead() {
        let cursors = Cursors::new(20 * CACHE_BYTES_PER_AHEAD_CHUNK);
        let read =
            |from, now_ms| cursors.advance(PartitionId::CONTROL, Offset(from), Offset(from + 10), now_ms);
        assert_eq!([0, 10, 15, 25, 35, 45].map(|from| read(from, 0)), [1, 2, 4, 8, 16, 16]);
        assert_eq!((read(900, 0), read(55, 1)), (1, 10));
        assert_eq!(read(65, CURSOR_KEPT_MS), 16);
    }
}
