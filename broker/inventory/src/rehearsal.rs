//! Rehearses the recovery of a partition. It only reads, because a claim would stop the uploads of a cluster that is running.

use std::fmt;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::ObjectId;
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_state::{ConfigSource, ConfigValue, TopicConfig};
use caudal_broker_tiered::{Adopted, AdoptionError, Defect, Error, Name, Objects};
use caudal_proto::v1;

use crate::limits::VERIFY_MS;
use crate::listing::{find, invalid, parse_topic_id, unavailable};
use crate::verification::retained_damage;

type Response = v1::InspectRemotePartitionResponse;

/// How far a verification has come.
#[derive(Clone, Copy)]
struct Cursor {
    /// The number of the last object that was checked.
    after: u64,
    /// The newest object at the first call. Ending there keeps a verification from chasing a running cluster.
    last: ObjectId,
}

impl Cursor {
    fn parse(text: &str) -> Option<Cursor> {
        let (after, name) = text.split_once(':')?;
        let Name::Object(last) = Name::parse(name)? else { return None };
        Some(Cursor { after: after.parse().ok()?, last })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.after, Name::Object(self.last))
    }
}

/// Returns the offsets, or with a cursor checks objects for about a second.
pub fn inspect(
    store: &RemoteStore,
    request: v1::InspectRemotePartitionRequest,
    clock: Clock,
) -> Result<Response, Refusal> {
    let id = PartitionId { topic: parse_topic_id(&request.id)?, partition: request.partition };
    let (root, stored) = find(store, id.topic)?;
    if !(0..stored.file.partitions).contains(&id.partition) {
        let why = format!("topic {:?} has no partition {}", stored.file.name, id.partition);
        return Err(invalid("partition", why));
    }
    let objects = Objects::new(&root, id);
    let result = if request.cursor.is_empty() {
        let (mut values, source) = (stored.file.values(), ConfigSource::Topic);
        values.extend(request.configs.into_iter().map(|(key, value)| (key, ConfigValue { value, source })));
        offsets(objects, &TopicConfig::from_values(&values)?, clock)
    } else {
        let malformed = || invalid("cursor", "it must come from the previous response".to_owned());
        verify(objects, Cursor::parse(&request.cursor).ok_or_else(malformed)?, clock)
    };
    match result {
        Err(AdoptionError::Store(error @ Error::Store { .. })) => Err(unavailable(error.to_string())),
        Err(problem) => Ok(Response { problem: problem.to_string(), ..Response::default() }),
        Ok(response) => Ok(response),
    }
}

fn offsets(objects: Objects<'_>, config: &TopicConfig, clock: Clock) -> Result<Response, AdoptionError> {
    let Some(Adopted { head, log_start, .. }) = objects.preview_adoption(None)? else {
        return Ok(Response::default());
    };
    let expires = config.deletes && !config.importing;
    let older_than = config.retention_ms.filter(|_| expires).map(|ms| clock.now().ago(ms));
    let keep_bytes = config.retention_bytes.filter(|_| expires);
    Ok(Response {
        log_start: log_start.0,
        end_offset: head.link.end.max(log_start).0,
        retained_start: objects.retention_point(&head, log_start, older_than, keep_bytes)?.log_start.0,
        cursor: Cursor { after: 0, last: head.link.object }.to_string(),
        ..Response::default()
    })
}

fn verify(objects: Objects<'_>, mut cursor: Cursor, clock: Clock) -> Result<Response, AdoptionError> {
    let last = cursor.last;
    let url = objects.path(Name::Object(last));
    let vanished = AdoptionError::Newest(Error::Object { url, defect: Defect::Missing, offsets: None });
    let (mut history, mut response) =
        (objects.preview_adoption(Some(last))?.ok_or(vanished)?, Response::default());
    let until_ms = clock.now().mono_ms + VERIFY_MS;
    while cursor.after < last.number {
        if clock.now().mono_ms >= until_ms {
            response.cursor = cursor.to_string();
            break;
        }
        let Some(object) = objects.verify_next_foreign(&mut history, cursor.after)? else { break };
        cursor.after = object.number;
        response.objects += 1;
        response.bytes += object.bytes;
        response.damage.extend(retained_damage(object.damage, history.log_start));
    }
    Ok(response)
}
