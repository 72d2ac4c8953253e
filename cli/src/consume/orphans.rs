//! Kills the command of `--exec` if its worker dies, so that it does not run beside the next delivery of its job.
//!
//! A process cannot react to SIGKILL. So a shell waits for the end of a pipe that only the worker holds open.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::OnceLock;

/// Each line has the process group of the running command, or is empty if none runs.
const WATCHER: &str =
    r#"group=; while read -r line; do group=$line; done; [ -z "$group" ] || kill -KILL "-$group""#;

static PIPE: OnceLock<ChildStdin> = OnceLock::new();

/// Starts the shell, unless it runs. It ends with this process.
pub(super) fn start_watcher() -> io::Result<()> {
    if PIPE.get().is_none() {
        // In a group of its own, so that a signal to the worker's group spares it.
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", WATCHER])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let pipe = command.spawn()?.stdin.take().expect("invariant: it is a pipe");
        PIPE.get_or_init(|| pipe);
    }
    Ok(())
}

/// Names the process group of the running command; `None` when it has ended.
pub(super) fn watch(group: Option<u32>) {
    let line = group.map_or("\n".to_owned(), |group| format!("{group}\n"));
    if let Some(mut pipe) = PIPE.get() {
        // Jobs continue if somebody has killed the shell.
        drop(pipe.write_all(line.as_bytes()));
    }
}
