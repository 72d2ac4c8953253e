//! Lets the detection of stalls, or the withdrawal of a key, close a connection that another task owns.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};

use parking_lot::Mutex;

/// Closes one connection from another task.
#[derive(Debug, Default)]
pub struct Closer {
    closed: AtomicBool,
    reading: Mutex<Option<Waker>>,
}

impl Closer {
    /// Closes the connection: its next read and write fail.
    pub fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        if let Some(waker) = self.reading.lock().take() {
            waker.wake();
        }
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Fails if the connection is closed. Otherwise the task is woken when it is.
    pub(crate) fn check(&self, cx: &Context<'_>) -> io::Result<()> {
        let mut reading = self.reading.lock();
        match reading.as_ref() {
            Some(known) if known.will_wake(cx.waker()) => {}
            _ => *reading = Some(cx.waker().clone()),
        }
        if self.is_closed() { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }
}
