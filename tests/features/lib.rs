//! Selects the same features of third-party crates for every test command.
//!
//! Cargo unifies features over the packages that a command names. Without this crate, `cargo test -p NAME` would see another
//! `tokio` than `cargo test --workspace`, and compile everything above it a second time. Every package has it as a
//! dev-dependency, and it is a default member, so that the tests reuse the build of `cargo run`. It does not affect `cargo install`
//! or `cargo build -p caudal`. `tests/system/cargo_features.rs` reports what is missing from its manifest.
