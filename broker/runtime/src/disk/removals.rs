//! The thread that frees the space of removed files, while the disk thread goes on with its rounds.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_broker_log::{Left, Removals};

use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::limits::{REMOVAL_IN_USE_MS, REMOVAL_RETRY_MS};

/// The thread. It ends after its current step when this is dropped; the next start continues.
pub(super) struct Remover {
    woken: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl Remover {
    /// Starts the thread. It begins with files that an earlier process left.
    ///
    /// # Errors
    /// The system cannot start the thread.
    pub(super) fn start(removals: Removals, life: &Arc<Lifecycle>, clock: Clock) -> io::Result<Remover> {
        let (woken, waits) = sync_channel(1);
        let needed = life.needs("the file deletion thread");
        let thread = std::thread::Builder::new().name("removals".to_owned()).spawn(move || {
            let _needed = needed;
            serve(removals, &waits, clock);
        })?;
        Ok(Remover { woken, thread })
    }

    /// Wakes the thread, because more files were removed.
    pub(super) fn wake(&self) {
        // If it is already woken, it will see these too.
        let _ = self.woken.try_send(());
    }

    /// Ends the thread, and waits for it.
    pub(super) fn stop(self) {
        drop(self.woken);
        // If the thread panicked, the broker ends anyway.
        let _ = self.thread.join();
    }
}

fn serve(mut removals: Removals, woken: &Receiver<()>, clock: Clock) {
    // Most steps of a topic with many partitions take less than the shortest pause.
    let mut worked_micros = 0;
    loop {
        let begun = clock.micros();
        let wait_ms = match removals.step() {
            // As long as the step took: a round needs the disk several times, and would wait for a step each time.
            Ok(Left::More) => {
                let worked = worked_micros + clock.micros() - begun;
                worked_micros = worked % 1000;
                worked / 1000
            }
            Ok(Left::InUse) => REMOVAL_IN_USE_MS,
            Ok(Left::Nothing) if woken.recv().is_err() => return,
            Ok(Left::Nothing) => continue,
            Err(error) => {
                tracing::warn!("{error}");
                REMOVAL_RETRY_MS
            }
        };
        if woken.recv_timeout(Duration::from_millis(wait_ms)) == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}
