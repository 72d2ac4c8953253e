//! What every crate of the broker uses: typed ids, the reasons for rejecting a request, permissions, and trusted time.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod by_partition;
pub mod capacity;
pub mod ids;
pub mod limits;
pub mod marks;
pub mod nearest;
pub mod refusal;
pub mod rights;
pub mod trusted_time;
pub mod usage;
pub mod violation;
