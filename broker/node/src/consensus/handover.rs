//! Delays a leadership transfer until the leader has committed its entries.
//!
//! Raft calls for the election as soon as the successor has every entry. If the leader's own sync is slower than that election,
//! its producers would get an unknown outcome for records that the successor then commits.

use caudal_broker_base::ids::ReplicaId;
use raft::eraftpb::{Message, MessageType};

use super::replica::Replica;
use crate::limits::HAND_OVER_COMMIT_TICKS;

impl Replica {
    /// Removes the successor's call from `messages` while it is early, and sends it once it is due.
    pub(super) fn delay_handover(&mut self, messages: &mut Vec<Message>) {
        let successor = self.raw().raft.lead_transferee;
        if self.commits_before_handover() {
            let count = messages.len();
            messages.retain(|it| it.get_msg_type() != MessageType::MsgTimeoutNow || Some(it.to) != successor);
            self.is_handover_delayed |= messages.len() < count;
        } else if std::mem::take(&mut self.is_handover_delayed)
            && let Some(successor) = successor
        {
            self.call_for(ReplicaId(successor));
        }
    }

    pub(super) fn is_handover_due(&self) -> bool {
        self.is_handover_delayed && !self.commits_before_handover()
    }

    fn commits_before_handover(&self) -> bool {
        // Raft resets `election_elapsed` when a transfer begins.
        self.is_transferring()
            && self.commit() < self.last_index()
            && self.raw().raft.election_elapsed < HAND_OVER_COMMIT_TICKS
    }
}
