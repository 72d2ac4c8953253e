//! The handlers that only read.

pub(crate) mod overview;
