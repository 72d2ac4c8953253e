//! The runtime around the state machine: threads, sockets, time, and everything that can block, wait or fail. It decides
//! nothing about records.
//!
//! ```text
//!   shard thread 0..n          disk thread              reader pool
//!   current-thread runtime     the rounds of all        cold reads,
//!   accept loop, grpc tasks,   shards, together         verified
//!   event loop, timers
//! ```
//!
//! # Invariants
//! * Only a shard's own thread uses its state machine and its logs.
//! * A shard has at most one round at the disk.
//! * Every queue has a limit, and no shard waits for another.
//! * Requests that wait for a partition are woken after every change of it: no wake-up is lost.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod accepting;
pub mod alarm;
mod assignments;
pub mod background;
pub mod block_device;
pub mod catch_up;
pub mod cleaner;
pub mod clock;
pub mod clock_watch;
pub mod cold;
pub mod config;
pub mod connections;
pub mod control_rebuild;
pub mod data_format;
pub mod deleted_files;
pub mod demotion;
pub mod disk;
pub mod disk_budget;
pub mod disk_space;
pub mod disk_usage;
pub mod elections;
pub mod event_loop;
pub mod follower_reads;
pub mod handle;
pub mod isolation;
pub mod journaling;
mod leaders;
pub mod lifecycle;
pub mod limits;
pub mod listener;
pub mod machine_memory;
pub mod mailbox;
pub mod memory;
pub mod meters;
pub mod open_files;
pub mod outcomes;
pub mod partition_view;
pub mod peers;
pub mod polling;
pub mod problems;
pub mod process;
mod rate_limit;
pub mod readers;
pub mod rebuild_note;
pub mod remote_health;
pub mod remote_store;
mod removals;
pub mod scrub;
pub mod shard;
pub mod sizing;
pub mod sleepers;
mod socket;
pub mod stalls;
pub mod store_check;
pub mod system_limits;
pub mod tickets;
pub mod tls;
pub mod uploads;
pub mod usage;
pub mod views;
pub mod watchdog;
pub mod watcher;
