//! The cleaner: one thread for each data directory, which runs the compactions that the shards ask for, one at a time.

mod key_map;
mod run;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

pub use self::key_map::KeyMapConfig;
pub use self::run::{CleanTask, Stepped};
use super::catch_up::RateLimit;
use super::clock::Clock;
use super::disk_budget::Class;
use super::lifecycle::Lifecycle;
use super::mailbox::{Mail, Mailbox};
use super::views::Views;
use crate::limits::KEY_MAP_BYTES;

/// The tasks that wait for the cleaner, and its counters.
#[derive(Default)]
pub struct Cleaner {
    queue: Mutex<Queue>,
    changed: Condvar,
    bytes_read: AtomicU64,
    records_removed: AtomicU64,
}

#[derive(Default)]
struct Queue {
    /// With the time at which each arrived, in ms.
    tasks: Vec<(u64, CleanTask)>,
    is_stopped: bool,
}

impl Cleaner {
    pub fn submit(&self, task: CleanTask, now_ms: u64) {
        self.queue.lock().tasks.push((now_ms, task));
        self.changed.notify_all();
    }

    /// Bytes of batches that were read since the broker started.
    pub fn bytes_read(&self) -> u64 {
        self.bytes_read.load(Ordering::Relaxed)
    }

    /// Records that were removed since the broker started.
    pub fn records_removed(&self) -> u64 {
        self.records_removed.load(Ordering::Relaxed)
    }

    /// Waits for the most urgent task; `None` when the broker stops.
    fn next(&self, clock: Clock) -> Option<CleanTask> {
        let mut queue = self.queue.lock();
        self.changed.wait_while(&mut queue, |queue| queue.tasks.is_empty() && !queue.is_stopped);
        let (now_ms, tasks) = (clock.now().mono_ms, queue.tasks.iter().enumerate());
        let (at, _) = tasks.max_by_key(|(_, (since, task))| task.urgency(now_ms - since))?;
        (!queue.is_stopped).then(|| queue.tasks.swap_remove(at).1)
    }

    /// Returns `false` when the broker stops.
    fn pause(&self, ms: u64) -> bool {
        let mut queue = self.queue.lock();
        // They would keep the files of deleted logs open for as long as the current task runs.
        queue.tasks.retain(|(_, task)| !task.is_cancelled());
        if ms > 0 {
            self.changed.wait_while_for(&mut queue, |queue| !queue.is_stopped, Duration::from_millis(ms));
        }
        !queue.is_stopped
    }
}

/// The thread. Dropping this stops it after its current step.
pub struct CleanerThread {
    views: Arc<Views>,
    thread: Option<JoinHandle<()>>,
}

impl CleanerThread {
    /// Starts the thread. `bytes_per_second` is `compaction.bytes_per_second`.
    ///
    /// # Errors
    /// The system cannot start the thread, or has no random numbers.
    pub fn start(
        views: &Arc<Views>,
        mailboxes: Arc<[Mailbox]>,
        life: &Arc<Lifecycle>,
        (clock, bytes_per_second): (Clock, u64),
    ) -> io::Result<CleanerThread> {
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).map_err(|error| io::Error::other(error.to_string()))?;
        let key_map = KeyMapConfig { bytes: KEY_MAP_BYTES, secret };
        let worker = Worker { views: Arc::clone(views), mailboxes, clock, bytes_per_second, key_map };
        let needed = life.needs("the cleaner thread");
        let thread = std::thread::Builder::new().name("cleaner".to_owned()).spawn(move || {
            let _needed = needed;
            crate::background::lower_priority();
            worker.serve();
        })?;
        Ok(CleanerThread { views: Arc::clone(views), thread: Some(thread) })
    }
}

impl Drop for CleanerThread {
    fn drop(&mut self) {
        self.views.cleaner.queue.lock().is_stopped = true;
        self.views.cleaner.changed.notify_all();
        // If the thread panicked, the broker exits anyway.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

struct Worker {
    views: Arc<Views>,
    mailboxes: Arc<[Mailbox]>,
    clock: Clock,
    bytes_per_second: u64,
    key_map: KeyMapConfig,
}

impl Worker {
    fn serve(&self) {
        let (cleaner, mut rate) = (&self.views.cleaner, RateLimit::default());
        while let Some(task) = cleaner.next(self.clock) {
            let shard = caudal_broker_node::shard_of(task.partition, self.views.shards);
            let mut task = Some(task.with_loader(self.views.disk_budget.loader(Class::Compaction)));
            while let Some(current) = task.take() {
                let Stepped { rest, input, bytes, written_bytes, removed } =
                    current.step(&self.key_map, self.clock.now().wall_ms);
                task = rest;
                if let Some(input) = input {
                    self.mailboxes[shard.0 as usize].post(&mut vec![Mail::Input(Box::new(input))]);
                }
                cleaner.bytes_read.fetch_add(bytes, Ordering::Relaxed);
                cleaner.records_removed.fetch_add(removed, Ordering::Relaxed);
                rate.bytes += bytes;
                self.views.disk_budget.wait_for(Class::Compaction, written_bytes);
                if !cleaner.pause(rate.wait_ms(self.clock.now().mono_ms, self.bytes_per_second)) {
                    return;
                }
            }
        }
    }
}
