//! A child process whose output is collected, whose waits are bounded, and which is killed when its test returns or panics.

use std::io::{Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdin, Command, ExitStatus};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use rustix::process::Signal;
use rustix::process::{Pid, WaitId, WaitIdOptions};

use crate::wait::{self, PATIENCE};

/// Longer than the timeout of the CLI, whose own error says more.
const EXIT_LIMIT: Duration = PATIENCE.saturating_mul(2);

/// How a process exited, and what it printed.
#[derive(Clone)]
pub struct Output {
    /// The exit code; as in a shell, 128 plus the number of a signal that ended it.
    pub code: i32,
    /// Standard output. Invalid UTF-8 is replaced.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
    /// Standard output, unchanged.
    pub bytes: Vec<u8>,
}

impl Output {
    /// Standard output if the exit code is 0. With `?` in a wait, a timeout shows the last failure.
    pub fn success(self) -> Result<String, Output> {
        if self.code == 0 { Ok(self.stdout) } else { Err(self) }
    }

    /// Standard output as one JSON document, whatever the exit code is.
    #[track_caller]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("invalid JSON ({error}): {self:?}"))
    }
}

impl std::fmt::Debug for Output {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "exit code {}\n--- stdout\n{}\n--- stderr\n{}",
            self.code,
            tail(&self.stdout),
            tail(&self.stderr)
        )
    }
}

/// The last lines of a text, for the message of a failed test.
pub(crate) fn tail(text: &str) -> &str {
    let start = text.trim_end().rmatch_indices('\n').nth(40).map_or(0, |(at, _)| at + 1);
    text[start..].trim_end()
}

/// A running process. Dropping it kills it.
pub struct Process {
    child: Mutex<Child>,
    description: String,
    stdout: Arc<Pipe>,
    stderr: Arc<Pipe>,
}

impl Process {
    /// Starts a command, and collects those of its outputs that are piped.
    #[track_caller]
    pub fn spawn(command: &mut Command) -> Process {
        let words = [command.get_program()].into_iter().chain(command.get_args());
        let description = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
        let mut child = command.spawn().unwrap_or_else(|error| panic!("cannot start {description}: {error}"));
        let stdout = Pipe::collect(child.stdout.take());
        let stderr = Pipe::collect(child.stderr.take());
        Process { child: Mutex::new(child), description, stdout, stderr }
    }

    fn child(&self) -> MutexGuard<'_, Child> {
        self.child.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child().id()
    }

    /// Takes its standard input, which must be piped. Dropping the result closes it.
    pub fn stdin(&self) -> ChildStdin {
        self.child().stdin.take().expect("stdin is piped, and has not been taken")
    }

    /// Writes all of its standard input on another thread, because it may print before it has read everything.
    pub(crate) fn feed(&self, input: Arc<[u8]>) {
        let mut stdin = self.stdin();
        // It may exit without reading all of it.
        std::thread::spawn(move || drop(stdin.write_all(&input)));
    }

    /// What it has printed on standard output so far.
    pub fn stdout(&self) -> String {
        self.stdout.text()
    }

    /// What it has printed on standard error so far.
    pub fn stderr(&self) -> String {
        self.stderr.text()
    }

    /// The complete lines of its standard output, from the first one, as they arrive.
    pub fn lines(&self) -> Lines {
        Lines { pipe: self.stdout.clone(), position: 0 }
    }

    /// Sends a signal, unless it has exited. After SIGSTOP, it waits until all threads of the process have stopped.
    pub fn signal(&self, signal: Signal) {
        // The lock keeps other threads from reaping the child, after which its id could be another process's.
        let mut child = self.child();
        if !matches!(child.try_wait(), Ok(None)) {
            return;
        }
        let pid = Pid::from_child(&child);
        rustix::process::kill_process(pid, signal).expect("a child can be signalled");

        // The kernel gives the signal to one thread. Until that one gets a core, the others still serve requests.
        if signal == Signal::STOP {
            let options = WaitIdOptions::STOPPED
                | WaitIdOptions::EXITED
                | WaitIdOptions::NOHANG
                | WaitIdOptions::NOWAIT;
            wait::until(&format!("{} stops", self.description), || {
                Ok(rustix::process::waitid(WaitId::Pid(pid), options)?.ok_or("it is running")?)
            });
        }
    }

    /// Whether it has not exited.
    pub fn is_running(&self) -> bool {
        matches!(self.child().try_wait(), Ok(None))
    }

    /// Closes its standard input, and waits until it has exited.
    #[track_caller]
    pub fn finish(self) -> Output {
        drop(self.child().stdin.take());
        // A process closes its pipes when it exits, so the wait for its status is short.
        let is_closed = self.stdout.wait_until_closed() && self.stderr.wait_until_closed();
        assert!(is_closed, "{} did not exit; stderr:\n{}", self.description, tail(&self.stderr()));
        let status = self.wait();
        let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
        Output { code, stdout: self.stdout(), stderr: self.stderr(), bytes: self.stdout.lock().bytes.clone() }
    }

    #[track_caller]
    pub(crate) fn wait(&self) -> ExitStatus {
        let what = format!("{} exits", self.description);
        wait::until_within(EXIT_LIMIT, &what, || Ok(self.child().try_wait()?.ok_or("it is running")?))
    }

    /// Sends SIGKILL, and waits until it has exited.
    #[track_caller]
    pub fn kill(self) -> Output {
        self.signal(Signal::KILL);
        self.finish()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail if it has exited already.
        drop(self.child().kill());
        drop(self.child().wait());
        let stderr = self.stderr();
        if std::thread::panicking() && !stderr.is_empty() {
            eprintln!("--- stderr of {}\n{}", self.description, tail(&stderr));
        }
    }
}

/// The lines that a process prints. They end when it closes its output; a last line without a newline is omitted.
pub struct Lines {
    pipe: Arc<Pipe>,
    position: usize,
}

impl Iterator for Lines {
    type Item = String;

    /// # Panics
    /// The process neither prints a line nor exits in time.
    fn next(&mut self) -> Option<String> {
        let length =
            |content: &Content| content.bytes[self.position..].iter().position(|byte| *byte == b'\n');
        let content = self.pipe.wait_for(|content| content.is_closed || length(content).is_some());
        let content = content.expect("timed out waiting for a line of output");
        let length = length(&content)?;
        let line = String::from_utf8_lossy(&content.bytes[self.position..][..length]).into_owned();
        self.position += length + 1;
        Some(line)
    }
}

/// Everything that has arrived through a pipe.
#[derive(Default)]
struct Pipe {
    content: Mutex<Content>,
    changed: Condvar,
}

#[derive(Default)]
struct Content {
    bytes: Vec<u8>,
    is_closed: bool,
}

impl Pipe {
    fn collect(source: Option<impl Read + Send + 'static>) -> Arc<Pipe> {
        let pipe = Arc::new(Pipe::default());
        let Some(mut source) = source else {
            pipe.lock().is_closed = true;
            return pipe;
        };
        let shared = pipe.clone();
        std::thread::spawn(move || {
            let mut buffer = vec![0; 64 << 10];
            while let Ok(length @ 1..) = source.read(&mut buffer) {
                shared.lock().bytes.extend_from_slice(&buffer[..length]);
                shared.changed.notify_all();
            }
            shared.lock().is_closed = true;
            shared.changed.notify_all();
        });
        pipe
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("nothing panics while it has the lock")
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.lock().bytes).into_owned()
    }

    /// `None` after a timeout.
    fn wait_for(&self, condition: impl Fn(&Content) -> bool) -> Option<MutexGuard<'_, Content>> {
        let waited = self.changed.wait_timeout_while(self.lock(), EXIT_LIMIT, |content| !condition(content));
        let (content, result) = waited.expect("nothing panics while it has the lock");
        (!result.timed_out()).then_some(content)
    }

    fn wait_until_closed(&self) -> bool {
        self.wait_for(|content| content.is_closed).is_some()
    }
}
