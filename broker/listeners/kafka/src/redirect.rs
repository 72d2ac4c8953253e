//! Sends the clients of an isolated or withdrawn broker to other brokers.
//!
//! Kafka clients ask for metadata over a connection that is already open, and they forget brokers that a response omits. So an
//! isolated broker lists all brokers (`brokers.rs`), and closes the connection of a client that needs one of the others. A
//! client that only uses partitions which this broker still leads keeps its connection.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::Kafka;
use super::limits::REDIRECT_MS;

/// When a connection is to be closed, in monotonic milliseconds; 0 if it stays open.
#[derive(Debug, Default)]
pub(crate) struct Redirect(AtomicU64);

impl Kafka {
    /// Notes that the client needs another broker. If this one is demoted, the connection is closed after [`REDIRECT_MS`].
    pub(super) fn redirect_if_demoted(&self) {
        if self.redirect.0.load(Ordering::Relaxed) == 0 && self.context.redirects_clients() {
            self.redirect.0.store(self.context.clock().now().mono_ms + REDIRECT_MS, Ordering::Relaxed);
        }
    }

    /// The time until the connection is to be closed, if it is.
    pub(super) fn redirect_in(&self) -> Option<Duration> {
        let at_ms = Some(self.redirect.0.load(Ordering::Relaxed)).filter(|at_ms| *at_ms != 0)?;
        Some(Duration::from_millis(at_ms.saturating_sub(self.context.clock().now().mono_ms)))
    }

    /// Whether the connection is to be closed now. If the broker is no longer demoted by then, it stays open.
    pub(super) fn take_redirect(&self) -> bool {
        if self.redirect_in() != Some(Duration::ZERO) {
            return false;
        }
        self.redirect.0.store(0, Ordering::Relaxed);
        self.context.redirects_clients()
    }
}
