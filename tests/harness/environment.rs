//! The environment of every process that a test starts.
//!
//! A contributor's shell may name a real cluster (`CAUDAL_PROFILE`), a cluster key, a proxy or cloud credentials. A child
//! therefore inherits only the variables that are listed here.

use std::ffi::OsStr;
use std::fs::File;
use std::process::Command;

/// CI finds the processes that a run has left behind by `CAUDAL_CI_RUN`. `PLANTED_BUG` switches on a bug of `tests/mutants/`.
const INHERITED: [&str; 7] = [
    "CAUDAL_CI_RUN",
    "LD_LIBRARY_PATH",
    "LLVM_PROFILE_FILE",
    "PATH",
    "PLANTED_BUG",
    "RUST_BACKTRACE",
    "TMPDIR",
];

/// Where `caudal` finds a cluster key without any variable. The guides rely on that search, so tests cannot turn it off.
const DEFAULT_KEY_FILES: [&str; 2] = ["cluster.key", "/etc/caudal/cluster.key"];

/// A command for any program, with a clean environment.
///
/// # Panics
/// The program could find a real cluster's key, which a test of `caudal security` might change.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    for file in DEFAULT_KEY_FILES {
        assert!(
            File::open(file).is_err(),
            "the tests would use the cluster key in {}: move it, or run them as a user who cannot read it",
            std::path::absolute(file).unwrap_or_else(|_| file.into()).display()
        );
    }
    let mut command = Command::new(program);
    command.env_clear();
    command.envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    // Without `HOME`, programs would look up the user's real home directory.
    command.envs([("HOME", "/nonexistent"), ("NO_COLOR", "1")]);
    command
}
