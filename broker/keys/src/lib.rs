//! The key index of one replica: which offsets of its log may hold a key, or an id (ADR 103).
//!
//! The index is a sequence of *runs*. Each covers a range of committed offsets, and has a sorted entry for every record with a key.
//! The newest runs are in memory, and the others in immutable files. No function here reads a clock, spawns or waits for a lock
//! that is held during I/O.
//!
//! # Invariants
//! * The index is a cache. Whatever it cannot vouch for is reported as [`Step::Unindexed`], and the caller scans that.
//! * Every record that a search returns was read from the log.
//! * A run is used only while the log has the batch with which the newest run ends.

mod directory;
mod entry;
mod filter;
mod index;
mod indexing;
pub mod limits;
mod memory;
mod run;
mod runs;
mod search;
mod subject;
mod summary;
mod table;
mod target;

pub use index::{KeyIndex, Pass, RemoteRead, Settings, Status};
pub use memory::Memory;
pub use search::{Order, Query, Step};
pub use subject::Subject;
pub use summary::Placement;

/// Why an index cannot advance. Searches stay correct meanwhile.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] caudal_broker_log::ReadError),
    /// A file of the index cannot be written or removed.
    #[error("cannot write the index: {0}")]
    File(#[from] std::io::Error),
}
