//! Schema validation: on which thread a batch is checked, and against which state of the registry (ADR 48).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::violation::Violation;
use caudal_broker_registry::validation::{Findings, scan, scan_briefly};
use caudal_broker_state::{AUDIT_TOPIC, Topic};
use caudal_proto::batch::{Builder, Codec};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::budget::by_client::ByClient;
use crate::budget::permits::Permits;
use crate::errors::{invalid, shown};
use crate::limits::{
    BATCH_BYTES_PER_RECORD_ERROR, REJECTION_LOG_MS, VALIDATING_AT_ONCE, VALIDATING_PER_USER,
    VALIDATION_RETRY_MS, VALIDATION_SECONDS_MAX, VIOLATIONS_MAX,
};
use crate::schemas::Snapshot;
use crate::{Boxed, RequestContext};

/// A key, a value and headers.
type RecordParts<'a> = (Option<&'a [u8]>, Option<&'a [u8]>, Vec<(&'a str, Option<&'a [u8]>)>);

/// What the shards of a broker share.
pub(crate) struct Validating {
    threads: Permits<TopicId>,
    per_user: usize,
    /// Anonymous callers have no such limit, because they cannot be told apart.
    users: ByClient<Semaphore, String>,
    /// After a failed catch-up, batches fail at once until this time. Otherwise a request would wait once per partition.
    retry_at_ms: AtomicU64,
}

impl Validating {
    /// The memory allows this many decompressed `batches`. One topic gets at most half of the cores, and half of the threads.
    pub(crate) fn new(batches: usize) -> Validating {
        let threads = batches.min(VALIDATING_AT_ONCE);
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let per_topic = (cores.min(threads) / 2).max(1);
        Validating {
            threads: Permits::new(per_topic, threads),
            per_user: (threads * VALIDATING_PER_USER / VALIDATING_AT_ONCE).max(1),
            users: ByClient::default(),
            retry_at_ms: AtomicU64::new(0),
        }
    }
}

impl RequestContext {
    /// Finds the invalid records of a request before any of it is written. The partitions' leaders validate them again.
    ///
    /// # Errors
    /// The caller may not write the topic, the registry is unavailable, or too many records are invalid to list them all.
    pub async fn invalid_records<'a>(
        &self,
        topic: &Arc<Topic>,
        count: usize,
        record: &(dyn Fn(usize) -> RecordParts<'a> + Sync),
    ) -> Result<Vec<Violation>, Refusal> {
        if !topic.config.validation.is_enabled() || count == 0 {
            return Ok(Vec::new());
        }
        self.on_topic(&topic.name)?;
        let (mut records, mut steps) = (Builder::new(), self.steps());
        for index in 0..count {
            steps.item().await;
            let (key, value, headers) = record(index);
            records.push(0, key, value, headers.iter().copied())?;
        }
        let violations = self.violations(topic, &records.finish(Codec::None, None)?, VIOLATIONS_MAX).await?;
        if violations.len() == VIOLATIONS_MAX { Err(rejection(topic, violations)) } else { Ok(violations) }
    }

    /// Errors: [`Refusal::SchemaViolation`], or why the batch could not be validated.
    pub(super) async fn validate_batch(&self, topic: TopicId, batch: &Bytes) -> Result<(), Refusal> {
        let topic = self.views.topic_by_id(topic).ok_or(Refusal::LeaderNotReady)?;
        let limit = (batch.len() / BATCH_BYTES_PER_RECORD_ERROR).min(VIOLATIONS_MAX);
        let violations = self.violations(&topic, batch, limit).await?;
        if violations.is_empty() { Ok(()) } else { Err(rejection(&topic, violations)) }
    }

    /// The local copy of the registry can accept a record, but only a current copy can say that its schema is missing.
    fn violations<'a>(
        &'a self,
        topic: &'a Arc<Topic>,
        batch: &'a Bytes,
        limit: usize,
    ) -> Boxed<'a, Result<Vec<Violation>, Refusal>> {
        Box::pin(async move {
            // A setting must not be able to stop the audit log.
            if *topic.name == *AUDIT_TOPIC {
                return Ok(Vec::new());
            }
            let unavailable = || Refusal::ValidationUnavailable { topic: topic.name.to_string() };
            let local = match self.schema_snapshot() {
                Some(schemas) => Some(self.scan_batch(topic, schemas, batch, limit).await?),
                None => None,
            };
            let findings = match local.filter(|findings| !findings.lacks_schema) {
                Some(findings) => findings,
                None => {
                    self.scan_batch(
                        topic,
                        self.caught_up_schemas().await.ok_or_else(unavailable)?,
                        batch,
                        limit,
                    )
                    .await?
                }
            };
            if findings.awaits_import {
                return Err(unavailable());
            }
            if let Some(first) = findings.violations.first() {
                self.report_rejection(topic, first);
            }
            let violations = findings.violations.into_iter().zip(findings.subjects);
            Ok(violations.map(|(violation, subject)| self.visible(violation, &subject)).collect())
        })
    }

    /// librdkafka does not pass the reason on to its application, so the log must have it.
    fn report_rejection(&self, topic: &Topic, violation: &Violation) {
        let (traffic, now_ms) = (self.views.traffic(topic.id), self.clock.now().mono_ms);
        traffic.validation_failures.fetch_add(1, Ordering::Relaxed);
        let next = |due_ms| (due_ms <= now_ms).then_some(now_ms + REJECTION_LOG_MS);
        if traffic.next_rejection_log_ms.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok() {
            tracing::warn!(
                topic = &*topic.name,
                user = ?self.caller_name().unwrap_or_default(),
                address = %self.caller.host(),
                part = violation.part,
                field = ?shown(&violation.field),
                problem = ?shown(&violation.problem),
                "schema validation rejected a record"
            );
        }
    }

    /// A topic may name a subject that its producer may not read, and the details would reveal that subject's fields and rules.
    fn visible(&self, violation: Violation, subject: &str) -> Violation {
        if self.may_read_subject(subject) {
            return violation;
        }
        let problem = "it does not match the topic's schema; the details are in the broker's log, because this user may not read the schema's subject";
        Violation { field: String::new(), problem: problem.to_owned(), ..violation }
    }

    async fn caught_up_schemas(&self) -> Option<Snapshot> {
        let retry_at_ms = &self.areas.records.validating.retry_at_ms;
        if self.clock.now().mono_ms < retry_at_ms.load(Ordering::Relaxed) {
            return None;
        }
        let schemas = self.current_schemas().await.ok();
        if schemas.is_none() {
            retry_at_ms.store(self.clock.now().mono_ms + VALIDATION_RETRY_MS, Ordering::Relaxed);
        }
        schemas
    }

    /// Avoids the reader pool, where an expensive schema would delay the reads and the decompression of other topics.
    async fn scan_batch(
        &self,
        topic: &Arc<Topic>,
        schemas: Snapshot,
        batch: &Bytes,
        limit: usize,
    ) -> Result<Findings, Refusal> {
        if let Some(findings) = scan_briefly(topic, &schemas, batch, limit) {
            return findings;
        }
        let validating = &self.areas.records.validating;
        let user =
            self.caller_name().map(|name| validating.users.of(name, || Semaphore::new(validating.per_user)));
        let permit = validating.threads.take_within(topic.id, user).await;
        let (topic, batch, (sender, receiver)) = (Arc::clone(topic), batch.clone(), oneshot::channel());
        tokio::task::spawn_blocking(move || {
            let findings = scan(&topic, &schemas, &batch, limit, &|| sender.is_closed());
            drop(permit);
            drop(sender.send(findings));
        });
        let Ok(findings) = timeout(Duration::from_secs(VALIDATION_SECONDS_MAX), receiver).await else {
            let why = format!(
                "schema validation took more than {VALIDATION_SECONDS_MAX} s; send smaller batches, or simplify the schema"
            );
            return Err(invalid("records", why));
        };
        findings.map_err(|_| Refusal::Internal { why: "schema validation did not finish".to_owned() })?
    }
}

fn rejection(topic: &Topic, mut violations: Vec<Violation>) -> Refusal {
    let first = Box::new(violations.remove(0));
    Refusal::SchemaViolation { topic: topic.name.to_string(), first, further: violations }
}
