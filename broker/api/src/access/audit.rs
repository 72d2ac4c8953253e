//! Collects the events of the audit trail. No request ever waits for it: what has no room is counted, and the count is an event.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::Right;
use caudal_broker_node::Now;
use caudal_broker_runtime::net::tls::Mode;
use parking_lot::Mutex;
use serde::Serialize;

use super::Security;
use super::caller::{Caller, Identity};
use crate::RequestContext;
use crate::limits::{AUDIT_FOLD_MS, AUDIT_FOLDED_MAX, AUDIT_TEXT_CHARS_MAX, AUDIT_WAITING_MAX};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Login,
    LoginFailed,
    Refused,
    Changed,
    Lost,
}

/// The names of the fields are those of the JSON: programs read them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Event {
    event: Kind,
    user: String,
    address: Option<IpAddr>,
    listener: &'static str,
    what: String,
}

/// An event, and how often it happened.
#[derive(Debug, Serialize)]
pub(crate) struct Counted {
    pub(super) time_ms: i64,
    #[serde(flatten)]
    event: Event,
    count: u64,
}

#[derive(Default)]
pub(crate) struct Audit(Mutex<Events>);

#[derive(Default)]
struct Events {
    waiting: VecDeque<Counted>,
    /// Since when an event is folded, and how often it came again.
    folded: BTreeMap<Event, (u64, u64)>,
    /// How many of `folded` each address has: one cannot take the room of all.
    by_address: BTreeMap<Option<IpAddr>, usize>,
    lost: u64,
}

impl Events {
    fn push(&mut self, event: Event, count: u64, now: Now) {
        let room = if event.event == Kind::Changed { AUDIT_WAITING_MAX } else { AUDIT_WAITING_MAX / 2 };
        match self.waiting.len() < room {
            true => self.waiting.push_back(Counted { time_ms: now.wall_ms, event, count }),
            false => self.lost += count,
        }
    }
}

impl Audit {
    fn add(&self, event: Event, now: Now) {
        let events = &mut *self.0.lock();
        if event.event != Kind::Changed {
            let own = events.by_address.get(&event.address).copied().unwrap_or(0);
            let has_room = events.folded.len() < AUDIT_FOLDED_MAX && own < AUDIT_FOLDED_MAX / 10;
            match events.folded.entry(event.clone()) {
                Entry::Occupied(mut known) => return known.get_mut().1 += 1,
                Entry::Vacant(_) if !has_room => return events.lost += 1,
                Entry::Vacant(new) => new.insert((now.mono_ms, 0)),
            };
            events.by_address.insert(event.address, own + 1);
        }
        events.push(event, 1, now);
    }

    /// Takes the events that wait, with the repeats of those that have been folded for long enough, or of `all`.
    pub(crate) fn take(&self, now: Now, all: bool) -> VecDeque<Counted> {
        let events = &mut *self.0.lock();
        let mut taken = std::mem::take(&mut events.waiting);
        let mut add = |event, count| {
            taken.extend((count > 0).then_some(Counted { time_ms: now.wall_ms, event, count }))
        };
        for (event, (_, repeats)) in
            events.folded.extract_if(.., |_, (since_ms, _)| all || *since_ms + AUDIT_FOLD_MS <= now.mono_ms)
        {
            events.by_address.entry(event.address).and_modify(|own| *own -= 1);
            add(event, repeats);
        }
        events.by_address.retain(|_, own| *own > 0);
        let what = "events had no room".to_owned();
        add(
            Event { event: Kind::Lost, user: String::new(), address: None, listener: "", what },
            std::mem::take(&mut events.lost),
        );
        taken
    }
}

impl RequestContext {
    /// Carries out work that says what it has changed, and records that. It runs as a task of its own: a client that
    /// disconnects must not keep its change out of the audit trail.
    ///
    /// # Errors
    /// Those of the work.
    pub(crate) async fn audited<T, C, F>(&self, work: impl FnOnce(RequestContext) -> F) -> Result<T, Refusal>
    where
        T: Send + 'static,
        C: IntoIterator<Item = String>,
        F: Future<Output = Result<(C, T), Refusal>> + Send + 'static,
    {
        let (security, caller, work) = (Arc::clone(&self.security), self.caller.clone(), work(self.clone()));
        let task = tokio::spawn(async move {
            let (changes, result) = work.await?;
            changes.into_iter().for_each(|change| security.audit_change(&caller, &change));
            Ok(result)
        });
        task.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }
}

impl Security {
    /// Records a change that was carried out. The log has it too: a crash can take the newest events before they are written.
    fn audit_change(&self, caller: &Caller, what: &str) {
        if self.mode != Mode::Open && !matches!(caller.identity, Identity::Broker) {
            let user = self.name(&caller.identity);
            tracing::info!(?user, address = %caller.host(), "{what}");
            self.record(Kind::Changed, caller, user, what);
        }
    }

    pub(crate) fn audit_join(&self, node: NodeId, peer_address: &str) {
        if self.mode != Mode::Open {
            let what = format!("broker {node} joined the cluster, with the peer address {peer_address:?}");
            let what: String = what.chars().take(AUDIT_TEXT_CHARS_MAX).collect();
            tracing::info!("{what}");
            self.audit_own_change(what);
        }
    }

    /// Records a change that the brokers have made.
    pub(crate) fn audit_own_change(&self, what: String) {
        if self.mode != Mode::Open {
            let user = self.name(&Identity::Broker);
            let event = Event { event: Kind::Changed, user, address: None, listener: "peer", what };
            self.audit.add(event, self.clock.now());
        }
    }

    pub(crate) fn audit_login(&self, caller: &Caller, identity: &Identity, by: &str) {
        self.record(Kind::Login, caller, self.name(identity), by);
    }

    pub(crate) fn audit_failure(&self, caller: &Caller, user: &str, why: &str) {
        self.record(Kind::LoginFailed, caller, user.to_owned(), why);
    }

    pub(super) fn audit_refusal(&self, caller: &Caller, refusal: &AccessRefusal) {
        let what = match refusal {
            AccessRefusal::NotAllowed { operation, resource, name, .. } => {
                Right { operation: *operation, resource: *resource, name }.to_string()
            }
            AccessRefusal::TlsRequired => "no TLS".to_owned(),
            _ if caller.is_anonymous() => "no login".to_owned(),
            other => other.to_string(),
        };
        self.record(Kind::Refused, caller, self.name(&caller.identity), &what);
    }

    fn record(&self, event: Kind, caller: &Caller, user: String, what: &str) {
        let what = what.chars().take(AUDIT_TEXT_CHARS_MAX).collect();
        let event = Event { event, user, address: Some(caller.host()), listener: caller.listener, what };
        self.audit.add(event, self.clock.now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(audit: &Audit, event: Kind, host: u8, what: usize) {
        let address = Some(IpAddr::from([127, 0, 0, host]));
        audit.add(
            Event { event, user: String::new(), address, listener: "", what: what.to_string() },
            Now::at(0, 0),
        );
    }

    fn taken(audit: &Audit, now_ms: u64) -> Vec<(Kind, u64)> {
        audit.take(Now::at(0, now_ms), false).into_iter().map(|one| (one.event.event, one.count)).collect()
    }

    #[test]
    fn equal_refusals_are_folded_and_changes_are_not() {
        let audit = Audit::default();
        [Kind::Refused; 5].into_iter().chain([Kind::Changed; 2]).for_each(|kind| add(&audit, kind, 1, 0));
        assert_eq!(taken(&audit, 1), [(Kind::Refused, 1), (Kind::Changed, 1), (Kind::Changed, 1)]);
        assert_eq!(taken(&audit, AUDIT_FOLD_MS), [(Kind::Refused, 4)]);
        assert!(audit.0.lock().by_address.is_empty());
    }

    #[test]
    fn a_flood_is_counted_and_hides_nobody_else() {
        let audit = Audit::default();
        (0..AUDIT_WAITING_MAX).for_each(|what| add(&audit, Kind::Refused, 1, what));
        add(&audit, Kind::Login, 2, 0);
        add(&audit, Kind::Changed, 1, 0);
        let kept = AUDIT_FOLDED_MAX / 10;
        let lost = (AUDIT_WAITING_MAX - kept) as u64;
        assert_eq!(taken(&audit, 1)[kept..], [(Kind::Login, 1), (Kind::Changed, 1), (Kind::Lost, lost)]);
        (0..AUDIT_WAITING_MAX + 3).for_each(|what| add(&audit, Kind::Changed, 1, what));
        assert_eq!(taken(&audit, 1)[AUDIT_WAITING_MAX..], [(Kind::Lost, 3)]);
    }
}
