//! Programs that use what release 0.2.0 added to the SDK and the API. Those of the release before it cover the rest.
//!
//! Nothing here is changed to make it compile again: what does not compile here does not compile for users who upgrade.
//! `docs/COMPATIBILITY.md` says how to add something new instead.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod calls;
mod messages;
mod security;
mod service;
mod types;
