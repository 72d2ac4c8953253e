//! Reads the schema registry's log for other brokers, and appends changes to it.
//!
//! It is separate from `schemas` because it reads the log through `records`, which validates batches against `schemas`.

mod leader;
mod leases;
mod write;
