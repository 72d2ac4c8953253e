//! The binary under test: the command line as it is.

mod counting;

fn main() -> std::process::ExitCode {
    counting::serve_if_asked();
    // A fixed stamp, so that a commit rebuilds nothing of the tests.
    caudal_cli::main((0, "test"))
}
