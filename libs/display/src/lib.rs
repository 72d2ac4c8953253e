//! How Caudal writes values for people, and reads the values that they type.
//!
//! The CLI, the console and the broker's configuration share this crate, so that a size, a time or a problem reads the same
//! everywhere.

pub mod counted;
pub mod duration;
pub mod escape;
pub mod health;
mod json_syntax;
pub mod json_text;
pub mod pair;
pub mod record;
pub mod size;
pub mod time;
pub mod toml;
pub mod topic_change;
pub mod total;
pub mod units;
