//! Returns the outcomes of a producer's batches from the shards to its connection.
//!
//! A channel would wake the connection for the first outcome of a pass. If that runs on another thread, it would then take the
//! others one by one, with a system call for each wake-up. Here a shard adds all outcomes of its pass, and wakes it once.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::Receipt;
use parking_lot::Mutex;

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
    waker: Option<Waker>,
}

impl Outcomes {
    /// Adds an outcome. If this returns a waker, the caller must wake it after its last outcome.
    #[must_use]
    pub fn push(&self, outcome: Outcome) -> Option<Waker> {
        let mut queue = self.0.lock();
        queue.outcomes.push_back(outcome);
        queue.waker.take()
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
        if !queue.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            queue.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}
