//! What is released stays: data, programs and clusters of a release work with every later commit.
//!
//! `releases/COMMIT/` holds what that commit's own broker wrote and said. It is never changed. `RELEASE=COMMIT` records the
//! binary under test as a new one. This is a module of the system suite; `promises.rs` has the tests of the quick suite.

mod active_index;
mod archives;
mod backup;
mod balancer;
mod brokers;
mod damaged_backup;
mod data;
mod delayed;
mod features;
mod holdings;
mod journal;
mod kafka_groups;
mod levels;
mod migration;
mod old_producers;
mod pruned_backup;
mod quarantine;
mod raw;
mod releases;
mod said;
mod schemas;
mod secured;
mod site;
mod tiered;
mod written;

/// The programs of each release, in a module named `release_COMMIT`. `tests/build.rs` copies them from `releases/COMMIT/`.
mod programs {
    include!(concat!(env!("OUT_DIR"), "/programs.rs"));
}
