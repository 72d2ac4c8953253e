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

pub mod clock;
pub mod disk;
pub mod event_loop;
pub mod health;
pub mod host;
pub mod lifecycle;
pub mod limits;
pub mod mail;
pub mod meters;
pub mod net;
pub mod pacing;
pub mod remote;
pub mod views;
