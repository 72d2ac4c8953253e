//! The disk thread of a data folder: takes the rounds of all shards that wait, runs them together, and answers each shard.
//!
//! While one round syncs, the next gathers at the shards: that is the group commit, and there is no timer in it.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_broker_base::ids::ShardId;
use caudal_broker_log::{Disk, Round, RoundDone};
use tokio::sync::mpsc;

use super::clock::Clock;
use super::journaling::{JournalPermit, Journaling};
use super::lifecycle::Lifecycle;
use super::meters::Meters;
use super::removals::Remover;
use crate::limits::{JOURNAL_LIVE_LOOK_MS, JOURNAL_LOOK_MS, REMOVAL_STEP_BYTES, ROOM_WAIT_MS};

/// Where the shards send their rounds. Each has at most one at the disk, so there is always room.
#[derive(Clone)]
pub struct Rounds(SyncSender<(ShardId, Round)>);

impl Rounds {
    /// Sends a round. Returns whether the disk thread took it: after a failure it takes none.
    pub fn hand_over(&self, shard: ShardId, round: Round) -> bool {
        self.0.try_send((shard, round)).is_ok()
    }
}

/// Starts the disk thread, and those that remove files and run checkpoints. They end when every [`Rounds`] is dropped, or with
/// the first failure.
///
/// `done` has one sender for each shard, in order, with room for one completion. The meters get the duration of each round.
///
/// # Errors
/// The thread cannot be started.
pub fn start(
    (mut disk, permit): (Disk, JournalPermit),
    done: Vec<mpsc::Sender<RoundDone>>,
    life: Arc<Lifecycle>,
    (meters, clock): (Arc<Meters>, Clock),
) -> io::Result<(Rounds, JoinHandle<()>)> {
    let (rounds, waiting) = sync_channel(done.len().max(1));
    let needed = life.needs("the disk thread");
    // Before any shard writes: until the sweep has synced them, a power cut can undo the removals of an earlier process.
    let swept = disk.sweep();
    let remover = Remover::start(disk.removals(REMOVAL_STEP_BYTES), &life, clock)?;
    let mut journaling = Journaling::start(&disk, permit, &life)?;
    let thread = std::thread::Builder::new().name("disk".to_owned()).spawn(move || {
        let _needed = needed;
        match swept {
            Ok(()) => serve((disk, &mut journaling), (&waiting, &remover), &done, &life, (&meters, clock)),
            Err(fatal) => life.fail(fatal),
        }
        journaling.stop();
        remover.stop();
    })?;
    Ok((Rounds(rounds), thread))
}

fn serve(
    (mut disk, journaling): (Disk, &mut Journaling),
    (waiting, remover): (&Receiver<(ShardId, Round)>, &Remover),
    done: &[mpsc::Sender<RoundDone>],
    life: &Lifecycle,
    (meters, clock): (&Meters, Clock),
) {
    disk.wait_for_room(wait);
    loop {
        if disk.has_removed() {
            remover.wake();
        }
        let now_ms = clock.micros() / 1000;
        if let Err(fatal) = meters.disk_progress.during(|| journaling.maintain(&mut disk, now_ms, meters)) {
            return life.fail(fatal);
        }
        let is_live = disk.journal_stats().is_some_and(|stats| stats.live_bytes > 0);
        let look_ms = if is_live { JOURNAL_LIVE_LOOK_MS } else { JOURNAL_LOOK_MS };
        let first = match waiting.recv_timeout(Duration::from_millis(look_ms)) {
            Ok(first) => first,
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => match meters.disk_progress.during(|| disk.check_meta()) {
                Ok(()) => continue,
                Err(fatal) => return life.fail(fatal),
            },
        };
        let (mut shards, mut rounds) = (vec![first.0], vec![first.1]);
        while let Ok((shard, round)) = waiting.try_recv() {
            shards.push(shard);
            rounds.push(round);
        }
        let begun = clock.micros();
        match meters.disk_progress.during(|| disk.run(rounds)) {
            Ok(results) => {
                meters.rounds.observe(clock.micros() - begun);
                meters.disk_budget.note_round(clock.micros() - begun);
                for (shard, result) in shards.into_iter().zip(results) {
                    // A shard that has ended needs no answer.
                    let _ = done[shard.0 as usize].try_send(result);
                }
            }
            Err(fatal) => return life.fail(fatal),
        }
    }
    if let Err(fatal) = disk.settle() {
        life.fail(fatal);
    }
}

/// A pause in which space may become free.
#[expect(clippy::disallowed_methods, reason = "nothing tells when a disk has room again")]
fn wait() -> bool {
    std::thread::sleep(Duration::from_millis(ROOM_WAIT_MS));
    true
}
