//! Returns the outcomes of a producer's batches from the shards to its connection.
//!
//! A channel would wake the connection for the first outcome of a pass. If that runs on another thread, it would then take the
//! others one by one, with a system call for each wake-up. Here a shard adds all outcomes of its pass, and wakes it once.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::Receipt;
use parking_lot::Mutex;

use super::sleepers::Sleeper;

/// The outcome of one batch.
#[derive(Debug)]
pub struct Outcome {
    /// The number that the producer's connection gave the batch.
    pub number: usize,
    pub result: Result<Receipt, Refusal>,
}

/// The outcomes that a connection has not taken yet. The limit of its batches in flight bounds them.
#[derive(Debug, Default)]
pub struct Outcomes(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    outcomes: VecDeque<Outcome>,
    /// Set while the connection waits, which it does only if there are no outcomes.
    sleeper: Option<Sleeper>,
}

impl Outcomes {
    /// Adds an outcome. If this returns a task, the caller must wake it after its last outcome.
    #[must_use]
    pub fn push(&self, outcome: Outcome) -> Option<Sleeper> {
        let mut queue = self.0.lock();
        queue.outcomes.push_back(outcome);
        queue.sleeper.take()
    }

    /// Exchanges the outcomes for an empty queue, whose memory is used for the next ones.
    pub fn take(&self, empty: &mut VecDeque<Outcome>) {
        assert!(empty.is_empty(), "invariant: no outcome is taken twice");
        std::mem::swap(&mut self.0.lock().outcomes, empty);
    }

    /// Ready if there are outcomes to take.
    pub fn poll_ready(&self, cx: &Context<'_>) -> Poll<()> {
        let mut queue = self.0.lock();
        if !queue.outcomes.is_empty() {
            return Poll::Ready(());
        }
        if !queue.sleeper.as_ref().is_some_and(|sleeper| sleeper.will_wake(cx.waker())) {
            queue.sleeper = Some(Sleeper::new(cx.waker()));
        }
        Poll::Pending
    }
}
