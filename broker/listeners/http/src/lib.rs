//! Pages for operators: `GET /metrics`, `/healthz`, `/readyz`. Nothing can be changed through them.
//!
//! It has its own thread, from the first moment of a start to the end of an orderly stop. So it answers while the broker looks
//! for its cluster, recovers its logs, or stops. A scrape costs a shard no time except for a count of its partitions.
//!
//! # Invariants
//! * One request for each connection; heads, connections, their time, and pages in memory are bounded.
//! * A shard or disk that does not answer in time is missing on the page; the others are there.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod connections;
pub mod limits;
mod routes;

pub use connections::HttpThread;
