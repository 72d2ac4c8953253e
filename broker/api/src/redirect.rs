//! Moves the clients of a load balancer away from an isolated or withdrawn broker.
//!
//! Clients of Pub/Sub, Kinesis, HTTP and the schema registry know one address. A load balancer that checks `/readyz` sends their
//! new connections elsewhere, but may leave the established ones alone. So the broker ends those itself, even if their requests
//! succeed: a subscriber gets no error for the partitions that this broker cannot reach.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use crate::RequestContext;
use crate::access::ClientConnection;
use crate::limits::{IDLE_CHECK_MS, RECONNECT_MS};

impl RequestContext {
    /// Whether a connection should end gracefully after the current request.
    pub fn should_reconnect(&self, client: &ClientConnection) -> bool {
        self.redirects_clients() && self.clock.now().mono_ms >= client.accepted_ms + RECONNECT_MS
    }

    /// Closes a connection as soon as it has no request, so that its client connects again. A connection that stays busy for
    /// [`RECONNECT_MS`] is left open, because closing it would make the outcome of its writes unknown.
    pub fn close_when_idle(&self, client: &Arc<ClientConnection>) {
        if client.is_closing.swap(true, Ordering::Relaxed) {
            return;
        }
        let client = Arc::downgrade(client);
        tokio::spawn(async move {
            let mut was_idle = false;
            for _ in 0..RECONNECT_MS / IDLE_CHECK_MS {
                sleep(Duration::from_millis(IDLE_CHECK_MS)).await;
                let Some(client) = client.upgrade() else { return };
                // The second check lets the last response leave.
                let is_idle = !client.origin.has_requests();
                if was_idle && is_idle {
                    return client.closer.close();
                }
                was_idle = is_idle;
            }
            if let Some(client) = client.upgrade() {
                client.is_closing.store(false, Ordering::Relaxed);
            }
        });
    }

    /// From now on, closes a connection if this broker keeps redirecting clients. That aborts its requests, so it is only for
    /// connections that cannot end gracefully. Further calls for the same connection do nothing.
    pub fn close_when_redirecting(&self, client: &Arc<ClientConnection>) {
        if client.is_watched.swap(true, Ordering::Relaxed) {
            return;
        }
        let views = Arc::clone(&self.views);
        let client = Arc::downgrade(client);
        tokio::spawn(async move {
            let mut was_redirecting = false;
            loop {
                sleep(Duration::from_millis(RECONNECT_MS)).await;
                let Some(client) = client.upgrade() else { return };
                // The second check spares clients a brief fault, and gives their load balancer time to notice a lasting one.
                let is_redirecting = views.redirects_clients();
                if was_redirecting && is_redirecting {
                    return client.closer.close();
                }
                was_redirecting = is_redirecting;
            }
        });
    }
}
