//! Rejections that concern a transaction, from its coordinator or from a partition.

use super::{GroupRefusal, Refusal};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransactionRefusal {
    #[error("invalid transactional id: it has {bytes} bytes, but must have 1 to {limit}")]
    InvalidId { bytes: usize, limit: usize },
    #[error("invalid transaction timeout of {timeout_ms} ms: it must be from 1 to {limit} ms")]
    InvalidTimeout { timeout_ms: i64, limit: u32 },
    #[error("transactional id {id:?} does not exist")]
    Unknown { id: String },
    #[error(
        "producer {producer_id} does not belong to transactional id {id:?}, or the id has expired: initialize the producer again"
    )]
    ProducerMismatch { id: String, producer_id: i64 },
    #[error(
        "the producer of transactional id {id:?} was fenced: another producer has taken the id over, or its transaction was \
         aborted after its timeout or by an operator"
    )]
    Fenced { id: String },
    #[error("the partition was not added to the open transaction of {id:?}: abort the transaction")]
    NotAdded { id: String },
    #[error("cannot commit the transaction of {id:?}: {}", if *expired { "it was aborted after its timeout or by an operator" } else { "it was aborted, or none was begun" })]
    Aborted { id: String, expired: bool },
    #[error("cannot abort the transaction of {id:?}: it is already committed")]
    Committed { id: String },
    #[error("{subject} has no open transaction")]
    NotOpen { subject: String },
    #[error("the previous transaction of {id:?} is still being completed: try again")]
    Concurrent { id: String },
    #[error("{what} is limited to {limit}: abort the transaction, or try again when others have ended")]
    Full { what: &'static str, limit: u64 },
    #[error(
        "the coordinator of transactional id {id:?} has not let the partition join the transaction yet: try again"
    )]
    CoordinatorUnavailable { id: String },
    /// The listener closes the connection instead of responding.
    #[error("the request came on a connection that its producer may have given up: connect again")]
    StaleConnection,
}

impl From<TransactionRefusal> for Refusal {
    fn from(refusal: TransactionRefusal) -> Refusal {
        Refusal::Group(GroupRefusal::Transaction(refusal))
    }
}

impl Refusal {
    /// The rejection, if it concerns a transaction.
    pub fn transaction(&self) -> Option<&TransactionRefusal> {
        match self {
            Refusal::Group(GroupRefusal::Transaction(refusal)) => Some(refusal),
            _ => None,
        }
    }
}
