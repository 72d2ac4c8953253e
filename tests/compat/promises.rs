//! What a release promised by name: of the SDK, the API, the configuration and the JSON output.
//!
//! The programs of the releases from 0.4.0 on are modules of this target, which saves linking a binary for each.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod names;
#[path = "releases/b747525/main.rs"]
mod release_b747525;
mod releases;
