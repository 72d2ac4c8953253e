//! The threads that run direct syncs. Each sync completes on its own, and together they stay within the
//! [write window](super::write_window).

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use caudal_broker_base::ids::ShardId;
use caudal_broker_shard::{DirectSync, SyncPriority};
use parking_lot::{Condvar, Mutex};

use super::Context;
use crate::limits::{
    DIRECT_SYNC_BYTES_MIN, DIRECT_SYNCS_MAX, DIRECT_SYNCS_MIN, JOURNAL_TINY_WRITE_BYTES,
    TINY_DIRECT_SYNC_BYTES, WRITE_WINDOW_BYTES,
};
use crate::mail::mailbox::DiskEvent;

pub(super) struct SyncThreads {
    state: Mutex<State>,
    has_work: Condvar,
    context: Context,
}

#[derive(Default)]
struct State {
    /// By priority, and at most one for each log. A log that waits here gathers a larger batch for its next sync.
    waiting: VecDeque<(ShardId, DirectSync)>,
    running: usize,
    running_bytes: u64,
    window_bytes: u64,
    threads: usize,
    is_closed: bool,
}

/// What a sync counts as in the window.
fn weight(sync: &DirectSync) -> u64 {
    let bytes = sync.bytes();
    if bytes <= JOURNAL_TINY_WRITE_BYTES { TINY_DIRECT_SYNC_BYTES } else { bytes.max(DIRECT_SYNC_BYTES_MIN) }
}

impl State {
    fn may_begin(&self) -> bool {
        self.waiting.front().is_some_and(|(_, sync)| {
            sync.priority() == SyncPriority::Urgent
                || self.running < DIRECT_SYNCS_MIN
                || self.running_bytes + weight(sync) <= self.window_bytes
        })
    }
}

impl SyncThreads {
    /// Starts the first thread, because the system may allow none later.
    pub(super) fn start(context: Context) -> io::Result<Arc<SyncThreads>> {
        let state = State { window_bytes: *WRITE_WINDOW_BYTES.end(), threads: 1, ..State::default() };
        let threads = Arc::new(SyncThreads { state: Mutex::new(state), has_work: Condvar::new(), context });
        threads.start_thread(0)?;
        Ok(threads)
    }

    pub(super) fn submit(self: &Arc<Self>, shard: ShardId, syncs: Vec<DirectSync>) {
        let mut state = self.state.lock();
        for sync in syncs {
            let position = state.waiting.partition_point(|(_, other)| other.priority() <= sync.priority());
            state.waiting.insert(position, (shard, sync));
        }
        self.wake_one(&mut state);
    }

    pub(super) fn set_window(self: &Arc<Self>, bytes: u64) {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.window_bytes, bytes) < bytes {
            self.wake_one(&mut state);
        }
    }

    /// Whether syncs are waiting for others to complete.
    pub(super) fn has_backlog(&self) -> bool {
        let state = self.state.lock();
        !state.waiting.is_empty() && !state.may_begin()
    }

    /// The threads exit after their current sync. Unless the broker has failed, none is running or waiting.
    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
        self.has_work.notify_all();
    }

    /// Ensures that a thread takes the next sync if that may begin. That thread does the same for the one after it.
    fn wake_one(self: &Arc<Self>, state: &mut State) {
        if !state.may_begin() {
            return;
        }
        if state.running < state.threads {
            // Without a sleeping thread, one is about to look at the queue.
            self.has_work.notify_one();
        } else if state.threads < DIRECT_SYNCS_MAX && self.start_thread(state.threads).is_ok() {
            // Without a new thread, the existing ones get to it later.
            state.threads += 1;
        }
    }

    fn start_thread(self: &Arc<Self>, number: usize) -> io::Result<()> {
        let threads = Arc::clone(self);
        let thread = std::thread::Builder::new().name(format!("direct-sync-{number}"));
        thread.spawn(move || threads.serve(number)).map(drop)
    }

    fn serve(self: &Arc<Self>, number: usize) {
        let Context { life, meters, clock, .. } = &self.context;
        let _needed = life.needs("a sync thread");
        while let Some((shard, sync)) = self.next() {
            let weight = weight(&sync);
            let bytes = sync.bytes();
            let begun = clock.micros();
            let done = match meters.sync_progress[number].during(|| sync.run()) {
                Ok(done) => done,
                Err(fatal) => return life.fail(fatal),
            };
            let micros = clock.micros() - begun;
            meters.rounds.observe(micros);
            meters.disk_budget.note_direct_sync(bytes, micros);
            // Before the shard hears of it, so that the log's next sync finds this thread free.
            self.finish(weight);
            self.context.notify(shard, DiskEvent::Synced(done));
        }
    }

    /// Waits for a sync that may begin; `None` once the threads must exit.
    fn next(self: &Arc<Self>) -> Option<(ShardId, DirectSync)> {
        let mut state = self.state.lock();
        self.has_work.wait_while(&mut state, |state| !state.is_closed && !state.may_begin());
        if state.is_closed {
            return None;
        }
        let (shard, sync) = state.waiting.pop_front()?;
        state.running += 1;
        state.running_bytes += weight(&sync);
        self.wake_one(&mut state);
        Some((shard, sync))
    }

    fn finish(&self, weight: u64) {
        let mut state = self.state.lock();
        state.running -= 1;
        state.running_bytes -= weight;
    }
}
