//! The binary under test: the command line as it is.

mod counting;

fn main() -> std::process::ExitCode {
    counting::serve_if_asked();
    exit_with_the_test();
    // A fixed stamp, so that a commit rebuilds nothing of the tests.
    caudal_cli::main((0, "test"))
}

/// A test that gets SIGKILL cannot stop its brokers, but their standard input is closed.
///
/// The kernel's parent-death signal would come too early: when the *thread* that started the broker exits.
fn exit_with_the_test() {
    if std::env::var_os("EXIT_WITH_STDIN").is_some() {
        std::thread::spawn(|| {
            drop(std::io::stdin().read_line(&mut String::new()));
            std::process::exit(1)
        });
    }
}
