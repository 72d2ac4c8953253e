//! Writers against a store in memory that fails and pauses. The `iceberg` crate's own reader checks the tables.

mod destination;
mod engines;
mod faulty;
mod maintenance;
mod model;
mod races;
mod releases;
mod rows;
mod world;
