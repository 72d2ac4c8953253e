//! Protocol clients and test data that the quick suite (`tests/e2e/`) and the system suite (`tests/system/`) share.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]
#![allow(missing_docs, reason = "only tests use this library")]

pub mod access;
pub mod api;
pub mod backup;
pub mod batches;
pub mod beside;
pub mod budgets;
pub mod compacted_topic;
pub mod compaction;
pub mod console;
pub mod deleted_files;
pub mod disk;
pub mod group_admin;
pub mod hostile;
pub mod http;
pub mod http2;
pub mod ids;
pub mod import;
pub mod jobs;
pub mod journal;
pub mod kafka;
pub mod keys;
pub mod kinesis;
pub mod load;
pub mod login;
pub mod migrate;
pub mod outcome;
pub mod pki;
pub mod pubsub;
pub mod push;
pub mod queues;
pub mod registry;
pub mod remote;
pub mod replicas;
pub mod repository;
pub mod round_trips;
pub mod schema_tools;
pub mod sdk;
pub mod secured;
pub mod stream_service;
pub mod streams;
pub mod tiered;
pub mod tls;
pub mod transactions;
pub mod user_keys;
pub mod validation;
pub mod wrong_clock;
