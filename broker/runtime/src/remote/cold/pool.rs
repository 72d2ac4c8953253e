//! The threads that wait for the remote store. They start on demand, and serve topics in turn.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use caudal_broker_base::ids::TopicId;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::limits::{THREAD_IDLE, THREADS_AHEAD_MAX, THREADS_MAX, WAITING_PER_TOPIC_MAX};

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(super) struct Pool {
    state: Mutex<State>,
    submitted: Condvar,
}

#[derive(Default)]
struct State {
    waiting: BTreeMap<TopicId, VecDeque<Job>>,
    /// The keys of `waiting`, in the order in which they are served.
    turns: VecDeque<TopicId>,
    /// Jobs that wait or run.
    unfinished: usize,
    threads: usize,
}

impl State {
    fn push(&mut self, topic: TopicId, job: Job) {
        let jobs = self.waiting.entry(topic).or_default();
        self.turns.extend(jobs.is_empty().then_some(topic));
        jobs.push_back(job);
        self.unfinished += 1;
    }

    fn pop(&mut self) -> Option<Job> {
        let topic = self.turns.pop_front()?;
        let jobs = self.waiting.get_mut(&topic)?;
        let job = jobs.pop_front();
        match jobs.is_empty() {
            true => drop(self.waiting.remove(&topic)),
            false => self.turns.push_back(topic),
        }
        job
    }
}

impl Pool {
    pub(super) fn has_spare_threads(&self) -> bool {
        self.state.lock().unfinished < THREADS_AHEAD_MAX
    }

    /// Drops the job if too many of its topic wait, or if there is no thread.
    pub(super) fn submit(self: &Arc<Self>, topic: TopicId, job: Job) {
        let mut state = self.state.lock();
        if state.threads <= state.unfinished && state.threads < THREADS_MAX {
            let pool = Arc::clone(self);
            let started = std::thread::Builder::new().name("cold-reader".to_owned()).spawn(move || {
                crate::host::background::lower_priority();
                pool.serve();
            });
            state.threads += usize::from(started.is_ok());
        }
        if state.threads > 0
            && state.waiting.get(&topic).is_none_or(|jobs| jobs.len() < WAITING_PER_TOPIC_MAX)
        {
            state.push(topic, job);
            self.submitted.notify_one();
        }
    }

    fn serve(&self) {
        let mut state = self.state.lock();
        loop {
            if let Some(job) = state.pop() {
                if MutexGuard::unlocked(&mut state, || catch_unwind(AssertUnwindSafe(job))).is_err() {
                    tracing::error!("a download panicked; its readers get an error");
                }
                state.unfinished -= 1;
            } else if self.submitted.wait_for(&mut state, THREAD_IDLE).timed_out() && state.turns.is_empty() {
                state.threads -= 1;
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_does_not_wait_for_the_backlog_of_another() {
        let (mut state, order) = (State::default(), Arc::new(Mutex::new(Vec::new())));
        for (number, topic) in [TopicId::CONTROL; 3].into_iter().chain([TopicId::GROUPS]).enumerate() {
            let order = Arc::clone(&order);
            state.push(topic, Box::new(move || order.lock().push(number)));
        }
        std::iter::from_fn(|| state.pop()).for_each(|job| job());
        assert_eq!(*order.lock(), [0, 3, 1, 2]);
        assert!(state.waiting.is_empty());
    }
}
