//! Groups of both of Kafka's protocols. In classic groups one member assigns the partitions, and the coordinator passes the
//! assignment on. In the newer ones the coordinator assigns them, as it does for Caudal's own clients.
//!
//! The coordinator is the broker that leads the partition which holds the group. Clients look it up, so nothing is forwarded
//! here. `state/groups/` decides what a request means; this module keeps the members' long waits.

pub(super) mod admin;
pub(super) mod consumer;
pub(super) mod coordinator;
mod holdings;
mod initial_delay;
mod joiner;
pub(super) mod members;
mod mixed_protocol;
pub(super) mod offsets;
mod restarts;

pub(crate) use self::holdings::Holdings;
pub(crate) use self::initial_delay::Beginnings;
pub(crate) use self::mixed_protocol::Generations;
