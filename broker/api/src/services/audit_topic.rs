//! Writes the audit trail into its topic, as a producer would. After a lost answer an event may be there twice.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::lifecycle::Phase;
use caudal_broker_state::AUDIT_TOPIC;
use caudal_proto::batch::{Builder, Codec};
use caudal_proto::v1;
use serde::Serialize;
use tokio::time::{sleep, timeout};

use crate::RequestContext;
use crate::access::audit::Counted;
use crate::errors::Failed;
use crate::limits::{ACCESS_TICK_MS, AUDIT_BATCH_BYTES, AUDIT_FOLD_MS, FORWARD_MS};
use crate::topics::locate;

/// 90 days and 1 GiB, synced, whatever the broker's defaults are.
const CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "7776000000"),
    ("retention.bytes", "1073741824"),
    ("max.message.bytes", "1048588"),
    ("durability", "synced"),
];

#[derive(Serialize)]
struct Record<'a> {
    #[serde(flatten)]
    counted: &'a Counted,
    node: i32,
}

/// Writes events as they come, and the last ones when the broker stops.
pub(super) async fn write(context: RequestContext) {
    let (tick, mut events) = (Duration::from_millis(ACCESS_TICK_MS), VecDeque::new());
    let running = async {
        let mut warn_at_ms = context.clock.now().mono_ms + AUDIT_FOLD_MS;
        loop {
            sleep(tick).await;
            if events.is_empty() {
                events = context.security.audit.take(context.clock.now(), false);
            }
            let Err(why) = write_all(&context, &mut events).await else {
                warn_at_ms = context.clock.now().mono_ms + AUDIT_FOLD_MS;
                continue;
            };
            if context.clock.now().mono_ms >= warn_at_ms {
                warn_at_ms = u64::MAX;
                tracing::warn!(
                    "audit events are buffered in memory because {AUDIT_TOPIC} cannot be written: {why}"
                );
            }
        }
    };
    tokio::select! {
        () = running => {}
        () = context.life.reached(Phase::Stopping) => {}
    }
    events.extend(context.security.audit.take(context.clock.now(), true));
    if timeout(2 * tick, write_all(&context, &mut events)).await != Ok(Ok(())) {
        tracing::warn!("{} audit events could not be written before shutdown", events.len());
    }
}

async fn write_all(context: &RequestContext, events: &mut VecDeque<Counted>) -> Result<(), String> {
    while !events.is_empty() {
        let (batch, count) = batch(context, events).map_err(|error| error.to_string())?;
        if let Some(error) = produce(context, batch).await.unwrap_or_else(|failed| Some(failed.error())) {
            return Err(error.message);
        }
        events.drain(..count);
    }
    Ok(())
}

/// A batch of the first events, and how many they are.
fn batch(context: &RequestContext, events: &VecDeque<Counted>) -> Result<(Bytes, usize), Refusal> {
    let (mut builder, mut bytes, mut count) = (Builder::new(), 0, 0);
    // The time of the event is in its JSON: as a timestamp, one of a wrong clock would be refused for ever.
    let now_ms = context.clock.now().wall_ms;
    while let Some(counted) = events.get(count).filter(|_| bytes < AUDIT_BATCH_BYTES) {
        let json = serde_json::to_vec(&Record { counted, node: context.node() });
        let json = json.expect("invariant: texts and numbers can be written as JSON");
        builder.push(now_ms, None, Some(&json), std::iter::empty::<(&str, Option<&[u8]>)>())?;
        (bytes, count) = (bytes + json.len(), count + 1);
    }
    Ok((builder.finish(Codec::None, None)?, count))
}

/// Returns what the topic's leader, or that of the control partition, has refused.
async fn produce(context: &RequestContext, batch: Bytes) -> Result<Option<v1::PartitionError>, Failed> {
    if context.views.topic_by_name(AUDIT_TOPIC).is_none() {
        let created = timeout(Duration::from_millis(FORWARD_MS), create(context)).await;
        if let Some(error) = created.map_err(|_| Refusal::TimedOut)?? {
            return Ok(Some(error));
        }
    }
    let data = Some(v1::produce_item::Data::Batch(batch));
    let items = vec![v1::ProduceItem { topic: Some(locate::named(AUDIT_TOPIC)), partition: Some(0), data }];
    let request = v1::ProduceRequest { items, ..Default::default() };
    let mut response = context.relay_produce(request, Duration::from_millis(FORWARD_MS)).await?;
    match response.results.pop().and_then(|one| one.result) {
        Some(v1::produce_result::Result::Receipt(_)) => Ok(None),
        Some(v1::produce_result::Result::Error(error)) => Ok(Some(error)),
        None => Err(Refusal::UnknownOutcome.into()),
    }
}

async fn create(context: &RequestContext) -> Result<Option<v1::PartitionError>, Failed> {
    let configs = CONFIGS.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let topics = vec![v1::NewTopic { name: AUDIT_TOPIC.to_owned(), configs, ..Default::default() }];
    let request = v1::CreateTopicsRequest { topics, if_not_exists: true, validate_only: false };
    Ok(context.create_topics(request).await?.results.pop().and_then(|result| result.error))
}
