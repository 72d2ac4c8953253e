//! Work on a log's files outside the shard's thread.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_log::{
    CleanError, DiscardedLogs, Entry, ProducerFrame, Progress, Reader, Rebuild, Stretch, Uncached,
};
use caudal_broker_node::{Input, LogEvent};

use caudal_proto::peer;

use super::clean_fetches::{Fallback, Store, read_range};
use super::repairs::{Lending, RepairStep, lend_discarded};
use super::verifications::VerificationStep;
use super::{CleanStep, ShardInput};
use crate::limits::{CATCH_UP_BYTES, MOVE_READS_PER_SECOND, PEER_MESSAGE_BYTES_MAX};
use crate::write_credit::WriteCredit;

/// Work on the files of one log. [`LogRead::run`] does it, and the shard gets the result.
pub struct LogRead {
    pub partition: PartitionId,
    /// The first entry; 0 if the work is not about entries.
    pub from: Index,
    /// The first entry after the range.
    pub to: Index,
    pub(super) reader: Reader,
    pub(super) work: Work,
    /// The rate limit of the partition's current move, in bytes per second. It applies only to reads that can wait.
    pub move_rate: Option<u64>,
    pub write_credit: Arc<WriteCredit>,
}

/// The kind of work.
pub(super) enum Work {
    /// Reads entries for followers that catch up, for this incarnation of the partition.
    CatchUp { incarnation: u64, can_wait: bool },
    /// Reads entries for a replica that has damaged ones.
    Lend { to: ReplicaId, wanted: peer::Entries, lending: Box<Lending> },
    /// The same from the discarded logs, perhaps for the replica here.
    LendDiscarded { to: ReplicaId, wanted: peer::Entries, logs: Arc<DiscardedLogs> },
    /// Reads the next files of the log from the disk.
    Verify(VerificationStep),
    /// Begins to repair a damaged stretch.
    Repair { number: u64, stretch: Stretch, producers: Option<Vec<ProducerFrame>> },
    /// Continues a repair with entries of another replica.
    GoOn { number: u64, rebuild: Box<Rebuild>, prev: Option<u32>, entries: Vec<Entry> },
    /// Continues a repair without entries that a recovery has given up.
    GiveUp { number: u64, rebuild: Box<Rebuild>, lost: Vec<(Index, Term)> },
    /// Reads records of a compacted partition for a replica that lacks them.
    ReadClean {
        to: ReplicaId,
        range: (Offset, Offset),
        /// The `clean_to` and the `ids_to` that the log here may have reached.
        targets: (Offset, Offset),
        can_wait: bool,
        fallback: Option<Box<Fallback>>,
        /// Whether that is the replica here, which searches its discarded logs.
        is_own: bool,
    },
    /// Writes such records.
    StoreClean { number: u64, store: Box<Store> },
}

impl LogRead {
    /// Whether the followers that the entries are for can wait; `None` for other work.
    pub fn catch_up_can_wait(&self) -> Option<bool> {
        match self.work {
            Work::CatchUp { can_wait, .. } | Work::ReadClean { can_wait, .. } => Some(can_wait),
            Work::Lend { .. }
            | Work::LendDiscarded { .. }
            | Work::Verify(_)
            | Work::Repair { .. }
            | Work::GoOn { .. }
            | Work::GiveUp { .. }
            | Work::StoreClean { .. } => None,
        }
    }

    /// What a read for a follower lacks in the page cache. It may open files.
    pub fn uncached(&self) -> Uncached {
        match self.work {
            Work::CatchUp { can_wait, .. } => {
                self.reader.uncached_entries(self.from, catch_up_bytes(self.move_rate, can_wait))
            }
            Work::ReadClean { range, .. } => self.reader.uncached(range.0, PEER_MESSAGE_BYTES_MAX as usize),
            _ => Uncached::default(),
        }
    }

    /// Does the work. Returns as many entries as fit into a message, or none if the files cannot be read.
    pub fn run(self) -> ShardInput {
        let LogRead { partition, from, to, reader, work, move_rate, .. } = self;
        match work {
            Work::CatchUp { incarnation, can_wait } => {
                let bytes = catch_up_bytes(move_rate, can_wait);
                let (prev, entries) = attempt(|| reader.chained_entries(from, to, bytes)).unwrap_or_default();
                ShardInput::Machine(Input::Log(
                    partition,
                    LogEvent::EntriesRead { incarnation, from, prev, entries },
                ))
            }
            Work::Lend { to, wanted, lending } => {
                let message = attempt(|| lending.run(partition, &reader));
                ShardInput::Repair(RepairStep::Lent { partition, to, wanted, message })
            }
            Work::LendDiscarded { to, wanted, logs } => {
                let message = attempt(|| lend_discarded(&logs, wanted));
                ShardInput::Repair(RepairStep::Lent { partition, to, wanted, message })
            }
            Work::Verify(step) => {
                let verified = attempt(|| Ok::<_, ()>(step.run(&reader))).unwrap_or_default();
                ShardInput::Verified(partition, Box::new(verified))
            }
            Work::ReadClean { to, range, targets, fallback, is_own, .. } => {
                // A failed read does not prove that the records are missing, so the response covers no offsets.
                let empty = || peer::CleanRange {
                    first: range.0.0,
                    next: range.0.0,
                    response: true,
                    ..Default::default()
                };
                let read = || read_range(&reader, range, targets, fallback.as_deref()).ok_or(());
                let range = attempt(read).unwrap_or_else(empty);
                if is_own {
                    return ShardInput::Clean(partition, CleanStep::Searched { own: to, range });
                }
                ShardInput::Machine(Input::Log(partition, LogEvent::CleanRead { to, range }))
            }
            Work::StoreClean { number, store } => {
                let result = attempt(|| Ok::<_, ()>(store.run())).unwrap_or(Err(CleanError::Cancelled));
                ShardInput::Clean(partition, CleanStep::Stored { number, result })
            }
            Work::Repair { number, stretch, producers } => {
                repair_work(partition, number, || reader.repair(stretch, producers.as_deref()))
            }
            Work::GoOn { number, rebuild, prev, entries } => {
                repair_work(partition, number, || rebuild.go_on(prev, &entries))
            }
            Work::GiveUp { number, rebuild, lost } => {
                repair_work(partition, number, || rebuild.give_up(lost))
            }
        }
    }
}

/// Runs a step of a repair. Its error is kept for the health report.
fn repair_work(
    partition: PartitionId,
    number: u64,
    work: impl FnOnce() -> io::Result<Progress>,
) -> ShardInput {
    let result = attempt(|| Ok::<_, ()>(work()));
    let progress = result.unwrap_or_else(|| Err(io::Error::other("an internal error occurred")));
    ShardInput::Repair(RepairStep::Worked { partition, number, progress: progress.map(Box::new) })
}

fn catch_up_bytes(move_rate: Option<u64>, can_wait: bool) -> usize {
    let share = move_rate.filter(|_| can_wait).map_or(u64::MAX, |rate| rate / MOVE_READS_PER_SECOND);
    share.min(CATCH_UP_BYTES as u64) as usize
}

/// The result, if there is one. A panic counts as no result: the state machine waits for an answer, and a follower would
/// otherwise wait for its entries as long as its leader leads.
fn attempt<T, E>(work: impl FnOnce() -> Result<T, E>) -> Option<T> {
    let Ok(result) = catch_unwind(AssertUnwindSafe(work)) else {
        tracing::error!("a file operation on a log panicked and is treated as failed");
        return None;
    };
    result.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_answered_like_a_failure() {
        assert_eq!(attempt(|| Ok::<_, ()>(1)), Some(1));
        assert_eq!(attempt(|| Err::<(), _>("no such file")), None);
        assert_eq!(attempt(|| -> Result<(), ()> { panic!("on purpose") }), None);
    }
}
