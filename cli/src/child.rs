//! A child process whose exit can be awaited, and which can be signalled without a race for its id.

use std::process::{self, ExitStatus};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid};
use tokio::sync::watch;

use crate::failure::Failure;
use crate::threads;

pub(crate) struct Child {
    process: process::Child,
    /// Closed when the process has exited. It is not reaped then, so its id is still reserved.
    running: watch::Receiver<()>,
    is_reaped: bool,
}

impl Child {
    pub(crate) fn watch(process: process::Child) -> Result<Child, Failure> {
        let (pid, (sender, running)) = (Pid::from_child(&process), watch::channel(()));
        threads::detach("child", move || {
            while waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).err()
                == Some(Errno::INTR)
            {}
            drop(sender);
        })?;
        Ok(Child { process, running, is_reaped: false })
    }

    /// Cancel safe, and may be called again.
    pub(crate) async fn wait(&mut self) -> Result<ExitStatus, Failure> {
        while self.running.changed().await.is_ok() {}
        self.is_reaped = true;
        self.process.wait().map_err(|error| Failure::refused(format!("cannot wait for the command: {error}")))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        if !self.is_reaped {
            let _ = kill_process(Pid::from_child(&self.process), signal);
        }
    }

    /// For a process that leads its own group.
    pub(crate) fn signal_group(&self, signal: Signal) {
        if !self.is_reaped {
            let _ = kill_process_group(Pid::from_child(&self.process), signal);
        }
    }
}
