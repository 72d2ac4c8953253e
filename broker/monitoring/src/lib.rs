//! Metrics and readiness. They are available from the first moment of a start to the end of a shutdown.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod families;
mod in_sync;
mod monitor;
mod page;
mod permissions;
mod writer;

pub use self::monitor::{Monitor, Probe, RunningBroker};
pub use self::page::Detail;
pub use self::permissions::Metrics;
