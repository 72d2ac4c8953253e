//! The end-to-end tests of the quick suite: real processes, real sockets, the CLI, and the API as any client sees it.
//!
//! Each test starts a single broker of its own, and takes a few seconds at most. Clusters and slow tests are in
//! `tests/system/`. Each file has one subject; `docs/reference/guarantees.md` names the tests of each guarantee.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod access;
mod backup;
mod balancer;
mod batches;
mod board;
mod budgets;
mod cli;
mod compaction;
mod console;
mod damage;
mod deleted_files;
mod environment;
mod expansion;
mod failover;
mod fetch;
mod first_minute;
mod formation;
mod going_back;
mod groups;
mod hostile;
mod http;
mod http_records;
mod idempotence;
mod identity;
mod ids;
mod import;
mod journal;
mod kafka;
mod key_placement;
mod keys;
mod kinesis;
mod migrate;
mod name_collisions;
mod produce;
mod pubsub;
mod push;
mod queue_clients;
mod queues;
mod readiness;
mod registry;
mod remote;
mod rot;
mod round_trips;
mod schema_tools;
mod secured;
mod serve;
mod services;
mod stream_service;
mod streams;
mod terminal;
mod tiered;
mod tls;
mod topics;
mod transactions;
mod uncached;
mod user_keys;
mod validation;
mod webhooks;
