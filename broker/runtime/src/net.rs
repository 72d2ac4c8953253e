//! Sockets and TLS, the connections of clients, and those between brokers.

pub mod accepting;
pub mod closer;
pub mod connections;
pub mod listener;
pub mod peers;
mod socket;
pub mod stalls;
pub mod tls;
