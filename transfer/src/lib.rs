//! Copies topics with their offsets: from Kafka, into a backup, and out of one.

pub mod backup;
pub mod import;
pub mod migrate;
mod tasks;
mod transactions;
