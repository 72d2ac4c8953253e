//! Clients that are served only because `security.require` is false: what an operator must move before it is true.

use std::collections::BTreeMap;
use std::net::IpAddr;

use caudal_broker_base::rights::Right;
use caudal_broker_state::Rule;
use caudal_proto::v1;
use parking_lot::Mutex;

use super::caller::Caller;
use super::{Security, rules};
use crate::errors::shown;
use crate::limits::{TOLERATED_MAX, TOLERATED_MS};

/// Each with the time of its last request.
#[derive(Default)]
pub(super) struct Tolerated(Mutex<BTreeMap<Client, u64>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Client {
    address: IpAddr,
    listener: &'static str,
    plaintext: bool,
    /// `None` if it has no user.
    missing: Option<Rule>,
}

impl Security {
    /// Notes a caller that has no user, or one without this right.
    pub(super) fn tolerate(&self, caller: &Caller, right: Right<'_>) {
        let lacked =
            |_| Rule::allowing(&self.name(&caller.identity), Right { name: &shown(right.name), ..right });
        let (address, listener, plaintext) = (caller.host(), caller.listener, !caller.can_log_in());
        let client = Client { address, listener, plaintext, missing: caller.login().map(lacked) };
        let (now_ms, mut all) = (self.clock.now().mono_ms, self.tolerated.0.lock());
        if let Some(seen_ms) = all.get_mut(&client) {
            *seen_ms = now_ms;
            return;
        }
        if all.len() >= TOLERATED_MAX {
            // A list that is cut is not empty, which is what counts.
            all.pop_last();
        } else {
            let lacks = match &client.missing {
                Some(rule) => format!("the ACL: {rule}"),
                None => (if plaintext { "TLS and a user" } else { "a user" }).to_owned(),
            };
            tracing::info!(%address, listener, "security.require=true would reject a client, which lacks {lacks}");
        }
        all.insert(client, now_ms);
    }

    /// The most recent first; without those whose user has got its right since.
    pub(crate) fn tolerated(&self) -> Vec<v1::ToleratedClient> {
        let (now_ms, catalog) = (self.clock.now().mono_ms, self.views.catalog());
        let access = catalog.access();
        let lacks = |rule: &Rule, host| {
            let right = Right { operation: rule.operation, resource: rule.resource, name: &rule.name };
            access.named(&rule.user).is_ok_and(|user| !access.decide(user, Some(host), right).allows())
        };
        let mut all = self.tolerated.0.lock();
        all.retain(|client, seen_ms| {
            now_ms < *seen_ms + TOLERATED_MS
                && client.missing.as_ref().is_none_or(|rule| lacks(rule, client.address))
        });
        let listed = all.iter().map(|(client, seen_ms)| v1::ToleratedClient {
            address: client.address.to_string(),
            listener: client.listener.to_owned(),
            plaintext: client.plaintext,
            user: client.missing.as_ref().map_or(String::new(), |rule| rule.user.to_string()),
            missing: client.missing.as_ref().map(rules::message),
            seen_ms_ago: now_ms.saturating_sub(*seen_ms),
        });
        let mut listed: Vec<_> = listed.collect();
        listed.sort_by_key(|client| client.seen_ms_ago);
        listed
    }
}
