//! Takes a replica to the lowest term that the catalog allows for its partition (ADR 96). In Raft, a term may rise at any time.

use caudal_broker_base::ids::Term;
use caudal_broker_base::mark;
use raft::eraftpb::{Message, MessageType};

use super::Replica;

impl Replica {
    /// Called before each turn. A leader steps down to `floor`, and stands for election as soon as that term is synced.
    pub(crate) fn reach_term(&mut self, floor: Term) {
        if self.term() >= floor {
            return self.resume_leadership();
        }

        // A follower would depose its leader, and then everyone would wait for an election timeout.
        let follows = !self.is_leader() && self.leader().is_some();
        // A sole voter wins its next election at once, which Raft allows only with a synced log.
        let is_writing = self.is_leader() && !self.is_log_synced();
        if follows || is_writing {
            return;
        }

        mark!("recovery: a replica skips to the term floor");
        self.resumes_leadership = self.is_leader();
        self.raw_mut().raft.become_follower(floor.0, raft::INVALID_ID);
    }

    fn resume_leadership(&mut self) {
        if !self.resumes_leadership || !self.is_term_kept() || !self.is_log_synced() {
            return;
        }
        self.resumes_leadership = false;
        if self.leader().is_some() {
            return;
        }

        // As in a transfer of the leadership, the followers then vote although they have just heard a leader.
        let raft = &mut self.raw_mut().raft;
        let mut message = Message { from: raft.id, to: raft.id, term: raft.term, ..Default::default() };
        message.set_msg_type(MessageType::MsgTimeoutNow);
        // If Raft refuses, the election timeout follows.
        let _ = raft.step(message);
    }

    /// Includes the entries that no `Ready` has returned yet.
    fn is_log_synced(&self) -> bool {
        let log = &self.raw().raft.raft_log;
        self.is_persisted() && log.persisted == log.last_index()
    }
}
