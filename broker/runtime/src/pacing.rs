//! Slows background work down, so that it does not delay producers.

pub mod disk_budget;
pub(crate) mod rate_limit;
