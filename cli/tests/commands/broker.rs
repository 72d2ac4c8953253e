//! A broker that a test starts, and commands that use it.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Output, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// The `caudal` program, without any settings from the environment.
pub(crate) fn caudal(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_caudal"));
    command.args(arguments).env_remove("XDG_CONFIG_HOME");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"CAUDAL_")) {
        command.env_remove(name);
    }
    command
}

/// A broker on free ports. It has no listener for Kafka clients unless a test asks for one.
pub(crate) fn serve(data: &Path, more: &[&str]) -> Command {
    let data_dir = data.to_str().expect("a path in UTF-8");
    let mut command = caudal(&["serve", "--data-dir", data_dir, "--set", "grpc.listen=127.0.0.1:0"]);
    command.args(["--set", "peer.listen=127.0.0.1:0", "--set", "http.listen=127.0.0.1:0"]);
    command.args(["--set", "kafka.listen=", "--set", "registry.listen="]).args(more);
    command
}

/// A broker on its own port. It is killed when this is dropped.
pub(crate) struct Broker {
    child: Child,
    address: String,
    pub(crate) ready: String,
    pub(crate) data: PathBuf,
}

impl Broker {
    /// Starts a broker, and waits for the line that says that it is ready.
    pub(crate) fn start(data: &Path) -> Broker {
        Broker::with(data, &[])
    }

    /// Like `start`, with more flags.
    pub(crate) fn with(data: &Path, more: &[&str]) -> Broker {
        Broker::spawn(data, more, Stdio::null()).0
    }

    /// Like `start`; also returns the lines of its log.
    pub(crate) fn heard(data: &Path) -> (Broker, Lines) {
        let (broker, log) = Broker::spawn(data, &[], Stdio::piped());
        (broker, Lines::from(log.expect("stderr is piped")))
    }

    /// Like `start`, but through `env` with this flag, which sets how the broker handles signals.
    pub(crate) fn with_signals(data: &Path, flag: &str) -> Broker {
        let serve = serve(data, &[]);
        let mut command = Command::new("env");
        command.arg(flag).arg(serve.get_program()).args(serve.get_args());
        Broker::run_by(command, data, Stdio::null()).0
    }

    /// Like `start`, but no file may be larger than 8 MiB. So there is no room for more records, as on a full disk.
    pub(crate) fn with_small_files(data: &Path) -> Broker {
        let serve = serve(data, &[]);
        let mut command = Command::new("sh");
        command.args(["-c", "ulimit -f 16384 && exec \"$0\" \"$@\""]);
        command.arg(serve.get_program()).args(serve.get_args());
        Broker::run_by(command, data, Stdio::null()).0
    }

    fn spawn(data: &Path, more: &[&str], log: Stdio) -> (Broker, Option<ChildStderr>) {
        Broker::run_by(serve(data, more), data, log)
    }

    pub(crate) fn run_by(mut command: Command, data: &Path, log: Stdio) -> (Broker, Option<ChildStderr>) {
        let mut child = command.stdout(Stdio::piped()).stderr(log).spawn().expect("the broker starts");
        let log = child.stderr.take();
        let mut ready = String::new();
        let stdout = child.stdout.take().expect("stdout is piped");
        BufReader::new(stdout).read_line(&mut ready).expect("a line");
        let address =
            ready.split(' ').find_map(|word| word.strip_prefix("grpc=")).expect("an address").to_owned();
        (Broker { child, address, ready, data: data.to_owned() }, log)
    }

    /// A command that uses this broker.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = caudal(arguments);
        command.env("CAUDAL_BROKERS", &self.address);
        command
    }

    /// Runs a command with this input until it ends.
    pub(crate) fn run(&self, arguments: &[&str], stdin: &[u8]) -> Ran {
        run(self.command(arguments), stdin)
    }

    /// Runs a command that must succeed. Returns its stdout.
    pub(crate) fn ok(&self, arguments: &[&str], stdin: &[u8]) -> String {
        let ran = self.run(arguments, stdin);
        assert_eq!(ran.code, 0, "{arguments:?}: {}", ran.stderr);
        ran.stdout
    }

    /// Runs a command that prints one JSON document.
    pub(crate) fn json(&self, arguments: &[&str]) -> serde_json::Value {
        let mut all = arguments.to_vec();
        all.extend(["--output", "json"]);
        let text = self.run(&all, b"").stdout;
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{arguments:?}: {error}: {text}"))
    }

    /// The process.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Sends it a signal.
    pub(crate) fn signal(&self, sent: Signal) {
        signal(&self.child, sent);
    }

    /// Stops it in order. Returns its exit code.
    pub(crate) fn stop(self) -> Option<i32> {
        self.signal(Signal::TERM);
        self.ended()
    }

    /// Waits until it has ended. Returns its exit code.
    pub(crate) fn ended(mut self) -> Option<i32> {
        self.child.wait().expect("it ends").code()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// The lines that a child process prints.
pub(crate) struct Lines(mpsc::Receiver<String>);

impl Lines {
    /// From now on.
    pub(crate) fn of(child: &mut Child) -> Lines {
        Lines::from(child.stdout.take().expect("stdout is piped"))
    }

    /// The lines of its stdout or its stderr.
    pub(crate) fn from(pipe: impl Read + Send + 'static) -> Lines {
        let (tell, lines) = mpsc::sync_channel(1000);
        std::thread::spawn(move || {
            for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                if tell.send(line).is_err() {
                    return;
                }
            }
        });
        Lines(lines)
    }

    /// The next line; `None` at the end, or if there is none within a minute.
    pub(crate) fn next(&self) -> Option<String> {
        self.0.recv_timeout(Duration::from_secs(60)).ok()
    }
}

/// Sends a signal to a child.
pub(crate) fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("the signal is sent");
}

/// How a command ended.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs a command with this input until it ends.
pub(crate) fn run(mut command: Command, stdin: &[u8]) -> Ran {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command starts");
    let mut pipe = child.stdin.take().expect("stdin is piped");
    let input = stdin.to_vec();
    // The command may end before it has read all input.
    let writer = std::thread::spawn(move || drop(pipe.write_all(&input)));
    let Output { status, stdout, stderr } = child.wait_with_output().expect("it ends");
    writer.join().expect("the writer ends");
    Ran {
        code: status.code().expect("an exit code"),
        stdout: String::from_utf8_lossy(&stdout).into_owned(),
        stderr: String::from_utf8_lossy(&stderr).into_owned(),
    }
}
