//! Commits rows and their offsets to an Iceberg table exactly once, and maintains the table.
//!
//! A [`Lake`] is a destination, and a [`Version`] is one metadata file of a table in it. A [`Writer`] buffers rows, commits them
//! and does the maintenance. Any number of writers may share a table: docs/internals/lake.md describes the protocol.

mod clock;
mod columns;
mod commit;
mod conform;
mod data_file;
mod dead_letters;
mod deletes;
mod error;
mod keys;
mod lake;
mod layout;
mod limits;
mod maintenance;
mod manifests;
mod origins;
mod reader;
mod rest;
mod statistics;
mod store;
mod table;
#[cfg(test)]
mod tests;
mod unfit;
mod version;
mod writer;

pub use clock::now_ms;
pub use dead_letters::errors_table;
pub use error::Error;
pub use lake::{Lake, NAMESPACE};
pub use layout::PartitionBy;
pub use maintenance::Retention;
pub use origins::{Fingerprint, Origin};
pub use rest::{CatalogError, CatalogOptions, Credentials, Secret};
pub use version::{Progress, Totals, Version};
pub use writer::{Activity, Definition, KeyChange, Outcome, Pass, Writer};
