//! What is released stays: data, programs and clusters of a release work with every later commit.
//!
//! `releases/COMMIT/` holds what that commit's own broker wrote and said. It is never changed. `RELEASE=COMMIT` records the
//! binary under test as a new one.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod archives;
mod backup;
mod balancer;
mod brokers;
mod data;
mod features;
mod holdings;
mod journal;
mod kafka_groups;
mod levels;
mod migration;
mod pruned_backup;
mod raw;
mod releases;
mod schemas;
mod secured;
mod site;
mod tiered;
mod written;
