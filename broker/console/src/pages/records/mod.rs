//! The records of a topic: the list with its search and live tail, a key's history, and a single record.

pub(super) mod coverage;
pub(super) mod decoded;
pub(crate) mod history;
pub(crate) mod list;
mod rows;
pub(crate) mod single;
