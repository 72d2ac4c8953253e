//! Pages for operators: `GET /metrics`, `/healthz`, `/readyz`. Nothing can be changed through them.
//!
//! It has its own thread, from the first moment of a start to the end of an orderly stop. So it answers while the broker looks
//! for its cluster, recovers its logs, or stops. A scrape costs a shard no time except for a count of its partitions.
//!
//! # Invariants
//! * One request for each connection; heads, connections, their time, and pages in memory are bounded.
//! * A shard or disk that does not answer in time is missing on the page; the others are there.

pub mod connections;
pub mod families;
pub mod login;
pub mod page;
pub mod routes;
pub mod state;
pub mod worded;
pub mod writer;

pub use connections::HttpThread;
pub use state::{HttpState, RunningBroker};
