//! Protocol clients and test data that the quick suite (`tests/e2e/`) and the system suite (`tests/system/`) share.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]
#![allow(missing_docs, reason = "only tests use this library")]

pub mod api;
pub mod batches;
pub mod beside;
pub mod compaction;
pub mod console;
pub mod hostile;
pub mod http;
pub mod http2;
pub mod import;
pub mod journal;
pub mod kafka;
pub mod load;
pub mod replicas;
pub mod streams;
pub mod tiered;
pub mod validation;
