//! Exempts a partition's new writes from the rate limits of its move.
//!
//! Each byte that is appended during a move lets each new replica copy one byte beyond the limits. The backlog therefore shrinks
//! at the configured rate, whatever producers write.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};

use crate::limits::{CATCH_UP_BYTES, WRITE_CREDIT_MS};

/// Shared by a log and its reads.
#[derive(Debug, Default)]
pub struct WriteCredit {
    /// Bytes for each new replica. It is negative after a read that was larger than the credit.
    bytes: AtomicI64,
    /// In monotonic ms.
    expires_ms: AtomicU64,
}

impl WriteCredit {
    pub(crate) fn earn(&self, appended_bytes: u64) {
        self.bytes.fetch_add(appended_bytes.cast_signed(), Relaxed);
    }

    /// Whether the credit pays for a full message. Smaller reads could take all of a slow replica's round trips, and leave none
    /// for the backlog.
    pub fn covers_read(&self, now_ms: u64) -> bool {
        if self.expires_ms.swap(now_ms + WRITE_CREDIT_MS, Relaxed) <= now_ms {
            // What was written while no replica was copying belongs to the backlog.
            self.bytes.store(0, Relaxed);
        }
        self.bytes.load(Relaxed) >= CATCH_UP_BYTES as i64
    }

    /// Pays for a read by one of the new replicas.
    pub fn spend(&self, bytes: u64, new_replicas: usize) {
        self.bytes.fetch_sub((bytes / new_replicas.max(1) as u64).cast_signed(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: u64 = CATCH_UP_BYTES as u64;

    #[test]
    fn each_new_replica_may_copy_what_is_written_during_the_move_and_no_more() {
        let credit = WriteCredit::default();
        let free_reads = |written_messages: u64, now_ms, new_replicas| {
            credit.earn(written_messages * MESSAGE);
            let mut reads = 0;
            while reads < 100 && credit.covers_read(now_ms) {
                credit.spend(MESSAGE, new_replicas);
                reads += 1;
            }
            reads
        };
        assert_eq!(free_reads(50, 0, 1), 0, "earlier writes are the backlog");
        assert_eq!(free_reads(3, 500, 1), 3);
        assert_eq!(free_reads(3, 1000, 2), 5, "half a message remains");
        assert_eq!(free_reads(3, 1500, 2), 6);
        assert_eq!(free_reads(50, 1500 + WRITE_CREDIT_MS, 1), 0, "so are writes while the target is down");
    }
}
