//! Threads that run blocking jobs. A job wakes only one thread: the one that worked last, whose caches and heap are still warm.

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::READS_WAITING_MAX;

pub(super) type Job = Box<dyn FnOnce() + Send>;

/// When it is dropped, its threads finish the waiting jobs and exit.
pub(super) struct Pool {
    shared: Arc<Shared>,
    /// A job holds a permit while it waits for a thread.
    places: Arc<Semaphore>,
}

struct Shared {
    state: Mutex<State>,
    /// One for each thread.
    wakeups: Box<[Condvar]>,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<(Job, OwnedSemaphorePermit)>,
    /// The numbers of the sleeping threads, in the order in which they fell asleep.
    idle: Vec<usize>,
    is_closed: bool,
}

impl Pool {
    pub(super) fn start(threads: usize) -> io::Result<Pool> {
        let wakeups = (0..threads).map(|_| Condvar::new()).collect();
        let shared = Arc::new(Shared { state: Mutex::default(), wakeups });
        let pool = Pool { shared, places: Arc::new(Semaphore::new(READS_WAITING_MAX)) };

        for number in 0..threads {
            let shared = Arc::clone(&pool.shared);
            std::thread::Builder::new()
                .name(format!("reader-{number}"))
                .spawn(move || shared.serve(number))?;
        }
        Ok(pool)
    }

    /// How many jobs wait for a thread.
    pub(super) fn waiting(&self) -> usize {
        READS_WAITING_MAX - self.places.available_permits()
    }

    /// Waits if too many other jobs wait.
    pub(super) async fn submit(&self, job: Job) {
        let place = Arc::clone(&self.places).acquire_owned().await;
        let place = place.expect("invariant: the semaphore is never closed");

        let sleeper = {
            let mut state = self.shared.state.lock();
            state.jobs.push_back((job, place));
            state.idle.pop()
        };
        if let Some(number) = sleeper {
            self.shared.wakeups[number].notify_one();
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.state.lock().is_closed = true;
        for wakeup in &self.shared.wakeups {
            wakeup.notify_one();
        }
    }
}

impl Shared {
    fn serve(&self, number: usize) {
        while let Some(job) = self.next_job(number) {
            if catch_unwind(AssertUnwindSafe(job)).is_err() {
                tracing::error!("a read panicked; its request is rejected");
            }
        }
    }

    fn next_job(&self, number: usize) -> Option<Job> {
        let mut state = self.state.lock();
        loop {
            if let Some((job, _place)) = state.jobs.pop_front() {
                return Some(job);
            }
            if state.is_closed {
                return None;
            }

            // This condition variable has no spurious wake-ups, so the list never has a thread twice.
            state.idle.push(number);
            self.wakeups[number].wait(&mut state);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const THREADS: usize = 4;

    fn wait_until_idle(pool: &Pool) {
        for _ in 0..60_000 {
            if pool.shared.state.lock().idle.len() == THREADS {
                return;
            }
            std::thread::park_timeout(std::time::Duration::from_millis(1));
        }
        panic!("the threads do not become idle");
    }

    #[tokio::test]
    async fn jobs_that_do_not_overlap_run_on_one_thread() {
        let pool = Pool::start(THREADS).unwrap();
        let (to, ran_on) = mpsc::sync_channel(THREADS);
        let mut threads = Vec::new();
        for _ in 0..2 * THREADS {
            wait_until_idle(&pool);
            let to = to.clone();
            pool.submit(Box::new(move || to.send(std::thread::current().id()).unwrap())).await;
            threads.push(ran_on.recv().unwrap());
        }
        threads.dedup();
        assert_eq!(threads.len(), 1);
    }

    #[tokio::test]
    async fn jobs_use_all_threads_and_those_that_wait_outlive_the_pool() {
        let pool = Pool::start(THREADS).unwrap();
        wait_until_idle(&pool);
        let gate = Arc::new(std::sync::Barrier::new(THREADS + 1));
        let (to, started) = mpsc::sync_channel(THREADS);
        for _ in 0..THREADS {
            let gate = Arc::clone(&gate);
            let to = to.clone();
            let job = move || {
                to.send(()).unwrap();
                gate.wait();
            };
            pool.submit(Box::new(job)).await;
        }
        assert_eq!(started.iter().take(THREADS).count(), THREADS);

        pool.submit(Box::new(move || to.send(()).unwrap())).await;
        assert_eq!(pool.waiting(), 1);
        drop(pool);
        gate.wait();
        assert_eq!(started.iter().count(), 1);
    }
}
