//! The remote store of tiered topics: uploads to it, and reads from it.

pub mod cold;
pub mod store;
pub mod uploads;
