//! Transactions, for clients that follow KIP-890 and for older ones. The version of a request tells them apart.
//!
//! Clients look the coordinator up, so nothing is forwarded here. `docs/internals/transactions.md` describes the protocol.

pub(super) mod codes;
mod connection_order;
pub(super) mod coordinator;
pub(super) mod feature;
pub(super) mod listing;
pub(super) mod offsets;
pub(super) mod partitions;

pub(crate) use self::connection_order::ConnectionOrder;

/// The isolation level of `Fetch` and `ListOffsets` that hides open and aborted transactions.
pub(super) const READ_COMMITTED: i8 = 1;
