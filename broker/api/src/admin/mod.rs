//! Changes topics, users, keys and ACLs. The controller decides, whichever broker gets the request.
//!
//! This module is above those whose subjects it changes, because a topic's settings are checked against schemas and queues.

mod key_sample;
mod keys;
mod leaders;
mod rules;
mod topics;
mod users;

pub use self::users::{credential as scram_credential, mechanism as scram_mechanism};
