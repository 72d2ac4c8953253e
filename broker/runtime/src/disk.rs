//! The threads and tasks that work on the data directory outside the shards.

pub mod catch_up;
pub mod cleaner;
pub mod data_format;
pub mod indexer;
pub mod journaling;
pub mod open_files;
pub mod readers;
mod removals;
pub mod scrub;
pub mod threads;
pub mod usage_report;
