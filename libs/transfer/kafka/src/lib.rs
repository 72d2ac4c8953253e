//! The Kafka client with which a migration reads its source.
//!
//! Unlike a consumer library, it returns record batches as the brokers store them, so that they can be copied without
//! decompression. It only reads, and it speaks to Kafka 2.1 and later. Begin with [`Client::connect`].

mod acls;
mod client;
mod committed;
mod connection;
mod error;
mod fetch;
mod groups;
mod limits;
mod offsets;
mod properties;
mod registry;
mod routes;
mod sasl;
mod security;
mod tls;
mod topics;
mod transactions;

#[cfg(test)]
mod tests;

pub use acls::Acl;
pub use client::Client;
pub use error::Error;
pub use fetch::Fetched;
pub use groups::{CommittedOffset, Group};
pub use offsets::Offsets;
pub use properties::PropertiesError;
pub use registry::{Registry, RegistryError};
pub use routes::Partition;
pub use security::Security;
pub use topics::{Cluster, Config, HIDDEN, Topic};
pub use uuid::Uuid;
