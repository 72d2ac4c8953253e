//! `StreamService.Publish`: writes plain records to the partitions of their keys, at any broker.

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, invalid, partition_error};
use caudal_broker_api::relay::{Condition, HeaderRef, NewRecord, RecordId, Records, Stored, Target};
use caudal_broker_api::topics::topic_ref;
use caudal_proto::v1;
use prost::Message;
use tonic::{Request, Response};

use crate::call::{Reply, split};
use crate::limits::{HTTP_RECORD_BYTES, PLAIN_RECORDS_MAX, PUBLISH_THROTTLED_MS};
use crate::status::for_http_write;

pub(crate) async fn publish(request: Request<v1::PublishRequest>) -> Reply<v1::PublishResponse> {
    let (context, request) = split(request);
    let failed = |refusal| for_http_write(partition_error(&refusal));
    admit(&context, &request).map_err(failed)?;
    let (name, records, condition) = match request.conditional {
        None => (request.topic, request.records, None),
        Some(_) if !request.topic.is_empty() || !request.records.is_empty() => {
            return Err(failed(invalid(
                "conditional",
                "it has its own topic and records, so leave those of the request empty",
            )));
        }
        Some(v1::ConditionalWrite { topic, records, version }) if version.is_empty() => {
            (topic, records, Some(Condition::NoRecord))
        }
        Some(v1::ConditionalWrite { topic, records, version }) => {
            (topic, records, Some(Condition::Version(version)))
        }
    };

    let topic = context.find_topic(topic_ref(&name)).await.map_err(failed)?;
    let is_conditional = condition.is_some();
    if is_conditional {
        context.check_conditions(&topic).await.map_err(failed)?;
    }
    let target = Target { topic: &topic, partition: None, condition };
    let places = context.write_keyed(target, Published(records)).await.map_err(for_http_write)?;

    let version =
        places.last().filter(|_| is_conditional).map(|last| last.version(topic.id)).unwrap_or_default();
    let position = |Stored { partition, offset, is_duplicate }| v1::RecordPosition {
        partition,
        offset,
        duplicate: is_duplicate,
    };
    let positions = places.into_iter().map(position).collect();
    Ok(Response::new(v1::PublishResponse { positions, ids_checked: context.can_check_ids(), version }))
}

/// Charges the memory of the batches, which are about as large as the request, and of the response.
fn admit(context: &RequestContext, request: &v1::PublishRequest) -> Result<(), Refusal> {
    let count = request.records.len() + request.conditional.as_ref().map_or(0, |write| write.records.len());
    check_count("records", count, PLAIN_RECORDS_MAX)?;
    let bytes = request.encoded_len() + count * HTTP_RECORD_BYTES;
    context.slot().map_or(Ok(()), |slot| slot.expands(bytes))
}

struct Published(Vec<v1::Record>);

impl Records for Published {
    const KEY_ADVICE: &'static str = "every record needs a key";
    const THROTTLED_WAIT_MS: u64 = PUBLISH_THROTTLED_MS;

    fn count(&self) -> usize {
        self.0.len()
    }

    fn record(&self, position: usize) -> NewRecord<'_, impl Iterator<Item = HeaderRef<'_>> + Clone> {
        let v1::Record { key, value, headers, timestamp_ms, id } = &self.0[position];
        let id = id.as_deref().map(|id| RecordId { id, digest: None, route: id });
        let headers = headers.iter().map(|header| (header.key.as_str(), header.value.as_deref()));
        NewRecord { timestamp_ms: *timestamp_ms, key: key.as_deref(), value: value.as_deref(), headers, id }
    }
}
