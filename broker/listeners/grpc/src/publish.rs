//! `StreamService.Publish`: writes plain records to the partitions of their keys, at any broker.

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, invalid, partition_error};
use caudal_broker_api::relay::{Condition, HeaderRef, NewRecord, RecordId, Records, Stored, Target};
use caudal_broker_api::topics::topic_ref;
use caudal_proto::v1::{self, PartitionError};
use prost::Message;
use tonic::{Request, Response};

use crate::call::{Reply, split};
use crate::limits::{HTTP_RECORD_BYTES, PLAIN_RECORDS_MAX, PUBLISH_THROTTLED_MS};
use crate::status::for_http_write;

pub(crate) async fn publish(request: Request<v1::PublishRequest>) -> Reply<v1::PublishResponse> {
    let (context, request) = split(request);
    let failed = |refusal| for_http_write(partition_error(&refusal));
    let bytes = expanded_bytes(&request).map_err(failed)?;
    context.slot().map_or(Ok(()), |slot| slot.expands(bytes)).map_err(failed)?;

    let write = Write::new(request).map_err(failed)?;
    write.run(&context).await.map(Response::new).map_err(for_http_write)
}

/// The memory of the batches, which are about as large as the request, and of the response.
pub(crate) fn expanded_bytes(request: &v1::PublishRequest) -> Result<usize, Refusal> {
    let count = request.records.len() + request.conditional.as_ref().map_or(0, |write| write.records.len());
    check_count("records", count, PLAIN_RECORDS_MAX)?;
    Ok(request.encoded_len() + count * HTTP_RECORD_BYTES)
}

/// What a request writes.
pub(crate) struct Write {
    topic: String,
    records: Vec<v1::Record>,
    condition: Option<Condition>,
}

impl Write {
    pub(crate) fn new(request: v1::PublishRequest) -> Result<Write, Refusal> {
        match request.conditional {
            None => Ok(Write { topic: request.topic, records: request.records, condition: None }),
            Some(_) if !request.topic.is_empty() || !request.records.is_empty() => Err(invalid(
                "conditional",
                "it has its own topic and records, so leave those of the request empty",
            )),
            Some(v1::ConditionalWrite { topic, records, version }) => {
                let condition =
                    if version.is_empty() { Condition::NoRecord } else { Condition::Version(version) };
                Ok(Write { topic, records, condition: Some(condition) })
            }
        }
    }

    pub(crate) async fn run(self, context: &RequestContext) -> Result<v1::PublishResponse, PartitionError> {
        let Write { topic, records, condition } = self;
        let rejected = |refusal| partition_error(&refusal);
        let topic = context.find_topic(topic_ref(&topic)).await.map_err(rejected)?;
        let is_conditional = condition.is_some();
        if is_conditional {
            context.check_conditions(&topic).await.map_err(rejected)?;
        }
        let target = Target { topic: &topic, partition: None, condition };
        let places = context.write_keyed(target, Published(records)).await?;

        let version =
            places.last().filter(|_| is_conditional).map(|last| last.version(topic.id)).unwrap_or_default();
        let position = |Stored { partition, offset, is_duplicate }| v1::RecordPosition {
            partition,
            offset,
            duplicate: is_duplicate,
        };
        let positions = places.into_iter().map(position).collect();
        Ok(v1::PublishResponse { positions, ids_checked: context.can_check_ids(), version })
    }

    pub(crate) fn record_count(&self) -> usize {
        self.records.len()
    }

    /// Its memory without the bytes of its message.
    pub(crate) fn overhead_bytes(&self) -> usize {
        let headers: usize = self.records.iter().map(|record| record.headers.capacity()).sum();
        size_of::<Write>()
            + self.records.capacity() * size_of::<v1::Record>()
            + headers * size_of::<v1::RecordHeader>()
    }

    /// Whether one write can serve both. A record without an id would keep the broker from repeating the others after a change
    /// of leader, and would lose headers that are named like ids.
    pub(crate) fn can_merge(&self, next: &Write) -> bool {
        self.topic == next.topic
            && self.condition.is_none()
            && next.condition.is_none()
            && self.has_ids().is_some_and(|has_ids| next.has_ids() == Some(has_ids))
    }

    /// `None` if only some records have one.
    fn has_ids(&self) -> Option<bool> {
        let has_ids = self.records.first().is_some_and(|record| record.id.is_some());
        self.records.iter().all(|record| record.id.is_some() == has_ids).then_some(has_ids)
    }

    /// Needs at least one write, and [`Write::can_merge`] for the others.
    pub(crate) fn merge(writes: &[Write]) -> Write {
        let records = writes.iter().flat_map(|write| &write.records).cloned().collect();
        Write { topic: writes[0].topic.clone(), records, condition: None }
    }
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
