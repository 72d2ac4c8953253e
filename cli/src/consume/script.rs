//! Runs the command of `--exec` for one record. The record reaches it only through stdin and the environment.

use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{ChildStderr, Command, ExitStatus, Stdio};
use std::time::Duration;

use caudal_client::QueueMessage;
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::timeout;

use super::decode::Decoded;
use super::orphans;
use super::reason::find_error;
use crate::child::Child;
use crate::failure::Failure;
use crate::threads;

/// A longer key is omitted: Linux cannot start a program with a variable of 128 KiB.
const KEY_BYTES_MAX: usize = 32 * 1024;

/// The end of stderr in which the error is sought. It must hold a long stack trace.
const TAIL_BYTES: usize = 64 * 1024;

/// How long stderr is read after the command's exit. A process that it has left behind may keep the pipe open.
const STDERR_PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Script {
    child: Child,
    tail: watch::Receiver<Vec<u8>>,
}

pub(super) struct Ended {
    pub(super) status: ExitStatus,
    /// The error that the command has printed on stderr.
    pub(super) error: Option<String>,
}

impl Ended {
    /// How the command has exited, followed by its error.
    pub(super) fn reason(&self) -> String {
        let status = match (self.status.code(), self.status.signal()) {
            (Some(code), _) => format!("exit code {code}"),
            (None, Some(signal)) => format!("killed by signal {signal}"),
            (None, None) => self.status.to_string(),
        };
        match &self.error {
            Some(error) => format!("{status}: {error}"),
            None => status,
        }
    }
}

impl Script {
    pub(super) fn start(
        script: &str,
        queue: &str,
        message: &QueueMessage,
        decoded: &Decoded,
        input: Vec<u8>,
    ) -> Result<Script, Failure> {
        let (record, mut command) = (message.record(), Command::new("/bin/sh"));
        // In a group of its own, so that Ctrl-C lets it finish.
        command.arg("-c").arg(script).process_group(0).stdin(Stdio::piped()).stderr(Stdio::piped());
        command.env_remove("CAUDAL_RECORD_KEY").envs([
            ("CAUDAL_RECORD_QUEUE", queue.to_owned()),
            ("CAUDAL_RECORD_TOPIC", record.topic.to_string()),
            ("CAUDAL_RECORD_PARTITION", record.partition.to_string()),
            ("CAUDAL_RECORD_OFFSET", record.offset.to_string()),
            ("CAUDAL_RECORD_DELIVERY_COUNT", message.delivery_count().to_string()),
        ]);
        let key = decoded.key.as_deref().or_else(|| str::from_utf8(record.key.as_deref()?).ok());
        if let Some(key) = key.filter(|key| key.len() <= KEY_BYTES_MAX && !key.contains('\0')) {
            command.env("CAUDAL_RECORD_KEY", key);
        }
        let started = orphans::start_watcher().and_then(|()| command.spawn());
        let mut process =
            started.map_err(|error| Failure::refused(format!("cannot start /bin/sh: {error}")))?;
        orphans::watch(Some(process.id()));
        let (mut stdin, stderr) =
            process.stdin.take().zip(process.stderr.take()).expect("invariant: both are pipes");
        // A command need not read its input.
        threads::detach("stdin", move || drop(stdin.write_all(&input)))?;
        let (sender, tail) = watch::channel(Vec::new());
        threads::detach("stderr", move || pass_on(stderr, &sender))?;
        Ok(Script { child: Child::watch(process)?, tail })
    }

    /// Cancel safe.
    pub(super) async fn ended(&mut self) -> Result<Ended, Failure> {
        let status = self.child.wait().await?;
        orphans::watch(None);
        let _ = timeout(STDERR_PATIENCE, async { while self.tail.changed().await.is_ok() {} }).await;
        let tail = String::from_utf8_lossy(&self.tail.borrow()).into_owned();
        Ok(Ended { status, error: find_error(&tail) })
    }

    pub(super) fn kill(&self) {
        self.child.signal_group(Signal::KILL);
    }
}

/// Lets the shell parse a command without running it.
pub(super) fn syntax_error(script: &str) -> Option<String> {
    let output = Command::new("/bin/sh").args(["-n", "-c", script]).output().ok()?;
    (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).trim().to_owned())
}

/// Copies the command's stderr to that of this process, and keeps its end.
fn pass_on(mut stderr: ChildStderr, tail: &watch::Sender<Vec<u8>>) {
    let mut buffer = vec![0; TAIL_BYTES];
    loop {
        let bytes = match stderr.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return,
            Ok(count) => &buffer[..count],
        };
        drop(io::stderr().write_all(bytes));
        tail.send_modify(|tail| {
            tail.extend_from_slice(bytes);
            tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
        });
    }
}
