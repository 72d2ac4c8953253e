//! Groups of both of Kafka's protocols. In classic groups one member assigns the partitions, and the coordinator passes the
//! assignment on. In the newer ones the coordinator assigns them, as it does for Caudal's own clients.
//!
//! The coordinator is the broker that leads the partition which holds the group. Clients look it up, so nothing is forwarded
//! here. `state/groups/` decides what a request means; this module keeps the members' long waits.

pub(super) mod admin;
mod beginnings;
pub(super) mod consumer;
pub(super) mod coordinator;
mod holdings;
pub(super) mod members;
pub(super) mod offsets;
mod restarts;
mod shared_out;

pub use self::beginnings::Beginnings;
pub use self::holdings::Holdings;
pub use self::shared_out::Generations;
