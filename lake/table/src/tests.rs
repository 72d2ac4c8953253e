//! Writers against a store in memory that fails and pauses. The `iceberg` crate's own reader checks the tables.

mod catalog;
mod columns;
mod credentials;
mod destination;
mod engines;
mod faulty;
mod keys;
mod maintenance;
mod mock_catalog;
mod model;
mod partitions;
mod placement;
mod races;
mod register;
mod releases;
mod retries;
mod rows;
mod stores;
mod types;
mod world;
