//! Elections with a replica whose tail is doubtful: damage may have removed entries that it had acknowledged (ADR 73).
//!
//! Its own log no longer shows which candidate has all committed entries, but the most up-to-date log of all voters has them.
//! So it supports a candidate, including itself, only if every other voter has reported a log that is not ahead of the
//! candidate's. Requests for votes are such reports in every release, and responses to pre-votes from release 0.7.0 on.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, Term};
use caudal_broker_base::mark;
use caudal_proto::peer;
use raft::eraftpb::MessageType;

use super::replica::Replica;

/// The term and the index of a log's last entry. The greater one is more up to date.
type LogEnd = (Term, Index);

const PRE_VOTE: i32 = MessageType::MsgRequestPreVote as i32;
const PRE_VOTE_RESPONSE: i32 = MessageType::MsgRequestPreVoteResponse as i32;
const VOTE: i32 = MessageType::MsgRequestVote as i32;
const TIMEOUT_NOW: i32 = MessageType::MsgTimeoutNow as i32;

/// The latest report of each other replica.
#[derive(Debug, Default)]
pub(super) struct Doubt {
    log_ends: BTreeMap<u64, LogEnd>,
}

impl Replica {
    pub fn set_doubtful_tail(&mut self, is_doubtful: bool) {
        self.doubt = is_doubtful.then(Box::default);
    }

    pub fn has_doubtful_tail(&self) -> bool {
        self.doubt.is_some()
    }

    /// Records the report in a message. Returns whether Raft must not see the message, because it could then elect a leader
    /// that lacks committed entries.
    pub(super) fn abstains(&mut self, message: &peer::Message) -> bool {
        let term = self.term();
        let Some(doubt) = &mut self.doubt else { return false };
        let log_end = (Term(message.log_term), Index(message.index));
        if Term(message.term) < term {
            // Raft grants nothing for an earlier term, and its response tells the sender the current one.
            return false;
        }
        // A request for the current term is older than the entries of that term.
        let is_report = match message.r#type {
            PRE_VOTE | VOTE => Term(message.term) > term,
            PRE_VOTE_RESPONSE => message.index > 0,
            _ => false,
        };
        if is_report {
            doubt.log_ends.insert(message.from, log_end);
        }
        let candidate = match message.r#type {
            PRE_VOTE | VOTE => log_end,
            PRE_VOTE_RESPONSE | TIMEOUT_NOW if !message.reject => self.log_end(),
            _ => return false,
        };
        let is_safe = self.is_most_up_to_date(candidate);
        if is_safe {
            mark!("doubt: a replica takes part in an election after all have reported");
        } else {
            mark!("doubt: a replica abstains");
        }
        !is_safe
    }

    fn is_most_up_to_date(&self, candidate: LogEnd) -> bool {
        let Some(doubt) = &self.doubt else { return true };
        let voters = self.voters();
        let mut others = voters.voters.iter().chain(&voters.voters_outgoing).filter(|id| **id != self.id().0);
        others.all(|id| doubt.log_ends.get(id).is_some_and(|log_end| *log_end <= candidate))
    }

    fn log_end(&self) -> LogEnd {
        (self.last_term(), self.last_proposed())
    }

    /// Adds the report to an outgoing response to a pre-vote. Raft does not use these fields there.
    pub(super) fn report_log_end(&self, message: &mut peer::Message) {
        if message.r#type == PRE_VOTE_RESPONSE {
            message.log_term = self.last_term().0;
            message.index = self.last_proposed().0;
        }
    }
}

/// The response of a replica that does not take part in Raft; `None` unless the message is a pre-vote.
pub(crate) fn reject_pre_vote(
    request: &peer::Message,
    (last_term, last_index): LogEnd,
) -> Option<peer::Message> {
    (request.r#type == PRE_VOTE).then(|| peer::Message {
        r#type: PRE_VOTE_RESPONSE,
        // A pre-vote has the term after its sender's.
        term: request.term.saturating_sub(1),
        reject: true,
        log_term: last_term.0,
        index: last_index.0,
        ..peer::Message::default()
    })
}

/// The last message of a leader that leaves Raft: its receiver starts an election at once.
pub(crate) fn election_call(term: Term) -> peer::Message {
    peer::Message { r#type: TIMEOUT_NOW, term: term.0, ..peer::Message::default() }
}
