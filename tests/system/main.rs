//! The system suite: clusters, kills under load, greedy clients, large volumes, the guides, and every other test of real
//! processes that is too slow for the quick suite in `tests/e2e/`.
//!
//! `cargo test --workspace --test system` runs it, and so does `.ci/run`.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod access;
mod aged;
mod any_broker;
mod backup;
mod bad_sectors;
mod balancer;
mod batches;
mod budgets;
mod cargo_features;
mod cli;
mod cluster;
mod compaction;
#[path = "../compat/mod.rs"]
mod compat;
mod console;
mod delayed_copies;
mod deleted_files;
mod elections;
mod formation;
mod greedy;
mod group_admin;
mod group_handover;
mod group_metrics;
mod groups;
mod growth;
mod guides;
mod hostile;
mod http;
mod identity;
mod ids;
mod ids_shutdown;
mod import;
mod journal;
mod kafka;
mod keys;
mod kill;
mod kinesis;
mod last_copies;
mod leader_epochs;
mod leftovers;
mod links;
mod load_balancer;
mod losses;
mod lost_transactions;
mod memory;
mod migrate;
mod missing_segments;
mod offset_expiry;
mod one_address;
mod outages;
mod page_output;
mod page_runner;
mod producer_ids;
mod pubsub;
mod push;
mod queue_clients;
mod queues;
mod readiness;
mod rebalance;
mod rebuild;
mod recover;
mod registry;
mod remote;
mod replicate;
mod rot;
mod secured;
mod serve;
mod share;
mod statuses;
mod stream_service;
mod streams;
mod tiered;
mod tls;
mod transactions;
mod user_keys;
mod validation;
