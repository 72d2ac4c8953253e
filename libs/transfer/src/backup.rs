//! Backups in a directory or a bucket: [`create`] adds a run, [`verify`] checks all runs, [`prune()`] removes old ones, and
//! [`Restore`] imports one into a cluster.
//!
//! `docs/internals/backup-format.md` defines the format. A *copy* is a sequence of data files that covers consecutive offsets of one
//! partition. The files are the only record of progress; a run's manifest names the copy of each partition, and its end.

mod access;
mod boundary;
mod create;
mod cursor;
mod damaged;
mod directory;
mod error;
mod extent;
mod files;
mod groups;
mod history;
mod limits;
mod listing;
mod manifest;
mod no_records;
mod partition;
mod positions;
mod prune;
mod queues;
mod reader;
mod replay;
mod restore;
mod rewind;
mod schemas;
mod unfinished;
mod verify;
mod writer;

pub use caudal_store::Location;
pub use create::{CreateOptions, Created, create};
pub use directory::Backup;
pub use error::{Damage, Error};
pub use history::{History, Until};
pub use manifest::{Manifest, Partition, Topic};
pub use prune::{PruneOptions, Pruned, prune};
pub use restore::{Queues, Restore, RestoreOptions, RestoredTopic, Summary};
pub use unfinished::{UnfinishedRestore, unfinished_restores};
pub use verify::{Verified, verify};

#[cfg(test)]
mod tests;
