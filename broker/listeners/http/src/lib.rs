//! The HTTP listener: `GET /metrics`, `/healthz` and `/readyz`, and everything between a browser and the pages of the console.
//!
//! It has its own thread, from the beginning of startup to the end of shutdown. So it responds while the broker looks for its
//! cluster, recovers its logs, or stops. A scrape costs a shard no time except for a count of its partitions.
//!
//! # Invariants
//! * Heads, bodies, connections, their time, and pages in memory are bounded.
//! * A shard or disk that does not respond in time is missing from the metrics; the others are there.
//! * Requests to the console run on another thread, so they delay neither probes nor scrapes.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod connections;
mod console;
pub mod limits;
mod routes;
mod thread;

pub use connections::HttpThreads;
pub use console::{ConsoleOptions, Logins};
