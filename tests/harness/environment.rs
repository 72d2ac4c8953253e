//! The environment of every process that a test starts.
//!
//! A contributor's shell may name a real cluster (`CAUDAL_PROFILE`), a cluster key, a proxy or cloud credentials. A child
//! therefore inherits only the variables that are listed here.

use std::ffi::OsStr;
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

/// A command for any program, with a clean environment.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear();
    command.envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    // Without `HOME`, programs would look up the user's real home directory.
    command.envs([("HOME", "/nonexistent"), ("NO_COLOR", "1")]);
    command
}
