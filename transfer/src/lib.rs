//! Copies topics with their offsets: from Kafka, into a backup, and out of one.

pub mod import;
pub mod migrate;
