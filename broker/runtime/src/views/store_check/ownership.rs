//! Decides from successive reads of the cluster's file whether a copy of this cluster uses the same store.
//!
//! A copy has the same disks, so only a process can tell the two apart: the controller signs the file with its boot id, which
//! the members of its own cluster know from their connections. After a restart of all brokers nobody knows the last writer either,
//! but that writer no longer refreshes the file.

use caudal_broker_node::Now;
use uuid::Uuid;

/// The last write of the cluster's file, by a process to which this broker has never been connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForeignWrite {
    pub writer: Uuid,
    /// By the writer's clock.
    pub written_ms: i64,
    /// If the file stays unchanged for this long, the writer has stopped.
    pub silence_ms: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Ownership {
    /// Another cluster may be running. This broker uploads nothing, deletes nothing and replaces no file.
    #[default]
    Unconfirmed,
    Confirmed,
    /// Another cluster is running. Its silence does not end this, or pending deletions would run whenever it pauses.
    Contested,
}

/// What this process has seen of one cluster's file.
#[derive(Debug, Default)]
pub(super) struct Observations {
    pub(super) ownership: Ownership,
    /// The wall time of the first read.
    first_read_ms: Option<i64>,
    /// The last foreign write, and the monotonic time at which it was first seen.
    last: Option<(ForeignWrite, u64)>,
}

impl Observations {
    /// Takes in a read that lasted from `began` to `ended`. `write` is `None` if the writer is a member, or is not recorded.
    pub(super) fn note(&mut self, write: Option<ForeignWrite>, began: Now, ended: Now) {
        let first_read_ms = self.first_read_ms;
        self.first_read_ms.get_or_insert(began.wall_ms);
        self.ownership = match (write, self.last) {
            (None, _) => Ownership::Confirmed,
            _ if self.ownership == Ownership::Contested => Ownership::Contested,
            (Some(write), Some((last, seen_ms))) if write == last => {
                let has_stopped = began.mono_ms >= seen_ms + write.silence_ms;
                if has_stopped { Ownership::Confirmed } else { Ownership::Unconfirmed }
            }
            (Some(write), _) => {
                self.last = Some((write, ended.mono_ms));
                // The last request of this broker's previous process may arrive late. It only prolongs the wait.
                let is_running = first_read_ms.is_some_and(|first_ms| write.written_ms > first_ms);
                if is_running { Ownership::Contested } else { Ownership::Unconfirmed }
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::Ownership::{Confirmed, Contested, Unconfirmed};
    use super::*;

    /// Each read is its time and the time of the foreign write that it finds, in seconds.
    fn outcomes<const N: usize>(reads: [(u64, Option<i64>); N]) -> [Ownership; N] {
        let mut observations = Observations::default();
        reads.map(|(read, written)| {
            let now = Now::at(read.cast_signed() * 1000, read * 1000);
            let write = written.map(|at| ForeignWrite {
                writer: Uuid::max(),
                written_ms: at * 1000,
                silence_ms: 150_000,
            });
            observations.note(write, now, now);
            observations.ownership
        })
    }

    #[test]
    fn an_unknown_writer_is_awaited_whatever_its_clock_shows() {
        for written in [Some(-86_400), Some(0), Some(86_400)] {
            assert_eq!(
                outcomes([(10, written), (159, written), (160, written), (161, None)]),
                [Unconfirmed, Unconfirmed, Confirmed, Confirmed]
            );
        }
    }

    #[test]
    fn a_running_writer_blocks_the_store_even_while_it_pauses() {
        assert_eq!(
            outcomes([(10, Some(0)), (61, Some(60)), (1000, Some(60)), (2000, Some(60)), (2001, None)]),
            [Unconfirmed, Contested, Contested, Contested, Confirmed]
        );
        assert_eq!(outcomes([(10, None), (61, Some(60))]), [Confirmed, Contested]);
    }

    #[test]
    fn a_late_write_of_the_previous_process_only_prolongs_the_wait() {
        assert_eq!(
            outcomes([(10, Some(-51)), (12, Some(9)), (161, Some(9)), (162, Some(9))]),
            [Unconfirmed, Unconfirmed, Unconfirmed, Confirmed]
        );
    }
}
