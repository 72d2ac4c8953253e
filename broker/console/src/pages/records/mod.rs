//! The records of a topic: the list with its search, live tail and downloads, a key's history, and a single record.

pub(super) mod coverage;
pub(super) mod decoded;
pub(crate) mod download;
pub(crate) mod history;
pub(crate) mod list;
mod rows;
mod selection;
pub(crate) mod single;
pub(crate) mod tail;
