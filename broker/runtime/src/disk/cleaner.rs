//! The cleaner: threads that run the compactions that the shards ask for. Each serves a fixed set of shards, one task at a time,
//! so two tasks of a partition never overlap.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_broker_config::sizing::Sizing;
use caudal_broker_shard::cleaner::{CleanTask, KeyMapConfig, Stepped};
use parking_lot::{Condvar, Mutex};

use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::mail::mailbox::{Mail, Mailbox};
use crate::meters::Meters;
use crate::pacing::disk_budget::Class;
use crate::pacing::rate_limit::RateLimit;

/// The tasks that wait for the cleaner.
#[derive(Default)]
pub struct Cleaner {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// For all threads together.
    rate: Mutex<RateLimit>,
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

    /// Waits for the most urgent of a thread's own tasks; `None` when the broker stops.
    fn next(&self, clock: Clock, is_own: impl Fn(&CleanTask) -> bool) -> Option<CleanTask> {
        let mut queue = self.queue.lock();
        self.changed.wait_while(&mut queue, |queue| {
            !queue.tasks.iter().any(|(_, task)| is_own(task)) && !queue.is_stopped
        });
        let (now_ms, tasks) = (clock.now().mono_ms, queue.tasks.iter().enumerate());
        let own = tasks.filter(|(_, (_, task))| is_own(task));
        let (at, _) = own.max_by_key(|(_, (since, task))| task.urgency(now_ms - since))?;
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

/// The threads. Dropping this stops them after their current steps.
pub struct CleanerThread {
    cleaner: Arc<Cleaner>,
    threads: Vec<JoinHandle<()>>,
}

impl CleanerThread {
    /// Starts the threads. `bytes_per_second` is `compaction.bytes_per_second`.
    ///
    /// # Errors
    /// The system cannot start a thread, or has no random numbers.
    pub fn start(
        sizing: Sizing,
        meters: &Arc<Meters>,
        mailboxes: Arc<[Mailbox]>,
        life: &Arc<Lifecycle>,
        (clock, bytes_per_second): (Clock, u64),
    ) -> io::Result<CleanerThread> {
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).map_err(|error| io::Error::other(error.to_string()))?;
        let key_map = KeyMapConfig { bytes: sizing.key_map_bytes(), secret };
        let mut started = CleanerThread { cleaner: Arc::default(), threads: Vec::new() };
        for number in 0..sizing.cleaners() {
            let cleaner = started.queue();
            let meters = Arc::clone(meters);
            let mailboxes = Arc::clone(&mailboxes);
            let worker =
                Worker { number, cleaner, sizing, meters, mailboxes, clock, bytes_per_second, key_map };
            let needed = life.needs("the cleaner thread");
            let thread = std::thread::Builder::new().name("cleaner".to_owned()).spawn(move || {
                let _needed = needed;
                crate::host::background::lower_priority();
                worker.serve();
            })?;
            started.threads.push(thread);
        }
        Ok(started)
    }

    /// Where the shards submit their tasks.
    pub fn queue(&self) -> Arc<Cleaner> {
        Arc::clone(&self.cleaner)
    }
}

impl Drop for CleanerThread {
    fn drop(&mut self) {
        self.cleaner.queue.lock().is_stopped = true;
        self.cleaner.changed.notify_all();
        for thread in self.threads.drain(..) {
            // If the thread panicked, the broker exits anyway.
            let _ = thread.join();
        }
    }
}

struct Worker {
    number: usize,
    cleaner: Arc<Cleaner>,
    sizing: Sizing,
    meters: Arc<Meters>,
    mailboxes: Arc<[Mailbox]>,
    clock: Clock,
    bytes_per_second: u64,
    key_map: KeyMapConfig,
}

impl Worker {
    /// Counts bytes against the rate of all threads. Returns how many ms this one must pause.
    fn charge(&self, bytes: u64) -> u64 {
        let mut rate = self.cleaner.rate.lock();
        rate.bytes += bytes;
        rate.wait_ms(self.clock.now().mono_ms, self.bytes_per_second)
    }

    fn serve(&self) {
        let cleaner = &self.cleaner;
        let shard_of = |task: &CleanTask| caudal_broker_node::shard_of(task.partition, self.sizing.shards);
        let is_own = |task: &CleanTask| shard_of(task).0 as usize % self.sizing.cleaners() == self.number;
        while let Some(task) = cleaner.next(self.clock, is_own) {
            let shard = shard_of(&task);
            let mut task = Some(task.with_loader(self.meters.disk_budget.loader(Class::Compaction)));
            while let Some(current) = task.take() {
                let Stepped { rest, input, bytes, written_bytes, removed } =
                    current.step(&self.key_map, self.clock.now().wall_ms);
                task = rest;
                if let Some(input) = input {
                    self.mailboxes[shard.0 as usize].post(&mut vec![Mail::Input(Box::new(input))]);
                }
                self.meters.cleaner.bytes_read.fetch_add(bytes, Ordering::Relaxed);
                self.meters.cleaner.records_removed.fetch_add(removed, Ordering::Relaxed);
                self.meters.disk_budget.wait_for(Class::Compaction, written_bytes);
                if !cleaner.pause(self.charge(bytes)) {
                    return;
                }
            }
        }
    }
}
