//! How brokers and clients connect.
//!
//! * [`resolver`]: name lookups that outlive a connection attempt.
//! * [`dial`]: connections to a name that has several addresses.
//! * [`authority`] and [`tls`]: the cluster key, its certificates, and how both sides of a connection verify them.

pub mod authority;
pub mod dial;
pub mod resolver;
pub mod tls;
