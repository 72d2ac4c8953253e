//! Writes batches into topics in import mode, at the offsets that they carry. Migration and restore share it.
//!
//! A partition's end is the only checkpoint: the broker appends only if the importer knows that end, so a retry or a second
//! importer cannot duplicate a record.

mod error;
mod importer;
mod prepare;
mod target;
mod writer;

pub use error::Error;
pub use importer::{Append, Importer};
pub use target::{Opened, Target, TargetSpec, TargetState, finish, state};
pub(crate) use target::{each_partition, states};
