//! The threads that make a data directory's writes durable (ADR 39).
//!
//! * The disk thread commits the rounds of all shards together. While one set syncs, the next gathers at the shards: that is the
//!   group commit.
//! * Sync threads sync the segments that the journal does not take, each on its own.
//! * The job thread creates and removes files.

mod job_thread;
mod round_queue;
mod sync_threads;
mod write_window;

use std::io;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_broker_base::ids::ShardId;
use caudal_broker_log::{Committed, Disk, Fatal, Job, Round};
use caudal_broker_shard::DirectSync;
use tokio::sync::mpsc;

use self::round_queue::{RoundQueue, Taken};
use self::sync_threads::SyncThreads;
use self::write_window::WriteWindow;
use super::journaling::{JournalPermit, Journaling};
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::limits::{
    JOURNAL_LIVE_LOOK_MS, JOURNAL_LOOK_MS, PATH_CHECK_SHARDS_MAX, ROOM_WAIT_MS, ROUND_GATHERING_MICROS_MAX,
    ROUND_GATHERING_PART,
};
use crate::mail::mailbox::{DiskEvent, Mail, Mailbox};
use crate::meters::Meters;

/// Where the shards send their disk work. The threads exit when the last clone is dropped.
#[derive(Clone)]
pub struct DiskQueues(Arc<Queues>);

struct Queues {
    rounds: Arc<RoundQueue>,
    syncs: Arc<SyncThreads>,
    jobs: SyncSender<(ShardId, Vec<Job>)>,
}

impl Drop for Queues {
    fn drop(&mut self) {
        self.rounds.close();
        self.syncs.close();
    }
}

impl DiskQueues {
    /// Sends a shard's round, or says that it has none. Returns `false` if the disk thread has failed.
    pub fn send_round(&self, shard: ShardId, round: Option<Round>) -> bool {
        self.0.rounds.push(shard, round)
    }

    /// Each is followed by [`DiskEvent::Synced`], unless the broker fails.
    pub fn send_direct_syncs(&self, shard: ShardId, syncs: Vec<DirectSync>) {
        if !syncs.is_empty() {
            self.0.syncs.submit(shard, syncs);
        }
    }

    /// They are followed by [`DiskEvent::JobsDone`], unless the broker fails.
    pub fn send_jobs(&self, shard: ShardId, jobs: Vec<Job>) {
        // The queue has room for one list of each shard, so this fails only after the job thread has reported a failure.
        let _ = self.0.jobs.try_send((shard, jobs));
    }
}

/// What all of these threads use.
#[derive(Clone)]
struct Context {
    mailboxes: Arc<[Mailbox]>,
    life: Arc<Lifecycle>,
    meters: Arc<Meters>,
    clock: Clock,
}

impl Context {
    fn notify(&self, shard: ShardId, event: DiskEvent) {
        self.mailboxes[shard.0 as usize].post(&mut vec![Mail::Disk(event)]);
    }
}

/// Starts the threads, including those that free disk space and run checkpoints. The returned one exits last.
///
/// `done` has one sender for each shard, in order, with room for one completion.
///
/// # Errors
/// A thread cannot be started.
pub fn start(
    (mut disk, permit): (Disk, JournalPermit),
    (done, mailboxes): (Vec<mpsc::Sender<Committed>>, Arc<[Mailbox]>),
    life: Arc<Lifecycle>,
    (meters, clock): (Arc<Meters>, Clock),
) -> io::Result<(DiskQueues, JoinHandle<()>)> {
    let needed = life.needs("the disk thread");
    let context = Context { mailboxes, life, meters, clock };
    // Before any shard writes: until the sweep has synced them, a power cut can undo the removals of an earlier process.
    let swept = disk.sweep();
    let (jobs, job_thread) = job_thread::start(&disk, context.clone())?;
    let journaling = Journaling::start(&disk, permit, &context.life)?;
    let rounds = Arc::new(RoundQueue::new(done.len()));
    let syncs = SyncThreads::start(context.clone())?;
    let queues =
        DiskQueues(Arc::new(Queues { rounds: Arc::clone(&rounds), syncs: Arc::clone(&syncs), jobs }));
    let mut state =
        DiskThread { disk, journaling, rounds, syncs, done, window: WriteWindow::default(), context };
    let thread = std::thread::Builder::new().name("disk".to_owned()).spawn(move || {
        let _needed = needed;
        if let Err(fatal) = swept.and_then(|()| state.serve()) {
            state.context.life.fail(fatal);
        }
        state.rounds.close();
        state.journaling.stop();
        // A panic has stopped the broker already.
        let _ = job_thread.join();
    })?;
    Ok((queues, thread))
}

struct DiskThread {
    disk: Disk,
    journaling: Journaling,
    rounds: Arc<RoundQueue>,
    syncs: Arc<SyncThreads>,
    done: Vec<mpsc::Sender<Committed>>,
    window: WriteWindow,
    context: Context,
}

impl DiskThread {
    /// Commits rounds until the shards have stopped.
    fn serve(&mut self) -> Result<(), Fatal> {
        let meters = Arc::clone(&self.context.meters);
        let clock = self.context.clock;
        self.disk.wait_for_room(wait);
        let mut gather_until = 0;
        loop {
            let now_ms = clock.micros() / 1000;
            meters.disk_progress.during(|| self.journaling.maintain(&mut self.disk, now_ms, &meters))?;

            let is_live = self.disk.journal_stats().is_some_and(|stats| stats.live_bytes > 0);
            let look_ms = if is_live { JOURNAL_LIVE_LOOK_MS } else { JOURNAL_LOOK_MS };
            let gathering = || Duration::from_micros(u64::saturating_sub(gather_until, clock.micros()));
            match self.rounds.take(Duration::from_millis(look_ms), gathering) {
                Taken::Rounds(shards, rounds) => {
                    let micros = self.commit(shards, rounds)?;
                    gather_until =
                        clock.micros() + (micros / ROUND_GATHERING_PART).min(ROUND_GATHERING_MICROS_MAX);
                }
                Taken::Nothing => meters.disk_progress.during(|| self.disk.check_meta())?,
                Taken::Closed => return self.disk.settle(),
            }
            self.syncs.set_window(self.window.direct_bytes(clock.micros()));
        }
    }

    /// Commits rounds and tells their shards. Returns how long the commit took, in microseconds.
    fn commit(&mut self, shards: Vec<ShardId>, rounds: Vec<Round>) -> Result<u64, Fatal> {
        let Context { meters, clock, .. } = &self.context;
        let has_only_writes = rounds.iter().all(Round::has_only_writes);
        let syncs_segments =
            self.disk.journal_stats().is_none() && rounds.iter().any(|round| !round.sync.is_empty());
        let bytes: u64 = rounds.iter().flat_map(|round| &round.sync).map(|file| file.bytes).sum();
        let budget = self.window.journal_bytes();
        let begun = clock.micros();
        let results = meters.disk_progress.during(|| self.disk.commit(rounds, budget))?;
        let ended = clock.micros();
        meters.rounds.observe(ended - begun);

        // Direct syncs count what the journal has declined.
        let declined: u64 = results.iter().flat_map(|result| &result.declined).map(|file| file.bytes).sum();
        meters.disk_budget.note_written(bytes.saturating_sub(declined));

        let has_journaled = results.iter().any(|result| !result.journaled.is_empty());
        let has_declined = results.iter().any(|result| !result.declined.is_empty());
        self.rounds.expect(&shards);
        for (shard, mut result) in shards.into_iter().zip(results) {
            if self.done.len() <= PATH_CHECK_SHARDS_MAX {
                result.check_paths();
            }
            // A shard that has exited needs no response.
            let _ = self.done[shard.0 as usize].try_send(result);
        }

        // Only a round with a single sync shows how long the disk's queue is.
        if has_journaled && has_only_writes {
            self.window.observe(ended, ended - begun, has_declined || self.syncs.has_backlog());
        }
        if (has_journaled || syncs_segments) && has_only_writes {
            meters.disk_budget.note_round(ended - begun);
        }
        Ok(ended - begun)
    }
}

/// A pause in which space may become free.
#[expect(clippy::disallowed_methods, reason = "nothing tells when a disk has room again")]
fn wait() -> bool {
    std::thread::sleep(Duration::from_millis(ROOM_WAIT_MS));
    true
}
