//! Followers that catch up from the leader's disk. Their entries travel apart from those for followers in step.
//!
//! `runtime/catch_up.rs` reads the entries, within limits. If retention has removed them, the follower replaces its log by one
//! that begins where the leader's does: `node/partition/snapshot.rs`.
//!
//! Messages of different classes can overtake each other, which would make Raft send entries again. So a follower changes its
//! class only when no message is on its way to it. While it catches up, there is only one at a time.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, ReplicaId, Term};
use caudal_proto::peer::Class;
use raft::eraftpb::{Message, MessageType};

use super::replica::Replica;
use super::store::PendingRead;
use crate::limits::PEER_MESSAGES_IN_FLIGHT;

/// The followers that catch up from the disk, each with the last entry that was sent to it or requested for it.
pub(super) type CatchingUp = BTreeMap<u64, Index>;

/// Entries to read from the log for a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUpRead {
    pub from: Index,
    /// The first entry after the range.
    pub to: Index,
    /// Whether only replicas that do not vote need them: such reads can wait.
    pub can_wait: bool,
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
            self.raw_mut().raft.adjust_max_inflight_msgs(id, 1);
            let last = self.catching_up.entry(id).or_default();
            *last = from.max(*last);
        }
        self.reading.push((from, context));
        CatchUpRead { from, to, can_wait }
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
        let Some(last) = self.catching_up.get_mut(&message.to) else { return Class::Appends };
        if matched < *last {
            *last = message.entries.last().map_or(*last, |entry| Index(entry.index).max(*last));
            return Class::Bulk;
        }
        self.catching_up.remove(&message.to);
        self.raw_mut().raft.adjust_max_inflight_msgs(message.to, PEER_MESSAGES_IN_FLIGHT);
        Class::Appends
    }

    /// Takes in the terms of repaired entries, each with its first index. With other terms they could not be sent to a follower.
    pub fn correct_terms(&mut self, found: &[(Index, Term)]) {
        self.raw_mut().mut_store().correct_terms(found);
    }

    /// Called when leadership is lost: no follower catches up from here any more.
    pub(super) fn stop_catch_up(&mut self) {
        for id in std::mem::take(&mut self.catching_up).into_keys() {
            self.raw_mut().raft.adjust_max_inflight_msgs(id, PEER_MESSAGES_IN_FLIGHT);
        }
    }
}
