//! Selects the same features of third-party crates for every test command.
//!
//! Cargo unifies features over the packages that a command names. Without this crate, `cargo test -p NAME` would see another
//! `tokio` than `cargo test --workspace`, and compile everything above it a second time. Every package has it as a
//! dev-dependency, so it never affects the product. `tests/tidy/features.rs` reports what is missing from its manifest.
