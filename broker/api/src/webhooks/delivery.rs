//! The steps of one delivery: its headers are checked, the listener reads its body, its signature is verified, and it is stored.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use aws_lc_rs::digest::{SHA256, digest};
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_runtime::net::tls::Mode;
use caudal_proto::record_id;
use caudal_proto::v1::PartitionError;
use tonic::codegen::http::HeaderMap;

use super::Endpoint;
use super::schemes::{self, Claim, Event};
use crate::access::caller::{Caller, Identity};
use crate::access::{ClientConnection, Needs, Operation};
use crate::budget::Share;
use crate::errors::{invalid, partition_error};
use crate::limits::{
    ORDINARY_REQUEST_BYTES, SHORT_MESSAGE_BYTES, WEBHOOK_INLINE_BYTES_MAX, WEBHOOK_TEXT_BYTES_MAX,
    WEBHOOK_UNVERIFIED_DIVISOR,
};
use crate::relay::{HeaderRef, NewRecord, RecordId, Records, Stored, Target};
use crate::topics::topic_ref;
use crate::{Boxed, RequestContext};

/// The digest of every delivery: a sender's repetition can have another body, and must succeed.
const ANY_BODY: &str = "any";

/// A delivery whose body may be read.
pub struct UnverifiedDelivery {
    context: RequestContext,
    endpoint: Arc<Endpoint>,
    headers: HeaderMap,
    claim: Claim,
    bytes_max: usize,
    reservation: Option<Reservation>,
}

/// A delivery whose sender has one of the endpoint's secrets.
pub struct SignedDelivery {
    context: RequestContext,
    endpoint: Arc<Endpoint>,
    event: Event,
    body: Vec<u8>,
}

/// The record of a delivery.
struct EventRecord {
    /// The event's id. A queue that is ordered by key then never runs two records of one event at the same time.
    key: String,
    id: Option<String>,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Records for EventRecord {
    const KEY_ADVICE: &'static str = "the event needs an id";
    const THROTTLED_WAIT_MS: u64 = 0;
    // The leader's reason, `SCHEMA_VIOLATION`, appears in the metrics and in health.
    const IS_VALIDATED_FIRST: bool = false;

    fn count(&self) -> usize {
        1
    }

    fn record(&self, _: usize) -> NewRecord<'_, impl Iterator<Item = HeaderRef<'_>> + Clone> {
        NewRecord {
            timestamp_ms: None,
            key: Some(self.key.as_bytes()),
            value: Some(&self.body),
            headers: self.headers.iter().map(|(name, value)| (name.as_str(), Some(value.as_bytes()))),
            id: self.id.as_deref().map(|id| RecordId { id, digest: Some(ANY_BODY), route: id }),
        }
    }
}

/// Endpoints can share a topic, and the events of one must not suppress those of another. Their names contain no slash.
fn record_id_of(endpoint: &Endpoint, event_id: &str) -> String {
    let id = format!("{}/{event_id}", endpoint.name);
    if id.len() <= record_id::BYTES_MAX { id } else { hex::encode(digest(&SHA256, id.as_bytes())) }
}

/// A part of the memory for unverified bodies; dropping it frees it.
struct Reservation {
    all: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl RequestContext {
    /// Replaces [`RequestContext::begin_request`] for a delivery. `length` is that of its body, if it is known.
    ///
    /// # Errors
    /// The client has too many requests, or lacks TLS or a current signature. The body is too large, or there is no memory for it.
    pub fn begin_delivery(
        &self,
        client: &ClientConnection,
        endpoint: &Arc<Endpoint>,
        headers: &HeaderMap,
        length: Option<usize>,
    ) -> Result<UnverifiedDelivery, Refusal> {
        let slot = Some(Arc::new(self.take_slot(client)?));
        let caller = Caller { needs: Needs::Topic(Operation::Write), ..client.anonymous.clone() };
        let context = RequestContext { caller, slot, ..self.clone() };
        if self.security.mode == Mode::Required {
            context.check_can_log_in()?;
        }
        let claim = endpoint.scheme.claim(headers, self.clock.now().wall_ms);
        let claim = claim.map_err(|why| reject(&context, endpoint, why))?;

        // A missing topic is reported only to a sender who has the secret.
        let topic = self.views.topic_by_name(&endpoint.config.topic);
        let bytes_max = topic.map_or(ORDINARY_REQUEST_BYTES, |topic| topic.config.max_message_bytes);
        let bytes = length.unwrap_or(bytes_max);
        if bytes > bytes_max {
            let why = format!("its {bytes} bytes exceed the topic's max.message.bytes of {bytes_max}");
            return Err(invalid("body", why));
        }
        // Every listener reads this much before a login. Most events are that small, so large bodies cannot keep them out.
        let reservation =
            if bytes > SHORT_MESSAGE_BYTES { Some(self.reserve_unverified(bytes)?) } else { None };
        Ok(UnverifiedDelivery {
            context,
            endpoint: Arc::clone(endpoint),
            headers: headers.clone(),
            claim,
            bytes_max: bytes,
            reservation,
        })
    }

    /// A body that is larger than the whole budget may overrun it, if it is the only one.
    fn reserve_unverified(&self, bytes: usize) -> Result<Reservation, Refusal> {
        let limit = self.sizing().bytes(Share::REQUESTS) / WEBHOOK_UNVERIFIED_DIVISOR;
        let all = Arc::clone(&self.webhooks().unverified_bytes);
        let add = |used: usize| (used == 0 || used + bytes <= limit).then_some(used + bytes);
        match all.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add) {
            Ok(_) => Ok(Reservation { all, bytes }),
            Err(_) => Err(Refusal::Throttled { limit: "the memory for webhooks that are not verified yet" }),
        }
    }
}

/// Records a failed login in the audit trail.
fn reject(context: &RequestContext, endpoint: &Endpoint, why: &'static str) -> Refusal {
    if context.security.mode != Mode::Open {
        let user = endpoint.config.user.as_deref().unwrap_or_default();
        context.security.audit_failure(&context.caller, user, &format!("webhook {}: {why}", endpoint.name));
    }
    AccessRefusal::NotAuthenticated { why }.into()
}

impl UnverifiedDelivery {
    /// For reading the body. Its caller is anonymous.
    pub fn context(&self) -> &RequestContext {
        &self.context
    }

    /// How much of the body may be read.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// # Errors
    /// No signature matches.
    pub async fn verify(self, body: Vec<u8>) -> Result<SignedDelivery, Refusal> {
        let UnverifiedDelivery { context, endpoint, headers, claim, reservation, .. } = self;
        let scheme = endpoint.scheme;
        let secrets = endpoint.secrets.load_full();
        let is_quick = body.len() <= WEBHOOK_INLINE_BYTES_MAX;
        let check = move || {
            // The work keeps the reservation, because it continues if the client disconnects.
            let _reservation = reservation;
            // The body is parsed only if it is authentic.
            secrets.verify(scheme, &claim, &body).then(|| (scheme.event(&headers, &body), body))
        };
        let verified = if is_quick { check() } else { context.offload(check).await? };
        let Some((event, body)) = verified else {
            let why = "the signature does not match: check the secret, and that no proxy changes the body";
            return Err(reject(&context, &endpoint, why));
        };
        Ok(SignedDelivery { context, endpoint, event, body })
    }
}

impl SignedDelivery {
    /// Writes the body as one record, as the endpoint's user, unless the event is already stored. Returns once it is committed.
    ///
    /// # Errors
    /// The user does not exist or may not write the topic, the event has no id, or the write fails.
    pub fn store<'a>(
        mut self,
        client: &'a ClientConnection,
    ) -> Boxed<'a, Result<Vec<Stored>, PartitionError>> {
        Box::pin(async move {
            let failed = |refusal: Refusal| partition_error(&refusal);
            self.context.caller.identity = self.log_in(client).map_err(failed)?;
            self.write().await.map_err(failed)?
        })
    }

    fn log_in(&self, client: &ClientConnection) -> Result<Identity, Refusal> {
        let context = &self.context;
        let security = &*context.security;
        if security.mode == Mode::Open {
            return Ok(Identity::Anonymous);
        }
        // A login is audited once for each connection. No `authorization` header can contain a line feed, so the connection's
        // other requests cannot use it.
        let method = format!("webhook {}", self.endpoint.name);
        let credential = format!("\n{method}");
        if let Some(identity) =
            client.remembered(security, credential.as_bytes(), context.clock.now().mono_ms)
        {
            return Ok(identity);
        }
        security.check_metadata()?;
        // A broker that is starting may not have applied the user's creation yet.
        let is_current = context.views.topics_are_known();
        let name = self.endpoint.config.user.as_deref().unwrap_or_default();
        let identity = match context.views.catalog().access().named(name) {
            Ok(user) => context.delegated(user.id),
            Err(unknown) if is_current => return Err(unknown.into()),
            Err(_) => return Err(Refusal::LeaderNotReady),
        };
        security.audit_login(&context.caller, &identity, &method);
        client.remember(security, credential.as_bytes(), identity, u64::MAX)
    }

    /// The inner error is that of the partition's leader, which also validates the record.
    async fn write(self) -> Result<Result<Vec<Stored>, PartitionError>, Refusal> {
        let SignedDelivery { context, endpoint, event, body } = self;
        let slot = context.slot().expect("invariant: a delivery that has begun has a slot");
        // The body is copied into a batch.
        slot.expands(body.len())?;
        context.apply_quotas().await?;
        let topic = context.find_topic(topic_ref(&endpoint.config.topic)).await?;
        let Some(id) = event.id else {
            let source = endpoint.scheme.id;
            let why =
                format!("it has no id: {source} must be text of at most {WEBHOOK_TEXT_BYTES_MAX} bytes");
            return Err(invalid("event", why));
        };

        let mut headers =
            vec![(schemes::ENDPOINT.to_owned(), endpoint.name.clone()), (schemes::ID.to_owned(), id.clone())];
        headers.extend(event.details);
        // Until format level 5 is active, every delivery is stored.
        let record_id = context.can_check_ids().then(|| record_id_of(&endpoint, &id));
        let record = EventRecord { key: id, id: record_id, headers, body };
        Ok(context.write_keyed(Target { topic: &topic, partition: None, condition: None }, record).await)
    }
}
