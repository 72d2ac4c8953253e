//! Runs the `caudal` CLI for tests.
//!
//! A command has a clean environment, reaches only the test's brokers, and has a timeout of [`PATIENCE`]. A test of a
//! timeout passes its own `--timeout`, which takes precedence.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, LazyLock};

use caudal_net::authority::KEY_VARIABLE;
use serde_json::Value;

use crate::environment;
use crate::port::Port;
use crate::process::{Output, Process};
use crate::wait::PATIENCE;

/// The `caudal` binary under test: `CAUDAL_BIN`, or else the one that Cargo built with the running test.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("CAUDAL_BIN").filter(|path| !path.is_empty()) {
        return std::fs::canonicalize(&path).unwrap_or_else(|error| panic!("CAUDAL_BIN={path:?}: {error}"));
    }
    let test = std::env::current_exe().expect("a test knows its own path");
    let profile = test.parent().and_then(Path::parent).expect("tests are in target/PROFILE/deps");
    profile.join("caudal-under-test")
}

/// The arguments of a command: a line that is split at white space, a list of words, or a pair of these.
///
/// `"topic list"`, `["topic", "list"]` and `("consume t -e -f", ["%k %v\n"])` are all arguments.
pub trait Arguments {
    /// The words, in order.
    fn words(&self) -> Vec<OsString>;
}

impl Arguments for str {
    fn words(&self) -> Vec<OsString> {
        self.split_whitespace().map(OsString::from).collect()
    }
}

impl Arguments for String {
    fn words(&self) -> Vec<OsString> {
        self.as_str().words()
    }
}

impl<T: AsRef<OsStr>> Arguments for [T] {
    fn words(&self) -> Vec<OsString> {
        self.iter().map(OsString::from).collect()
    }
}

impl<T: AsRef<OsStr>, const N: usize> Arguments for [T; N] {
    fn words(&self) -> Vec<OsString> {
        self.as_slice().words()
    }
}

impl<T: AsRef<OsStr>> Arguments for Vec<T> {
    fn words(&self) -> Vec<OsString> {
        self.as_slice().words()
    }
}

impl<T: Arguments + ?Sized> Arguments for &T {
    fn words(&self) -> Vec<OsString> {
        T::words(self)
    }
}

impl<A: Arguments, B: Arguments> Arguments for (A, B) {
    fn words(&self) -> Vec<OsString> {
        [self.0.words(), self.1.words()].concat()
    }
}

/// The CLI, with the brokers that it uses. A `Broker` and a `Cluster` dereference to theirs, so `broker.ok("topic list")` works.
#[derive(Clone)]
pub struct Cli {
    brokers: String,
    key_file: Option<PathBuf>,
    /// `None` removes a variable.
    variables: Vec<(String, Option<OsString>)>,
    directory: Option<PathBuf>,
    wrapper: Vec<OsString>,
    input: Option<Arc<[u8]>>,
}

impl Cli {
    /// For commands that need no broker. Its address refuses connections: the default address may be a contributor's broker.
    pub fn offline() -> Cli {
        static CLOSED: LazyLock<Port> = LazyLock::new(|| Port::reserve().expect("a port is free"));
        let brokers = CLOSED.address();
        Cli {
            brokers,
            key_file: None,
            variables: Vec::new(),
            directory: None,
            wrapper: Vec::new(),
            input: None,
        }
    }

    /// Uses other brokers: `HOST:PORT`, separated by commas.
    pub fn at(&self, brokers: &str) -> Cli {
        Cli { brokers: brokers.to_owned(), ..self.clone() }
    }

    /// Runs as the operator, with the cluster key that is in this file when a command starts.
    pub fn with_key(&self, file: &Path) -> Cli {
        Cli { key_file: Some(file.to_owned()), ..self.clone() }
    }

    /// Runs without the cluster key.
    pub fn without_key(&self) -> Cli {
        Cli { key_file: None, ..self.clone() }
    }

    /// Sets an environment variable.
    pub fn env(&self, name: &str, value: impl AsRef<OsStr>) -> Cli {
        self.with_variable(name, Some(value.as_ref().to_owned()))
    }

    /// Removes an environment variable, such as `CAUDAL_TIMEOUT` for a test of the default timeout.
    pub fn without_env(&self, name: &str) -> Cli {
        self.with_variable(name, None)
    }

    fn with_variable(&self, name: &str, value: Option<OsString>) -> Cli {
        let mut cli = self.clone();
        cli.variables.push((name.to_owned(), value));
        cli
    }

    /// Sets the working directory.
    pub fn in_directory(&self, directory: &Path) -> Cli {
        Cli { directory: Some(directory.to_owned()), ..self.clone() }
    }

    /// Runs through another command, such as `["env", "--ignore-signal=HUP"]`, which gets the binary and its arguments.
    pub fn wrapped(&self, wrapper: impl Arguments) -> Cli {
        Cli { wrapper: wrapper.words(), ..self.clone() }
    }

    /// Runs with a resource limit of the shell's `ulimit`, such as `-n 64`.
    pub fn with_ulimit(&self, limit: &str) -> Cli {
        self.wrapped(["sh", "-c", &format!("ulimit {limit} && exec \"$0\" \"$@\"")])
    }

    /// Sets the standard input.
    pub fn input(&self, input: impl AsRef<[u8]>) -> Cli {
        Cli { input: Some(input.as_ref().into()), ..self.clone() }
    }

    /// The addresses of its brokers, separated by commas.
    pub fn addresses(&self) -> &str {
        &self.brokers
    }

    /// The file of its cluster key, if it runs as the operator.
    pub fn key_file(&self) -> Option<&Path> {
        self.key_file.as_deref()
    }

    /// Runs a command until it exits.
    #[track_caller]
    pub fn run(&self, arguments: impl Arguments) -> Output {
        self.spawn_words(&arguments.words()).finish()
    }

    /// Runs a command that must succeed, and returns its standard output.
    #[track_caller]
    pub fn ok(&self, arguments: impl Arguments) -> String {
        self.expect(&arguments.words(), 0).stdout
    }

    /// Runs a command that must succeed with `--json`, and returns its document.
    #[track_caller]
    pub fn json(&self, arguments: impl Arguments) -> Value {
        self.expect(&(arguments, "--json").words(), 0).json()
    }

    /// Runs a command that must exit with `code`, and returns its standard error.
    #[track_caller]
    pub fn fails(&self, arguments: impl Arguments, code: i32) -> String {
        self.expect(&arguments.words(), code).stderr
    }

    #[track_caller]
    fn expect(&self, words: &[OsString], code: i32) -> Output {
        let output = self.run(words);
        assert!(output.code == code, "caudal {words:?}: expected exit code {code}, got {output:?}");
        output
    }

    /// Starts a command in the background. Without [`Cli::input`], its standard input stays open.
    #[track_caller]
    pub fn spawn(&self, arguments: impl Arguments) -> Process {
        self.spawn_words(&arguments.words())
    }

    #[track_caller]
    fn spawn_words(&self, words: &[OsString]) -> Process {
        let process = Process::spawn(&mut self.command_of(words));
        if let Some(input) = &self.input {
            process.feed(input.clone());
        }
        process
    }

    /// A command with three pipes, for a test that redirects one of them. [`Process::spawn`] starts it.
    pub fn command(&self, arguments: impl Arguments) -> Command {
        self.command_of(&arguments.words())
    }

    fn command_of(&self, words: &[OsString]) -> Command {
        let words = [&self.wrapper, &[binary().into()][..], words].concat();
        let mut command = environment::command(&words[0]);
        command.args(&words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
            .env("CAUDAL_BROKERS", &self.brokers)
            .env("CAUDAL_TIMEOUT", format!("{}s", PATIENCE.as_secs()));
        if let Some(file) = &self.key_file {
            command.env(KEY_VARIABLE, std::fs::read_to_string(file).expect("the key file can be read"));
        }
        for (name, value) in &self.variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        command
    }
}
