//! The phase of the broker's life (starting, serving, stopping, failed), which every thread can wait for.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use caudal_broker_log::Fatal;
use parking_lot::Mutex;
use tokio::sync::futures::OwnedNotified;
use tokio::sync::{Notify, watch};

/// The phase of a broker. It only moves forward.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Partitions are being opened. Connections wait in the kernel, so that no client is told that a topic does not exist.
    Starting,
    /// Requests are accepted.
    Serving,
    /// No new requests are accepted; the others are answered.
    Stopping,
    /// A write or sync failed, a thread panicked, or the cluster has removed this broker: nothing more is done.
    Failed,
}

/// Why a broker stopped by itself.
#[derive(Debug)]
pub enum Failure {
    /// A write or sync failed.
    Disk(Fatal),
    /// A thread that the broker needs panicked.
    Panic { thread: String },
    /// The cluster has removed this broker.
    Removed {
        /// Which broker reported it.
        why: String,
    },
}

/// The phase and its reasons, shared by the broker's threads.
#[derive(Debug)]
pub struct Lifecycle {
    phase: watch::Sender<Phase>,
    /// Whether the phase is at least [`Phase::Stopping`]. It is set before `stopping` is notified, which happens only then.
    is_stopping: AtomicBool,
    stopping: Arc<Notify>,
    /// Whether a shutdown is imminent. Its receivers are the work that must end while the broker still serves.
    draining: watch::Sender<bool>,
    /// Whether new writes are rejected. Each [`RunningWrite`] is a receiver.
    rejects_writes: watch::Sender<bool>,
    waits_for: Mutex<String>,
    failure: Mutex<Option<Failure>>,
}

/// Completes when the broker begins to shut down. It may be polled again after that.
///
/// A connection polls it for every request. Only the first poll of a task takes a lock that all threads share.
pub struct Stopping {
    life: Arc<Lifecycle>,
    /// The registration, and the task that it wakes.
    registered: Option<(Pin<Box<OwnedNotified>>, Waker)>,
}

impl Future for Stopping {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if !self.registered.as_ref().is_some_and(|(_, waker)| waker.will_wake(cx.waker())) {
            let mut notified = Box::pin(Arc::clone(&self.life.stopping).notified_owned());
            // The flag is read after this, so a notification that came too early is not missed.
            let _ = notified.as_mut().poll(cx);
            self.registered = Some((notified, cx.waker().clone()));
        }
        if self.life.is_stopping.load(Ordering::SeqCst) { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// A write that a shutdown waits for, because its client would otherwise retry records that are already stored.
#[derive(Debug)]
pub struct RunningWrite {
    _counted: watch::Receiver<bool>,
}

/// Held by a thread that the broker cannot do without: if it panics, the broker ends.
#[derive(Debug)]
pub struct Needed {
    life: Arc<Lifecycle>,
    thread: String,
}

impl Drop for Needed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.life.panicked(&self.thread);
        }
    }
}

impl Default for Lifecycle {
    fn default() -> Lifecycle {
        Lifecycle {
            phase: watch::Sender::new(Phase::Starting),
            is_stopping: AtomicBool::new(false),
            stopping: Arc::default(),
            draining: watch::Sender::new(false),
            rejects_writes: watch::Sender::new(false),
            waits_for: Mutex::new("the broker is starting".to_owned()),
            failure: Mutex::new(None),
        }
    }
}

impl Lifecycle {
    /// The current phase.
    pub fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Sets what a starting broker waits for, as one line of text.
    pub fn wait_for(&self, what: String) {
        *self.waits_for.lock() = what;
    }

    /// What a start waits for.
    pub fn waits_for(&self) -> String {
        self.waits_for.lock().clone()
    }

    /// Called when everything is open: requests are accepted from now on.
    pub fn serve(&self) {
        self.move_to(Phase::Serving);
    }

    /// Announces the shutdown, and waits until every receiver of [`Lifecycle::watch_draining`] is dropped.
    pub async fn drain(&self) {
        self.draining.send_replace(true);
        self.draining.closed().await;
    }

    pub fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Changes when a shutdown is announced, which then waits for the receiver to be dropped.
    pub fn watch_draining(&self) -> watch::Receiver<bool> {
        self.draining.subscribe()
    }

    /// `None` once a shutdown has called [`Lifecycle::finish_writes`].
    pub fn begin_write(&self) -> Option<RunningWrite> {
        // It is counted first, so a shutdown either rejects it or waits for it.
        let counted = self.rejects_writes.subscribe();
        let is_rejected = *counted.borrow();
        (!is_rejected).then_some(RunningWrite { _counted: counted })
    }

    /// Rejects new writes, and waits for the running ones.
    pub async fn finish_writes(&self) {
        self.rejects_writes.send_replace(true);
        self.rejects_writes.closed().await;
    }

    /// Begins the orderly stop.
    pub fn stop(&self) {
        self.move_to(Phase::Stopping);
    }

    /// Ends the broker. The first failure is logged and kept; later ones follow from it.
    pub fn fail(&self, fatal: Fatal) {
        self.end_with(Failure::Disk(fatal));
    }

    /// Ends the broker because a thread has panicked.
    pub fn panicked(&self, thread: &str) {
        self.end_with(Failure::Panic { thread: thread.to_owned() });
    }

    /// Ends the broker because the cluster has removed it.
    pub fn removed(&self, why: String) {
        self.end_with(Failure::Removed { why });
    }

    /// Returns a guard to hold while a thread or task runs that the broker cannot do without.
    pub fn needs(self: &Arc<Self>, thread: impl Into<String>) -> Needed {
        Needed { life: Arc::clone(self), thread: thread.into() }
    }

    fn end_with(&self, failure: Failure) {
        {
            let mut first = self.failure.lock();
            if first.is_none() {
                match &failure {
                    Failure::Disk(fatal) => tracing::error!("{fatal}"),
                    Failure::Panic { thread } => {
                        tracing::error!("the broker is exiting: {thread} panicked, which is a bug");
                    }
                    Failure::Removed { why } => tracing::error!("the broker is exiting: {why}"),
                }
                *first = Some(failure);
            }
        }
        self.move_to(Phase::Failed);
    }

    /// The failure, if there was one.
    pub fn take_failure(&self) -> Option<Failure> {
        self.failure.lock().take()
    }

    /// Waits until `phase` or a later one is reached.
    pub async fn reached(&self, phase: Phase) {
        // The sender lives as long as `self`, so the wait cannot end in an error.
        let _ = self.phase.subscribe().wait_for(|at| *at >= phase).await;
    }

    pub fn stopping(self: &Arc<Self>) -> Stopping {
        Stopping { life: Arc::clone(self), registered: None }
    }

    fn move_to(&self, phase: Phase) {
        self.phase.send_if_modified(|at| {
            let moves = *at < phase;
            *at = phase.max(*at);
            moves
        });
        if phase >= Phase::Stopping {
            self.is_stopping.store(true, Ordering::SeqCst);
            self.stopping.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[tokio::test]
    async fn it_only_moves_on_and_keeps_the_first_failure() {
        let life = Lifecycle::default();
        life.fail(Fatal::new("sync", "a", io::Error::other("first")));
        life.fail(Fatal::new("sync", "b", io::Error::other("second")));
        life.stop();
        assert_eq!(life.phase(), Phase::Failed);
        life.reached(Phase::Stopping).await;
        let failure = life.take_failure();
        assert!(matches!(failure, Some(Failure::Disk(fatal)) if fatal.to_string().contains("first")));
    }

    #[tokio::test]
    async fn a_shutdown_wakes_the_task_that_polled_last() {
        let life = Arc::new(Lifecycle::default());
        let mut stopping = life.stopping();
        assert!(Pin::new(&mut stopping).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let moved = tokio::spawn(stopping);
        tokio::task::yield_now().await;
        life.serve();
        tokio::task::yield_now().await;
        assert!(!moved.is_finished());
        life.stop();
        tokio::time::timeout(std::time::Duration::from_secs(60), moved).await.unwrap().unwrap();
    }

    #[test]
    fn a_shutdown_waits_for_running_writes_and_rejects_new_ones() {
        let life = Lifecycle::default();
        let running = life.begin_write().unwrap();
        let mut finishing = std::pin::pin!(life.finish_writes());
        let mut is_finished = || finishing.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        assert!(!is_finished());
        assert!(life.begin_write().is_none() && !is_finished());

        drop(running);
        assert!(is_finished());
    }

    #[test]
    fn a_needed_thread_that_panics_ends_the_broker_and_one_that_ends_does_not() {
        let life = Arc::new(Lifecycle::default());
        let needed = life.needs("one");
        std::thread::spawn(move || drop(needed)).join().unwrap();
        assert_eq!(life.phase(), Phase::Starting);
        let needed = life.needs("two");
        std::thread::spawn(move || {
            let _needed = needed;
            panic!("on purpose");
        })
        .join()
        .unwrap_err();
        assert_eq!(life.phase(), Phase::Failed);
        assert!(matches!(life.take_failure(), Some(Failure::Panic { thread }) if thread == "two"));
    }
}
