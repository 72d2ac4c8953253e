//! Turns the journal on when the data directory allows it, and runs its checkpoints on a thread of their own.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_broker_log::journal::{Checkpointer, JournalConfig};
use caudal_broker_log::{Disk, Fatal};
use uuid::Uuid;

use crate::lifecycle::Lifecycle;
use crate::limits::{CHECKPOINT_PAUSE_MS, JOURNAL_FILE_BYTES, PREPARE_RETRY_MS};
use crate::meters::Meters;

/// Given once the data directory has a format that releases without a journal reject. They would ignore its records.
#[derive(Debug, Clone, Default)]
pub struct JournalPermit(Arc<AtomicBool>);

impl JournalPermit {
    pub(crate) fn give(&self) {
        self.0.store(true, Ordering::Release);
    }

    pub(crate) fn is_given(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// The disk thread's care of the journal between rounds.
pub(crate) struct Journaling {
    permit: JournalPermit,
    next_attempt_ms: u64,
    wake: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl Journaling {
    pub(crate) fn start(disk: &Disk, permit: JournalPermit, life: &Arc<Lifecycle>) -> io::Result<Journaling> {
        let (wake, woken) = sync_channel(1);
        let (checkpointer, life) = (disk.checkpointer(), Arc::clone(life));
        let thread = std::thread::Builder::new().name("checkpoint".to_owned()).spawn(move || {
            let _needed = life.needs("the checkpoint thread");
            run_checkpoints(&checkpointer, &woken).unwrap_or_else(|fatal| life.fail(fatal));
        })?;
        Ok(Journaling { permit, next_attempt_ms: 0, wake, thread })
    }

    pub(crate) fn maintain(&mut self, disk: &mut Disk, now_ms: u64, meters: &Meters) -> Result<(), Fatal> {
        if disk.journal_stats().is_none() && self.permit.is_given() && now_ms >= self.next_attempt_ms {
            self.next_attempt_ms = now_ms + PREPARE_RETRY_MS as u64;
            let seed = Uuid::new_v4().as_u64_pair().1;
            disk.enable_journal(JournalConfig { file_bytes: JOURNAL_FILE_BYTES, seed })?;
        }
        if disk.maintain_journal(now_ms)? {
            // If the channel is full, the thread will look again anyway.
            let _ = self.wake.try_send(());
        }
        *meters.journal.lock() = disk.journal_stats();
        Ok(())
    }

    pub(crate) fn stop(self) {
        drop(self.wake);
        // A panic has stopped the broker already.
        let _ = self.thread.join();
    }
}

#[expect(clippy::disallowed_methods, reason = "the pause leaves the disk to the rounds")]
fn run_checkpoints(checkpointer: &Checkpointer, woken: &Receiver<()>) -> Result<(), Fatal> {
    while woken.recv().is_ok() {
        while checkpointer.step()? && woken.try_recv() != Err(TryRecvError::Disconnected) {
            std::thread::sleep(Duration::from_millis(CHECKPOINT_PAUSE_MS));
        }
    }
    Ok(())
}
