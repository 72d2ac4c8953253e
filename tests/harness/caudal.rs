//! The binary under test: the command line as it is.

fn main() -> std::process::ExitCode {
    // A fixed stamp, so that a commit rebuilds nothing of the tests.
    caudal_cli::main((0, "test"))
}
