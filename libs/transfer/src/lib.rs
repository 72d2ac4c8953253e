//! Copies topics with their offsets: from Kafka, into a backup, and out of one.

mod access;
pub mod backup;
mod gaps;
mod ids;
pub mod import;
pub mod migrate;
mod queues;
mod schemas;
mod tasks;
mod tiering;
mod topics;
mod transactions;
