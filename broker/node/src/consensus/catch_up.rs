//! Followers that catch up from the leader's disk. Their entries travel apart from those for followers in step.
//!
//! `broker/runtime/src/disk/catch_up.rs` reads the entries, within limits. If retention has removed them, the follower replaces its log by one
//! that begins where the leader's does: `node/partition/snapshot.rs`.
//!
//! Messages of different classes can overtake each other, which would make Raft send entries again. So a follower changes its
//! class only when no message is on its way to it. Therefore it gets one message at a time when its catch-up begins, and again when
//! it reaches the entries in memory. In between it gets a window of several, so that transfers and syncs overlap.

use std::collections::{BTreeMap, VecDeque};

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_log::Entry;
use caudal_proto::peer::Class;
use raft::eraftpb::{Message, MessageType};

use super::replica::Replica;
use super::store::PendingRead;
use crate::limits::{CATCH_UP_MESSAGES_IN_FLIGHT, PEER_MESSAGES_IN_FLIGHT};

/// The followers that catch up from the disk.
pub(super) type CatchingUp = BTreeMap<u64, CatchUp>;

/// The state of a follower that catches up from the disk.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    /// The last entry that was sent to it or requested for it.
    last: Index,
    /// Whether the latest read for it has failed.
    is_blocked: bool,
}

/// Entries to read from the log for a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUpRead {
    pub from: Index,
    /// The first entry after the range.
    pub to: Index,
    /// Whether only replicas that do not vote need them: such reads can wait.
    pub can_wait: bool,
}

/// Shares [`CATCH_UP_MESSAGES_IN_FLIGHT`] among the partitions of a shard. A follower holds each message in memory until it is
/// synced, and many partitions that catch up together fill the link with one message each.
#[derive(Debug, Default)]
pub(crate) struct CatchUpWindows {
    /// The partitions of the shard's latest reads.
    recent: VecDeque<PartitionId>,
}

impl CatchUpWindows {
    /// Records a completed read, and returns how many messages its partition may have in flight to a follower.
    pub(crate) fn after_read(&mut self, partition: PartitionId) -> usize {
        if self.recent.len() == CATCH_UP_MESSAGES_IN_FLIGHT {
            self.recent.pop_front();
        }
        self.recent.push_back(partition);
        self.recent.iter().filter(|recent| **recent == partition).count()
    }
}

impl Replica {
    /// The reads of entries that followers need and that are not in memory. From now on these followers catch up from the disk.
    pub(super) fn catch_up_reads(&mut self) -> Vec<CatchUpRead> {
        let wanted = self.raw_mut().mut_store().take_wanted();
        wanted.into_iter().map(|wanted| self.catch_up_read(wanted)).collect()
    }

    fn catch_up_read(&mut self, PendingRead { from, to, context }: PendingRead) -> CatchUpRead {
        let raft = &self.raw().raft;
        let voters = self.voters();
        let lack = raft.prs().iter().filter(|(id, progress)| **id != raft.id && progress.next_idx == from.0);
        let lacking: Vec<u64> = lack.map(|(id, _)| *id).collect();
        let can_wait = !lacking.iter().any(|id| voters.has(*id));
        for id in lacking {
            if !self.catching_up.contains_key(&id) {
                self.raw_mut().raft.adjust_max_inflight_msgs(id, 1);
            }
            let last = &mut self.catching_up.entry(id).or_default().last;
            *last = from.max(*last);
        }
        self.reading.push((from, context));
        CatchUpRead { from, to, can_wait }
    }

    /// Takes the entries of a [`CatchUpRead`], from `from` on, with the chain value before them. `entries` is empty if they cannot
    /// be read. A follower that gets them may have `window` messages in flight.
    pub fn fetched(&mut self, from: Index, prev: Option<u32>, entries: Vec<Entry>, window: usize) {
        let Some(at) = self.reading.iter().position(|(first, _)| *first == from) else { return };
        let (_, context) = self.reading.swap_remove(at);
        let mut waiting: Vec<u64> = self.catching_up.keys().copied().collect();
        waiting.retain(|id| self.next_index(*id) == Some(from));
        let read = !entries.is_empty();
        let raw = self.raw_mut();
        let bytes = raw.mut_store().fetched(from, prev, entries);
        // Without entries Raft would ask for them again at once, for ever.
        if read {
            // All of them go into one message: the rest would have to be read again.
            let usual = raw.raft.max_msg_size;
            raw.raft.max_msg_size = bytes.max(usual);
            raw.on_entries_fetched(context);
            raw.raft.max_msg_size = usual;
        }
        raw.mut_store().forget_fetched();
        for id in waiting {
            self.catching_up.entry(id).and_modify(|catch_up| catch_up.is_blocked = !read);
            if let Some(next) = self.next_index(id).filter(|next| *next > from) {
                self.continue_catch_up(id, next, window);
            }
        }
    }

    /// Whether a follower needs an entry that this leader cannot read.
    pub fn is_blocked(&self, follower: ReplicaId) -> bool {
        self.catching_up.get(&follower.0).is_some_and(|catch_up| catch_up.is_blocked)
    }

    /// Sets the window of a follower that was just sent entries from the disk, and needs `next` now.
    fn continue_catch_up(&mut self, follower: u64, next: Index, window: usize) {
        let raw = self.raw_mut();
        if raw.store().is_only_on_disk(next) {
            raw.raft.adjust_max_inflight_msgs(follower, window);
            // This requests the next read, unless the window is full.
            raw.raft.send_append(follower);
        } else {
            raw.raft.adjust_max_inflight_msgs(follower, 1);
        }
    }

    /// The first entry that has not been sent to a follower.
    fn next_index(&self, follower: u64) -> Option<Index> {
        let progress = self.raw().raft.prs().get(follower).filter(|_| self.is_leader())?;
        Some(Index(progress.next_idx))
    }

    /// The class of connection for a message.
    pub(super) fn class(&mut self, message: &Message) -> Class {
        match message.get_msg_type() {
            MessageType::MsgAppend => {}
            MessageType::MsgAppendResponse => return Class::Answers,
            MessageType::MsgSnapshot => return Class::Bulk,
            _ => return Class::Control,
        }
        let matched = self.matched(ReplicaId(message.to));
        let Some(CatchUp { last, .. }) = self.catching_up.get_mut(&message.to) else { return Class::Appends };
        if matched < *last {
            *last = message.entries.last().map_or(*last, |entry| Index(entry.index).max(*last));
            return Class::Bulk;
        }
        self.catching_up.remove(&message.to);
        self.raw_mut().raft.adjust_max_inflight_msgs(message.to, PEER_MESSAGES_IN_FLIGHT);
        Class::Appends
    }

    /// Called when leadership is lost: no follower catches up from here any more.
    pub(super) fn stop_catch_up(&mut self) {
        for id in std::mem::take(&mut self.catching_up).into_keys() {
            self.raw_mut().raft.adjust_max_inflight_msgs(id, PEER_MESSAGES_IN_FLIGHT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_catch_up_together_share_the_window() {
        let window_among = |partitions: i32| {
            let mut windows = CatchUpWindows::default();
            let mut window = 0;
            for read in 0..100 {
                window =
                    windows.after_read(PartitionId { partition: read % partitions, ..PartitionId::CONTROL });
            }
            window
        };
        let all = CATCH_UP_MESSAGES_IN_FLIGHT;
        assert_eq!([1, 2, 50].map(window_among), [all, all / 2, 1]);
    }
}
