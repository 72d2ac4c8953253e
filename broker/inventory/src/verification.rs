//! Checks a partition's objects against the head that its leader has applied.

use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{OffsetRange, Reader};
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_tiered::{Name, Objects};
use caudal_proto::v1;

use crate::limits::VERIFY_MS;
use crate::listing::unavailable;

/// Checks the objects after the number `cursor` for about a second.
pub fn verify(
    store: &RemoteStore,
    reader: &Reader,
    cursor: Option<u64>,
    clock: Clock,
) -> Result<v1::VerifyRemotePartitionResponse, Refusal> {
    let head = reader.head().unwrap_or_default();
    let log_start = || reader.log_start().max(reader.head().unwrap_or_default().log_start);
    let mut response = v1::VerifyRemotePartitionResponse {
        log_start: log_start().0,
        end_offset: head.link.end.max(log_start()).0,
        recovered_end: head.adopted_end.0,
        cursor,
        ..Default::default()
    };
    if cursor.is_none() {
        return Ok(response);
    }
    let root = store.probe().and_then(|()| store.location()).map_err(unavailable)?;
    let (objects, until_ms) = (Objects::new(&root, reader.partition()), clock.now().mono_ms + VERIFY_MS);
    while let Some(after) = response.cursor.filter(|_| clock.now().mono_ms < until_ms) {
        let next =
            objects.verify_next(&head, log_start(), after).map_err(|error| unavailable(error.to_string()))?;
        response.cursor = next.as_ref().map(|object| object.number);
        let Some(object) = next else { break };
        response.objects += 1;
        response.bytes += object.bytes;
        // Retention may have deleted the object meanwhile.
        let damaged = object.damage.iter().map(|(_, range)| range.last);
        damaged.for_each(|offset| reader.note_unreadable_object(offset));
        response.damage.extend(retained_damage(object.damage, log_start()));
    }
    if response.cursor.is_none() {
        reader.note_remote_verified();
        response.damage.extend(bucket_ahead(store, &objects, reader)?);
    }
    if !response.damage.is_empty() {
        store.probe().map_err(unavailable)?;
    }
    Ok(response)
}

/// Later names of other epochs belong to a takeover, which the topic's state shows.
fn bucket_ahead(
    store: &RemoteStore,
    objects: &Objects<'_>,
    reader: &Reader,
) -> Result<Option<v1::RemoteDamage>, Refusal> {
    let (catalog, id) = (store.catalog(), reader.partition());
    let Some((topic, placement)) = catalog.topic_by_id(id.topic).zip(catalog.placement_of(id)) else {
        return Ok(None);
    };
    let epoch = topic.remote_epoch(placement);
    let later = objects.find_later(reader, epoch).map_err(|error| unavailable(error.to_string()))?;
    Ok(later.filter(|name| matches!(name, Name::Object(it) if it.epoch == epoch)).map(|name| {
        let message = format!(
            "{} has records that the leader does not know, as after restoring an older data directory: keep the producers \
             stopped, wait until health reports it, and run `caudal cluster recover {}:{} --accept-loss --dry-run`",
            objects.url(name),
            topic.name,
            id.partition
        );
        v1::RemoteDamage { message, offsets: None }
    }))
}

/// The part of an object's damage that is at or above the log start.
pub(crate) fn retained_damage(
    damage: Vec<(String, OffsetRange)>,
    log_start: Offset,
) -> impl Iterator<Item = v1::RemoteDamage> {
    damage.into_iter().filter(move |(_, range)| range.last >= log_start).map(move |(message, range)| {
        let (first_offset, last_offset) = (range.first.max(log_start).0, range.last.0);
        let offsets = (first_offset <= last_offset).then_some(v1::OffsetRange { first_offset, last_offset });
        v1::RemoteDamage { message, offsets }
    })
}
