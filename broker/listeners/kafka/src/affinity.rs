//! Moves a producer's connection to the thread of its partitions. On any other thread, each request costs two wake-ups.
//!
//! Only the task moves, at most once. It keeps its state, and the budgets of the shard that accepted it.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_api::listener::Task;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::limits::{MOVE_AFTER_BATCHES, MOVE_BATCH_BYTES_MAX, MOVED_CONNECTIONS_MAX};

/// The latest consecutive small batches of a connection that went to one shard.
#[derive(Default)]
pub(super) struct Streak {
    shard: u32,
    batches: u32,
}

impl Streak {
    pub(super) fn note(&mut self, shard: u32, bytes: usize) {
        let continues = shard == self.shard && bytes <= MOVE_BATCH_BYTES_MAX;
        *self = Streak { shard, batches: if continues { self.batches.saturating_add(1) } else { 0 } };
    }

    /// The shard, if the streak is long enough for a move. Counting then starts again.
    pub(super) fn take(&mut self) -> Option<u32> {
        (self.batches >= MOVE_AFTER_BATCHES).then(|| std::mem::take(self).shard)
    }
}

/// The shards that take connections from others.
#[derive(Default)]
pub(super) struct Destinations(Mutex<BTreeMap<u32, Destination>>);

struct Destination {
    tasks: mpsc::Sender<Task<()>>,
    capacity: Arc<Semaphore>,
}

impl Destinations {
    /// The tasks that this shard must run. Before it stops, it must close the receiver and drain it.
    pub(super) fn register(&self, shard: u32) -> mpsc::Receiver<Task<()>> {
        let (tasks, receiver) = mpsc::channel(MOVED_CONNECTIONS_MAX);
        let capacity = Arc::new(Semaphore::new(MOVED_CONNECTIONS_MAX));
        self.0.lock().entry(shard).or_insert(Destination { tasks, capacity });
        receiver
    }

    /// `None` if the shard is full or is stopping.
    pub(super) fn reserve(&self, shard: u32) -> Option<Reservation> {
        let all = self.0.lock();
        let Destination { tasks, capacity } = all.get(&shard)?;
        Some(Reservation(
            Arc::clone(capacity).try_acquire_owned().ok()?,
            tasks.clone().try_reserve_owned().ok()?,
        ))
    }
}

pub(super) struct Reservation(OwnedSemaphorePermit, mpsc::OwnedPermit<Task<()>>);

impl Reservation {
    pub(super) fn spawn(self, task: Task<()>) {
        let Reservation(permit, sender) = self;
        sender.send(Box::pin(async move {
            task.await;
            drop(permit);
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_shard_or_a_large_batch_ends_the_streak() {
        for (shard, bytes, expected) in [(1, 9, Some(1)), (2, 9, None), (1, MOVE_BATCH_BYTES_MAX + 1, None)] {
            let mut streak = Streak::default();
            (0..MOVE_AFTER_BATCHES).for_each(|_| streak.note(1, 9));
            streak.note(shard, bytes);
            assert_eq!([streak.take(), streak.take()], [expected, None]);
        }
    }

    #[tokio::test]
    async fn a_shard_takes_few_connections_and_none_when_it_stops() {
        let destinations = Destinations::default();
        let mut moved = destinations.register(1);
        (0..MOVED_CONNECTIONS_MAX).for_each(|_| destinations.reserve(1).unwrap().spawn(Box::pin(async {})));
        let running = moved.recv().await.unwrap();
        assert!(destinations.reserve(1).is_none());
        running.await;
        assert!(destinations.reserve(1).is_some());
        moved.close();
        assert!(destinations.reserve(1).is_none());
    }
}
