//! Wakes the producers that have outcomes. Waking a task of another thread costs a system call, even if that thread is running.
//! So a shard sends another one all of its producers in one message, and that one wakes them on its own thread.

use std::cell::Cell;
use std::task::Waker;

use caudal_broker_base::ids::ShardId;

use super::mailbox::{Mail, Mailbox};

thread_local!(static CURRENT_SHARD: Cell<Option<ShardId>> = const { Cell::new(None) });

/// Declares that this thread runs a shard's loop. The loop must outlive the connections of the thread.
pub(crate) fn enter_shard(shard: ShardId) {
    CURRENT_SHARD.set(Some(shard));
}

/// A task that waits.
#[derive(Debug)]
pub struct Sleeper {
    waker: Waker,
    /// The shard on whose thread it runs.
    shard: Option<ShardId>,
}

impl Sleeper {
    /// The task that is running.
    pub(crate) fn new(waker: &Waker) -> Sleeper {
        Sleeper { waker: waker.clone(), shard: CURRENT_SHARD.get() }
    }

    pub(crate) fn will_wake(&self, waker: &Waker) -> bool {
        self.waker.will_wake(waker)
    }

    pub fn wake(self) {
        self.waker.wake();
    }
}

/// Wakes all of them, and leaves the list empty.
pub(crate) fn wake_all(sleepers: &mut Vec<Sleeper>, mailboxes: &[Mailbox]) {
    sleepers.sort_unstable_by_key(|sleeper| sleeper.shard);
    while let Some(shard) = sleepers.last().map(|sleeper| sleeper.shard) {
        let first = sleepers.partition_point(|sleeper| sleeper.shard < shard);
        let group = sleepers.drain(first..);
        match shard {
            // For a single task, the message would cost the same system call, and a pass of the other shard too.
            Some(shard) if Some(shard) != CURRENT_SHARD.get() && group.len() > 1 => {
                let wakers = group.map(|sleeper| sleeper.waker).collect();
                mailboxes[shard.0 as usize].post(&mut vec![Mail::WakeTasks(wakers)]);
            }
            _ => group.for_each(Sleeper::wake),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    struct Count(AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn the_tasks_of_another_shard_are_woken_with_one_message_and_no_task_is_missed() {
        let count = Arc::new(Count(AtomicUsize::new(0)));
        let mailboxes: [Mailbox; 3] = Default::default();
        let shards = [Some(1), Some(0), None, Some(1), Some(2), None, Some(0), Some(1)];
        let sleeper =
            |shard: Option<u32>| Sleeper { waker: Arc::clone(&count).into(), shard: shard.map(ShardId) };
        let mut sleepers = Vec::from(shards.map(sleeper));
        enter_shard(ShardId(0));
        wake_all(&mut sleepers, &mailboxes);
        assert_eq!((count.0.load(Ordering::Relaxed), sleepers.len()), (5, 0));
        assert!(matches!(&mailboxes[1].take()[..], [Mail::WakeTasks(wakers)] if wakers.len() == 3));
        assert!(mailboxes.iter().all(|mailbox| mailbox.take().is_empty()));
    }
}
