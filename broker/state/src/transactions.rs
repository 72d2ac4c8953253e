//! Transactional ids and their transactions: the state of a transaction coordinator (`docs/internals/transactions.md`).
//!
//! It is part of a partition of consumer groups, and shares its rounds and snapshots. Every command is checked when it is applied.

mod apply;
mod idle;
mod request;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_base::refusal::TransactionRefusal;
use caudal_broker_base::usage::{SharedBudget, Usage};
use caudal_proto::batch::Marker;

use self::idle::IdleIds;
pub use self::request::{
    OffsetCommit, Producer, TransactionCommand, TransactionDescription, TransactionEvent, TransactionReply,
    TransactionRequest, TransactionState,
};
use crate::Catalog;
use crate::limits::{TRANSACTIONAL_ID_BYTES_MAX, TRANSACTIONAL_ID_IDLE_MS, TRANSACTIONS_BYTES_MAX};

/// Producer ids from here on belong to transactional ids. The control partition never reaches them.
pub use crate::limits::TRANSACTIONAL_PRODUCER_IDS;

const BUDGET: SharedBudget = SharedBudget {
    name: "transactional_id_bytes",
    unit: "bytes for the transactional ids of a coordinator",
    advice: "at the limit, idle ids expire early; reuse ids, lower transactional_id_retention or raise max_transactional_id_bytes",
};

/// How many transactional ids a coordinator partition keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdLimits {
    /// `max_transactional_id_bytes`.
    pub bytes: u64,
    /// `transactional_id_retention`.
    pub retention_ms: i64,
}

impl Default for IdLimits {
    fn default() -> IdLimits {
        IdLimits { bytes: TRANSACTIONS_BYTES_MAX, retention_ms: TRANSACTIONAL_ID_IDLE_MS }
    }
}

/// The transactional ids of one coordinator partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transactions {
    ids: BTreeMap<Arc<str>, Transactional>,
    idle: IdleIds,
    /// `None` until a command sets them: the defaults apply, and ids expire by age alone, as in release 0.3.0.
    limits: Option<IdLimits>,
    /// The lower bits of the last producer id that was issued.
    last_issued: i64,
    /// An upper limit for the size in a snapshot.
    bytes: u64,
}

/// One transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Transactional {
    producer: Producer,
    /// What the same producer had before its epoch was last raised. A repeated request carries it.
    previous: Option<Producer>,
    timeout_ms: u32,
    /// The number of the latest transaction. It wraps around.
    number: i32,
    /// When that began, in ms since the epoch.
    started_ms: i64,
    /// How long it has been open at least, by the ticks of its coordinators.
    age_ms: u32,
    /// The participants of the latest transaction, while it is open or ending.
    participants: BTreeSet<PartitionId>,
    /// Set from the decision until every participant has written this marker.
    ending: Option<Marker>,
    /// Whether a partition's join opened the transaction, as in KIP-890.
    is_implied: bool,
    outcome: Outcome,
    changed_ms: i64,
}

/// The last decision of a transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Initialized = 0,
    Committed = 1,
    Aborted = 2,
    /// Aborted by the coordinator, after the timeout or for an operator.
    Expired = 3,
}

impl Transactional {
    fn is_open(&self) -> bool {
        self.ending.is_none() && !self.participants.is_empty()
    }

    fn bytes(&self, id: &str) -> u64 {
        (160 + id.len() + PARTICIPANT_BYTES * self.participants.len()) as u64
    }

    fn describe(&self, id: &Arc<str>, participants: Vec<PartitionId>) -> TransactionDescription {
        let state = match (self.ending, self.outcome) {
            (Some(Marker { commit: true, .. }), _) => TransactionState::PrepareCommit,
            (Some(_), _) => TransactionState::PrepareAbort,
            _ if self.is_open() => TransactionState::Ongoing,
            (_, Outcome::Initialized) => TransactionState::Empty,
            (_, Outcome::Committed) => TransactionState::CompleteCommit,
            (_, Outcome::Aborted | Outcome::Expired) => TransactionState::CompleteAbort,
        };
        let Transactional { producer, timeout_ms, number, .. } = *self;
        let started_ms = (!self.participants.is_empty()).then_some(self.started_ms);
        TransactionDescription {
            id: Arc::clone(id),
            producer,
            state,
            timeout_ms,
            number,
            started_ms,
            participants,
        }
    }
}

/// The size of a participant in a snapshot, at most.
const PARTICIPANT_BYTES: usize = 32;

impl Transactions {
    /// A transactional id with its participants.
    pub fn describe(&self, id: &str) -> Option<TransactionDescription> {
        let (id, known) = self.ids.get_key_value(id)?;
        Some(known.describe(id, known.participants.iter().copied().collect()))
    }

    /// A transactional id without its participants.
    pub fn summary(&self, id: &str) -> Option<TransactionDescription> {
        self.ids.get_key_value(id).map(|(id, known)| known.describe(id, Vec::new()))
    }

    /// All transactional ids, without their participants.
    pub fn list(&self) -> impl ExactSizeIterator<Item = TransactionDescription> {
        self.ids.iter().map(|(id, known)| known.describe(id, Vec::new()))
    }

    /// How long the latest transaction of an id is known to have been open.
    pub fn age_ms(&self, id: &str) -> u32 {
        self.ids.get(id).map_or(0, |known| known.age_ms)
    }

    pub fn usage(&self) -> Usage {
        BUDGET.usage(self.bytes, self.limits.unwrap_or_default().bytes)
    }

    /// The marker that the participants of a decided transaction have to write.
    pub fn marker(&self, id: &str) -> Option<Marker> {
        self.ids.get(id)?.ending
    }

    /// The number of the producer's open transaction, if it has all these participants.
    pub fn joined(&self, id: &str, producer: Producer, participants: &[PartitionId]) -> Option<i32> {
        let known = self.ids.get(id).filter(|known| known.producer == producer && known.is_open())?;
        participants
            .iter()
            .all(|participant| known.participants.contains(participant))
            .then_some(known.number)
    }
}

/// Checks the length of a transactional id.
///
/// # Errors
/// `InvalidId`.
pub fn transactional_id(id: &str) -> Result<Arc<str>, TransactionRefusal> {
    match id.len() {
        1..=TRANSACTIONAL_ID_BYTES_MAX => Ok(id.into()),
        bytes => Err(TransactionRefusal::InvalidId { bytes, limit: TRANSACTIONAL_ID_BYTES_MAX }),
    }
}

/// Whether a transaction's number comes after that of the last marker, if there was one.
pub fn is_newer(number: i32, last: Option<i32>) -> bool {
    last.is_none_or(|last| number.wrapping_sub(last) > 0)
}

impl Catalog {
    /// The partition whose leader coordinates a group or a transactional id; `None` until the cluster has created it.
    pub fn coordinator_partition(&self, name: &str) -> Option<PartitionId> {
        let count = u32::try_from(self.topic_by_id(TopicId::GROUPS)?.partition_count()).unwrap_or(0).max(1);
        Some(PartitionId {
            topic: TopicId::GROUPS,
            partition: (crc32fast::hash(name.as_bytes()) % count).cast_signed(),
        })
    }
}
