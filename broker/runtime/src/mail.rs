//! How requests and events reach a shard, and how its responses return.

pub mod handle;
pub mod mailbox;
pub mod outcomes;
pub mod peer_event;
pub mod sleepers;
pub mod tickets;
