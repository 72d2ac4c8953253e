//! Transactions on clusters.

mod commands;
mod processor;
mod producer;
mod recovery;
