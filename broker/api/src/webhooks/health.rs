//! Keeps the endpoints' secrets current, and tells the operator what fails: in the metrics, the log and the health warnings.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_broker_runtime::meters::requests::{OK, OUTCOMES, Outcomes};
use caudal_broker_runtime::net::tls::Mode;
use caudal_proto::v1::{PartitionError, Reason};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use super::Endpoint;
use super::secrets::Secrets;
use crate::RequestContext;
use crate::access::ClientConnection;
use crate::limits::REJECTION_LOG_MS;
use crate::records::counted::number as outcome_number;

/// Whether a delivery got as far as a matching signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sender {
    Unverified,
    Verified,
}

/// What has happened at an endpoint.
#[derive(Default)]
pub(super) struct Activity {
    outcomes: Outcomes,
    /// When the next failure may be logged, for each kind of [`Sender`]: strangers must not hide the failures of the real one.
    next_log_ms: [AtomicU64; 2],
    /// Why the last verified delivery failed, if it did.
    last_failure: Mutex<Option<Reason>>,
}

impl Endpoint {
    /// How often each outcome has occurred.
    pub fn outcomes(&self) -> [u64; OUTCOMES] {
        let mut counts = [0; OUTCOMES];
        self.activity.outcomes.add_to(&mut counts);
        counts
    }
}

impl RequestContext {
    /// Counts a delivery that has ended, and logs its error.
    pub fn report_delivery(
        &self,
        client: &ClientConnection,
        endpoint: &Endpoint,
        sender: Sender,
        error: Option<&PartitionError>,
    ) {
        let activity = &endpoint.activity;
        let reason = error.map(PartitionError::reason);
        activity.outcomes.count(reason.map_or(OK, outcome_number));
        endpoint.deliveries.add(sender, error, self.clock.now().wall_ms);
        if sender == Sender::Verified {
            *activity.last_failure.lock() = reason;
        }
        let Some(error) = error else { return };
        let now_ms = self.clock.now().mono_ms;
        let postpone = |due_ms| (due_ms <= now_ms).then_some(now_ms + REJECTION_LOG_MS);
        let next_log_ms = &activity.next_log_ms[sender as usize];
        if next_log_ms.fetch_update(Ordering::Relaxed, Ordering::Relaxed, postpone).is_ok() {
            tracing::warn!(
                endpoint = endpoint.name,
                topic = endpoint.config.topic,
                address = %client.anonymous.host(),
                verified = sender == Sender::Verified,
                error = ?error.message,
                "a webhook delivery failed"
            );
        }
    }
}

/// Returns what is wrong with the file.
pub(crate) async fn reload(endpoint: &Endpoint) -> Option<String> {
    let path = endpoint.config.secrets_file.clone();
    let scheme = endpoint.scheme;
    let read = spawn_blocking(move || Secrets::read(&path, scheme)).await;
    let file = endpoint.config.secrets_file.display();
    match read.unwrap_or_else(|error| Err(error.to_string())) {
        Ok(secrets) => {
            let is_empty = secrets.is_empty();
            endpoint.secrets.store(Arc::new(secrets));
            is_empty.then(|| {
                format!("{file} has no secret, so all deliveries are rejected: add the sender's secret")
            })
        }
        Err(why) => Some(format!(
            "{file}: {why}; the previous secrets stay in use, but the broker cannot restart until this is fixed"
        )),
    }
}

pub(crate) fn why_failing(context: &RequestContext, endpoint: &Endpoint) -> Option<String> {
    if context.views.topics_are_known() {
        let catalog = context.views.catalog();
        let topic = &endpoint.config.topic;
        if catalog.topic(topic).is_none() {
            return Some(format!("deliveries fail, because topic {topic:?} does not exist: create it"));
        }
        let user = endpoint.config.user.as_deref().unwrap_or_default();
        if context.security.mode != Mode::Open && catalog.access().named(user).is_err() {
            return Some(format!("deliveries fail, because user {user:?} does not exist: create it"));
        }
    }
    // The error's message can quote the event or a schema, which a user who checks health may not be allowed to read.
    let reason = (*endpoint.activity.last_failure.lock())?.as_str_name();
    Some(format!(
        "the last correctly signed delivery failed with {reason}; the broker's log has the error: fix the cause, and \
         have the sender deliver the event again"
    ))
}
