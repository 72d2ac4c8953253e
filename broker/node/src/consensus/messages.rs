//! What a replica adds to Raft's messages, and heartbeats that skip the Ready loop.
//!
//! An append has the chain value of the entry before its entries: a follower with another one has a different log. In idle
//! partitions, heartbeats and their answers are the only messages, thousands a second: they do not wait for a sync.

use caudal_broker_base::ids::{Index, Term};
use caudal_proto::peer::{self, Beat};
use raft::eraftpb::{Message, MessageType};

use super::replica::Replica;
use super::wire::to_peer;

impl Replica {
    /// A message with its class; `None` if it must not leave the replica. An append gets the chain value of the entry before
    /// its entries if that is in memory. It is for followers in step, and for those that catch up from the disk.
    pub(super) fn outgoing(&mut self, message: Message) -> Option<(peer::Class, peer::Message)> {
        let is_append = message.get_msg_type() == MessageType::MsgAppend;
        let (index, term) = (Index(message.index), Term(message.log_term));
        let class = self.class(&message);
        let mut message = to_peer(self.partition(), message)?;
        message.prev = is_append.then(|| self.raw().store().chain(index, term)).flatten();
        message.paced = is_append && self.paces(message.to);
        self.guard.tell(&mut message);
        self.report_log_end(&mut message);
        Some((class, message))
    }

    /// Checks that this log is the same as the leader's. If both have the same index and term somewhere, all entries up to
    /// there must be the same. If not, one log has something that was never agreed on, and no replica may build on it.
    /// Both must also have the same term for the last entry that is committed here.
    ///
    /// # Errors
    /// The logs differ: the reason as text.
    pub(super) fn compare(&self, message: &Message, prev: Option<u32>) -> Result<(), String> {
        let is_append = message.get_msg_type() == MessageType::MsgAppend;
        if !is_append || message.term < self.raw().raft.term {
            return Ok(());
        }
        let Some(difference) = self.other_chain(message, prev).or_else(|| self.other_committed_term(message))
        else {
            return Ok(());
        };
        Err(format!(
            "the log differs from its leader's: {difference} at replica {}; replace this replica by another one",
            message.from
        ))
    }

    fn other_chain(&self, append: &Message, prev: Option<u32>) -> Option<String> {
        let (index, term) = (Index(append.index), Term(append.log_term));
        let theirs = prev?;
        let ours = self.raw().store().chain(index, term).filter(|ours| *ours != theirs)?;
        Some(format!("entry {index} of term {term} has the chain value {ours:#010x} here and {theirs:#010x}"))
    }

    /// A loss entry can have another term than the entry that it replaces. Raft never truncates a committed entry, so it would
    /// reject this append, and the leader would send it again for ever.
    fn other_committed_term(&self, append: &Message) -> Option<String> {
        let log = &self.raw().raft.raft_log;
        if append.index != log.committed {
            return None;
        }
        let ours = log.term(append.index).ok().filter(|ours| *ours != append.log_term)?;
        Some(format!("the committed entry {} has the term {ours} here and {}", append.index, append.log_term))
    }
}

impl Replica {
    /// The last entry that a leader's heartbeat proves to be lost here. A heartbeat commits only what its receiver has
    /// acknowledged as synced.
    pub fn lost_by_heartbeat(&self, term: Term, commit: Index) -> Option<Index> {
        (term >= self.term() && commit > self.last_index()).then_some(commit)
    }

    /// As [`Replica::lost_by_heartbeat`], for any message.
    pub fn lost_by_message(&self, message: &peer::Message) -> Option<Index> {
        let is_heartbeat = message.r#type == MessageType::MsgHeartbeat as i32;
        self.lost_by_heartbeat(Term(message.term), Index(message.commit)).filter(|_| is_heartbeat)
    }

    /// Whether Raft has messages to send.
    pub fn has_messages(&self) -> bool {
        !self.raw().raft.msgs.is_empty()
    }

    /// Frees the memory that Raft keeps for its next messages and entries: a tenth of an idle replica's.
    pub fn free_buffers(&mut self) {
        let raft = &mut self.raw_mut().raft;
        raft.msgs.shrink_to_fit();
        raft.raft_log.unstable.entries.shrink_to_fit();
    }

    /// Takes Raft's messages if all of them are heartbeats or answers to heartbeats. Takes none while the term or the vote is
    /// being synced: a replica must never forget a term that it has told others.
    pub fn heartbeats(&mut self) -> impl Iterator<Item = Beat> {
        let id = self.partition();
        let plain = self.is_term_kept() && self.raw().raft.msgs.iter().all(is_heartbeat);
        let messages = &mut self.raw_mut().raft.msgs;
        let (topic_high, topic_low) = id.topic.0.as_u64_pair();
        let count = if plain { messages.len() } else { 0 };
        messages.drain(..count).map(move |message| Beat {
            topic_high,
            topic_low,
            partition: id.partition,
            from: message.from,
            to: message.to,
            answer: message.get_msg_type() == MessageType::MsgHeartbeatResponse,
            term: message.term,
            commit: message.commit,
            // The node adds the other fields.
            ..Beat::default()
        })
    }

    /// Handles a heartbeat, or an answer to one. Raft's reaction is in [`Replica::heartbeats`], or makes [`Replica::has_ready`]
    /// true.
    pub fn hear(&mut self, beat: &Beat) {
        let (from, to, term, commit) = (beat.from, beat.to, beat.term, beat.commit);
        let mut message = Message { from, to, term, commit, ..Message::default() };
        let answer = MessageType::MsgHeartbeatResponse;
        message.set_msg_type(if beat.answer { answer } else { MessageType::MsgHeartbeat });
        // Raft refuses late or foreign messages, which may be dropped.
        let _ = self.raw_mut().step(message);
    }
}

fn is_heartbeat(message: &Message) -> bool {
    let kind = message.get_msg_type();
    let is_heartbeat = matches!(kind, MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse);
    is_heartbeat && message.context.is_empty()
}
