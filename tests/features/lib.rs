//! Selects the same features of third-party crates for every test command.
//!
//! Cargo unifies features over the packages that a command names. Without this crate, `cargo test -p NAME` would see another
//! `tokio` than `cargo test --workspace`, and compile everything above it a second time. Every package has it as a
//! dev-dependency, and it is a default member, so that the tests reuse the build of `cargo run`. It does not affect `cargo install`
//! or `cargo build -p caudal`. `tests/system/cargo_features.rs` reports what is missing from its manifest.
//!
//! It also has the one function that the unit tests of several crates share with the end-to-end tests.

use std::env;
use std::path::PathBuf;

/// A parent for temporary files that can be evicted from the page cache, which those on tmpfs cannot.
///
/// # Panics
///
/// If the temporary directory, Cargo's target directory and `/var/tmp` are all on tmpfs.
pub fn directory_on_disk() -> PathBuf {
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    let executable = env::current_exe().expect("a test knows its own path");
    [env::temp_dir(), executable.with_file_name(""), PathBuf::from("/var/tmp")]
        .into_iter()
        .find(|path| rustix::fs::statfs(path).is_ok_and(|status| status.f_type != TMPFS_MAGIC))
        .expect("this test needs a disk: set TMPDIR to a directory that is not on tmpfs")
}
