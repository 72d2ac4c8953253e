//! What a release promised by name: of the SDK, the API, the configuration and the JSON output.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod names;
mod releases;
mod rollback;
