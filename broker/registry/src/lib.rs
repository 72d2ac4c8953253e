//! The schema registry without I/O. `docs/internals/schemas.md` describes the design.
//!
//! A [`State`] is the result of the registry's log. A [`View`] is that state as one caller may use it: it serves reads, and turns
//! a write into a [`Change`], which is valid only while the log ends where the state does.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod cache;
mod candidate;
mod change;
mod delete;
mod import;
mod invalid;
pub mod limits;
mod parse;
mod permissions;
mod record;
mod references;
mod register;
mod settings;
mod state;
#[cfg(test)]
mod tests;
pub mod validation;
mod view;

pub use self::change::{Change, Decision};
pub use self::invalid::InvalidVersion;
pub use self::permissions::Caller;
pub use self::state::{State, Stored};
pub use self::view::{LATEST, View};
