//! The background work of queues. Only `server` uses this module.

pub(crate) mod dead_letters;
pub(crate) mod forward;
pub(crate) mod recreated;
pub(crate) mod retention;
pub(crate) mod survey;
