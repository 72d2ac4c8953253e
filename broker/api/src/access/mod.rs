//! Who a caller is, and what it may do: logins, rights, quotas and the audit trail, for every listener.
//!
//! A listener proves its [`Caller`] (`login.rs`), and looks up what the request [`Needs`] (`table.rs`). Finding a topic or
//! asking a coordinator checks that right (`check.rs`). Users and rules come from this broker's own copy of the catalog.
//!
//! # Invariants
//! * Nothing is remembered of a decision: each batch and each request is checked against the newest catalog.
//! * Without a cluster key every check passes after one comparison.

mod audit;
mod audit_topic;
mod caller;
mod check;
mod guesses;
mod login;
mod oidc;
mod quotas;
pub mod table;
mod tokens;
mod tolerated;
mod unproven;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

pub use self::caller::{Caller, Identity, Listener, Login};
pub use self::check::Allowed;
pub use self::login::Scram;
pub use self::oidc::{KeySet, Provider};
pub use self::quotas::CountedConnection;
pub use self::table::Needs;
use super::RequestContext;
use super::permits::Permits;
use crate::limits::{ACCESS_TICK_MS, DERIVATIONS_AT_ONCE};
use crate::runtime::clock::Clock;
use crate::runtime::lifecycle::Phase;
use crate::runtime::tls::Mode;
use crate::runtime::views::Views;

/// One for the broker.
pub struct Security {
    pub mode: Mode,
    /// Connections that have proven no user yet.
    pub unproven: unproven::Unproven,
    views: Arc<Views>,
    clock: Clock,
    provider: Option<Arc<Provider>>,
    tokens: tokens::Tokens,
    guesses: guesses::Guesses,
    deriving: Permits,
    usages: quotas::Usages,
    tolerated: tolerated::Tolerated,
    audit: audit::Audit,
    /// Signals that users or rules have changed.
    changed: watch::Sender<()>,
}

impl Security {
    /// `connections` is how many one listener may have on all shards.
    pub fn new(
        mode: Mode,
        views: Arc<Views>,
        clock: Clock,
        provider: Option<Arc<Provider>>,
        connections: usize,
    ) -> Security {
        Security {
            mode,
            unproven: unproven::Unproven::new((mode == Mode::Required).then_some(connections.div_ceil(4))),
            views,
            clock,
            provider,
            tokens: tokens::Tokens::new(),
            guesses: guesses::Guesses::default(),
            deriving: Permits::new(DERIVATIONS_AT_ONCE / 2, DERIVATIONS_AT_ONCE),
            usages: quotas::Usages::default(),
            tolerated: tolerated::Tolerated::default(),
            audit: audit::Audit::default(),
            changed: watch::Sender::new(()),
        }
    }

    /// Ends logins and connections whose time is over.
    async fn watch(&self) {
        let mut known = Arc::clone(self.views.catalog().access());
        loop {
            sleep(Duration::from_millis(ACCESS_TICK_MS)).await;
            self.unproven.close_overdue(self.clock.now().mono_ms);
            let before = std::mem::replace(&mut known, Arc::clone(self.views.catalog().access()));
            if !Arc::ptr_eq(&before, &known) {
                self.usages.forget_deleted(&known);
                self.changed.send_replace(());
            }
        }
    }
}

/// Does what no request asks for, on one shard, until the broker stops.
pub async fn run(context: RequestContext) {
    if context.security.mode == Mode::Open {
        tokio::select! {
            () = warn_of_users(&context.views) => {}
            () = context.life.reached(Phase::Stopping) => {}
        }
    } else {
        tokio::select! {
            () = context.security.watch() => {}
            () = audit_topic::write(context.as_broker()) => {}
        }
    }
}

/// Security was turned off, or the first user was created while this broker ran without a key.
async fn warn_of_users(views: &Views) {
    let mut changes = views.changes();
    while views.catalog().access().users().next().is_none() {
        if changes.changed().await.is_err() {
            return;
        }
    }
    tracing::warn!(
        "this cluster has users, but this broker has no cluster key, so it requires no login and checks no permission: \
         to secure it, set CAUDAL_CLUSTER_KEY or pass --set security.key=FILE, without security.disabled"
    );
}

/// Bytes that nobody can guess.
pub(super) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("invariant: the system gave random bytes when the broker started");
    bytes
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
