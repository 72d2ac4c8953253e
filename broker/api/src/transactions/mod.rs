//! Transactions: requests to their coordinators, and the producers of a partition.

mod admin;
mod producer;
mod service;

pub use caudal_broker_base::refusal::TransactionRefusal;
pub use caudal_broker_state::{Commit, Producer, ProducerFrame, TransactionDescription, TransactionState};

pub use self::producer::{Ending, StableOffsets, TransactionalCommit};
