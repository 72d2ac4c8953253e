//! Writes the records of a request. Nothing is written unless all of them are valid.

use std::fmt::Write as _;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, invalid};
use caudal_broker_api::relay::{Stored, Target};
use caudal_broker_api::schemas::TopicWriters;
use caudal_broker_api::topics::{partition_id, topic_ref};
use caudal_proto::delay::check_forwarded;
use caudal_schema::Allowance;
use tonic::Status;

use super::failed;
use super::prepared::Prepared;
use super::request::{Format, IdSource, Key, Request};
use crate::limits::{HTTP_INLINE_BYTES_MAX, HTTP_RECORD_BYTES, HTTP_STEP_BYTES};
use crate::rest::Reply;
use crate::status::for_http_write;

/// The usual size of a record's entry in the response.
const PLACE_BYTES: usize = 36;

pub(super) async fn serve(
    context: RequestContext,
    mut request: Request,
    body: Vec<u8>,
) -> Result<Reply, Status> {
    let topic = context.find_topic(topic_ref(&request.topic)).await.map_err(failed)?;
    if request.is_delayed {
        check_forwarded(&request.topic, topic.annotations.keys())
            .map_err(|error| failed(invalid("deliver_at", error.to_string())))?;
    }
    partition_id(&topic, request.partition.or(Some(0))).map_err(failed)?;

    let target = Target { topic: &topic, partition: request.partition, condition: request.condition.take() };
    let is_conditional = target.condition.is_some();
    if is_conditional {
        context.check_conditions(&topic).await.map_err(failed)?;
    }
    // Many senders always set Idempotency-Key, and they must keep working until format level 5 is active.
    request.ids.take_if(|source| matches!(source, IdSource::Request(_)) && !context.can_check_ids());

    let writers = match request.format {
        Format::Raw => TopicWriters::default(),
        Format::Documents(_) | Format::EventData => context.topic_writers(&topic).await.map_err(failed)?,
    };
    let records = prepare(&context, request, body, writers).await.map_err(failed)?;
    let stored = context.write_keyed(target, records).await.map_err(for_http_write)?;

    let version = stored.last().filter(|_| is_conditional).map(|last| last.version(topic.id));
    Ok(Reply { json: response(&context, &stored, version.as_deref()).await.into_bytes(), version })
}

/// Uses the reader pool to parse a large body, and for an encoding that turns out not to be brief.
async fn prepare(
    context: &RequestContext,
    request: Request,
    body: Vec<u8>,
    writers: TopicWriters,
) -> Result<Prepared, Refusal> {
    let is_parsed = matches!(request.format, Format::Documents(_))
        || matches!(request.key, Key::Field(_))
        || matches!(request.ids, Some(IdSource::Field(_)));
    let is_encoded = writers.key.is_some() || writers.value.is_some();
    let is_slow = is_encoded || (is_parsed && body.len() > HTTP_INLINE_BYTES_MAX);
    let slot = context.slot().cloned();
    if is_encoded && let Some(allowance) = Allowance::brief(body.len()) {
        let prepared = Prepared::new(&request, body.clone(), &writers, &allowance, slot.clone());
        if !allowance.is_exhausted() {
            return prepared;
        }
    }

    let work = move || Prepared::new(&request, body, &writers, &Allowance::unlimited(), slot);
    if is_slow { context.offload(work).await? } else { work() }
}

/// The body of the response to a write.
pub(in crate::rest) async fn response(
    context: &RequestContext,
    stored: &[Stored],
    version: Option<&str>,
) -> String {
    let mut json = String::with_capacity(PLACE_BYTES * (stored.len() + 1));
    json.push_str(r#"{"records":["#);
    for (position, Stored { partition, offset, is_duplicate }) in stored.iter().enumerate() {
        if position > 0 {
            json.push(',');
            if position.is_multiple_of(HTTP_STEP_BYTES / HTTP_RECORD_BYTES) {
                context.end_step().await;
            }
        }
        let mark = if *is_duplicate { r#","duplicate":true"# } else { "" };
        let _ = write!(json, r#"{{"partition":{partition},"offset":{offset}{mark}}}"#);
    }
    json.push(']');

    if let Some(version) = version {
        let _ = write!(json, r#","version":"{version}""#);
    }
    json.push_str("}\n");
    json
}
