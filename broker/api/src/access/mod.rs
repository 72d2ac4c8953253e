//! Who a caller is, and what it may do: logins, rights, quotas and the audit trail, for every listener.
//!
//! A listener binds a [`crate::RequestContext`] to a [`ClientConnection`], and says what each request [`Needs`]. Finding a topic or
//! calling a coordinator checks that permission (`check.rs`). Users and ACLs come from this broker's own copy of the catalog.
//!
//! # Invariants
//! * Nothing is remembered of a decision: each batch and each request is checked against the newest catalog.
//! * Without a cluster key every check passes after one comparison.

pub(crate) mod audit;
pub(crate) mod caller;
pub(crate) mod check;
mod connection;
mod credentials;
mod delegation;
mod guesses;
pub(crate) mod headers;
mod login;
mod needs;
pub(crate) mod oidc;
mod oidc_login;
mod quota_waits;
mod quotas;
pub(crate) mod rules;
pub(crate) mod secret_keys;
mod service_account;
mod session;
mod sigv4;
mod subject_rules;
mod subjects;
mod tokens;
mod tolerated;
mod unproven;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

pub use caudal_broker_base::rights::{Operation, ResourceType, Right};
pub use caudal_broker_config::{PushDestination, PushHost};
use caudal_broker_config::{SubjectFormat, UserRules};
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_runtime::views::Views;
pub use caudal_broker_state::{Access, EVERY, NewCredential, Quota, Rule, User};
use tokio::sync::watch;
use tokio::time::sleep;

pub use self::check::Allowed;
pub use self::connection::{ClientConnection, StreamLogin};
pub use self::credentials::Credentials;
pub use self::login::Scram;
pub use self::needs::Needs;
use self::oidc::Provider;
pub use self::rules::{host as parse_host, message as rule_message, parse as parse_rule};
pub use self::session::Authenticated;
pub use self::sigv4::{AccessKeyClaim, RequestSignature, SignatureError, UnverifiedRequest};
pub use self::subjects::Name as SubjectName;
use crate::budget::permits::Permits;
use crate::context::about::About;
use crate::limits::{ACCESS_TICK_MS, DERIVATIONS_AT_ONCE};

/// One for the broker.
pub(crate) struct Security {
    pub mode: Mode,
    /// Connections that have proven no user yet.
    pub unproven: unproven::Unproven,
    views: Arc<Views>,
    clock: Clock,
    provider: Option<Arc<Provider>>,
    subjects: subjects::Subjects,
    subject_rules: subject_rules::SubjectRules,
    /// When the next rejected certificate may be logged, by the monotonic clock.
    next_subject_log_ms: AtomicU64,
    /// The same for a certificate whose two spellings name different users.
    next_spelling_log_ms: AtomicU64,
    rejected_tokens: oidc_login::RejectedTokens,
    tokens: tokens::Tokens,
    guesses: guesses::Guesses,
    deriving: Permits,
    usages: quotas::Usages,
    tolerated: tolerated::Tolerated,
    pub(crate) audit: audit::Audit,
    /// Signals that users or rules have changed.
    changed: watch::Sender<()>,
}

impl Security {
    /// `connections` is how many all listeners together may have.
    pub(crate) fn new(
        mode: Mode,
        about: &Arc<About>,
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
            subjects: subjects::Subjects::default(),
            subject_rules: subject_rules::SubjectRules::default(),
            next_subject_log_ms: AtomicU64::new(0),
            next_spelling_log_ms: AtomicU64::new(0),
            rejected_tokens: oidc_login::RejectedTokens::default(),
            tokens: tokens::Tokens::new(about),
            guesses: guesses::Guesses::default(),
            deriving: Permits::new(DERIVATIONS_AT_ONCE / 2, DERIVATIONS_AT_ONCE),
            usages: quotas::Usages::default(),
            tolerated: tolerated::Tolerated::default(),
            audit: audit::Audit::default(),
            changed: watch::Sender::new(()),
        }
    }

    pub(crate) fn with_user_rules(self, rules: UserRules, format: SubjectFormat) -> Security {
        Security { subject_rules: subject_rules::SubjectRules { rules, format }, ..self }
    }

    /// Ends logins and connections whose time is over.
    pub(crate) async fn watch(&self) {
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

/// Bytes that nobody can guess.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("invariant: the system gave random bytes when the broker started");
    bytes
}
