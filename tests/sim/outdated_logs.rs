//! What may be undone because the log that a recovery keeps is outdated (guarantee 4).
//!
//! These limits are derived from that replica's log, so they excuse only the offsets concerned.

use std::collections::BTreeSet;
use std::ops::Range;

use caudal_broker::ids::PartitionId;
use caudal_broker::state::Recovery;
use caudal_harness::history::{Event, Partition, Violation};

use crate::faults::stored_log::{StoredLog, intact_batches};
use crate::world::World;

/// How a log differs from what clients have seen.
pub(crate) struct OutdatedLog {
    partition: Partition,
    /// The offsets at which it has records of an earlier leader in place of committed ones that are lost.
    diverged: BTreeSet<i64>,
    /// The offsets between its start and the last one that a reader was told.
    untrimmed: Range<i64>,
}

impl OutdatedLog {
    /// Whether the violation is the return of the records whose trim this log had missed.
    pub(crate) fn excuses(&self, violation: &Violation) -> bool {
        let Violation::LogStartWentBack { partition, from, to } = *violation else { return false };
        partition == self.partition && from == self.untrimmed.end && self.untrimmed.contains(&to)
    }
}

impl World {
    /// Examines the log that a plan keeps, before the recovery changes it.
    pub(crate) fn examine_kept_log(&self, id: PartitionId, plan: &Recovery) -> OutdatedLog {
        let host = &self.hosts[plan.node.0 as usize - 1];
        let partition = id.partition as Partition;

        let mut diverged = BTreeSet::new();
        for (_, replica, frame) in intact_batches(host, &[id]) {
            for offset in frame.header.base_offset.0..frame.header.next_offset().0 {
                let committed = self.agreement.committed_term(id, offset);
                let is_superseded = committed.is_some_and(|term| term > frame.header.term);
                if plan.replica == Some(replica) && is_superseded && self.is_destroyed(id, offset) {
                    diverged.insert(offset);
                }
            }
        }

        // A trim in the log counts even if the replica has not applied it.
        let last_trim = StoredLog::read(&host.fs, id).and_then(|log| log.last_trim(&host.fs));
        let start = plan.log_start.0.max(last_trim.unwrap_or(0));
        OutdatedLog { partition, diverged, untrimmed: start..self.told_log_start(partition) }
    }

    /// The last log start that a reader was told.
    fn told_log_start(&self, partition: Partition) -> i64 {
        let told = self.history.iter().rev().find_map(|event| match *event {
            Event::LogStart { partition: of, offset } if of == partition => Some(offset),
            _ => None,
        });
        told.unwrap_or(0)
    }

    /// Forgets the lost records whose offsets the recovered log has given to others.
    pub(crate) fn continue_from(&mut self, log: OutdatedLog) {
        let mut sent = BTreeSet::new();
        self.history.retain(|event| match *event {
            Event::Sent { partition, record, .. } if partition == log.partition => {
                sent.insert(record);
                true
            }
            Event::Acked { record, offset } => !(sent.contains(&record) && log.diverged.contains(&offset)),
            Event::Read { partition, offset, .. } => {
                !(partition == log.partition && log.diverged.contains(&offset))
            }
            _ => true,
        });
        for offset in &log.diverged {
            self.served_by_followers.remove(&(log.partition, *offset));
        }

        if !log.diverged.is_empty() {
            self.coverage.counts.add("recoveries of a diverged log", 1);
        }
        if !log.untrimmed.is_empty() {
            self.coverage.counts.add("undone trims", 1);
        }
        self.outdated_logs.push(log);
    }
}
