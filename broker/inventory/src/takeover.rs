//! Turns a topic in the store into a request that creates it in this cluster. Nothing is written to the store before that.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_state::{FoundTopic, NewTopic, RemoteChange, RemoteRequest, Takeover};
use caudal_broker_tiered::{parse_epoch, partition_directory};
use caudal_proto::v1;
use caudal_store::Location;
use uuid::Uuid;

use crate::limits::ACTIVE_MS;
use crate::listing::{StoredTopic, find, invalid, parse_topic_id, unavailable};
use crate::{files, parallel, schemas};

/// The changes that a takeover makes to the catalog, in their order.
pub struct PlannedTakeover {
    /// The topic's records may use any schema id up to this one. It is absolute, so raising it may be repeated.
    pub schema_id_floor: i32,
    pub request: RemoteRequest,
}

/// The response, and the changes that must succeed first, unless the cluster already has the topic.
pub fn plan_takeover(
    store: &RemoteStore,
    request: v1::RecoverRemoteTopicRequest,
    now_ms: i64,
) -> Result<(v1::RecoverRemoteTopicResponse, Option<PlannedTakeover>), Refusal> {
    let id = parse_topic_id(&request.id)?;
    let catalog = store.catalog();
    if let Some(topic) = catalog.topic_by_id(id).filter(|topic| topic.was_tiered()) {
        let (name, partitions) = (topic.name.to_string(), topic.partition_count());
        let replicas = topic.partitions.first().map_or(1, |first| first.wanted().len() as i32);
        return Ok((v1::RecoverRemoteTopicResponse { name, partitions, replicas, existed: true }, None));
    }
    if catalog.knows(id) {
        return Err(invalid(
            "id",
            format!("this cluster has already used the topic id {id}: recover it in another cluster"),
        ));
    }
    let (root, stored) = find(store, id)?;
    if !request.force {
        check_abandoned(&stored, now_ms)?;
    }
    let count = takeovers(&root, &stored).map_err(unavailable)?.saturating_add(1);
    let (values, file) = (stored.file.values(), stored.file);
    let schema_id_floor =
        schemas::highest_possible_id(&root, file.store_id.parse().ok()).map_err(unavailable)?;
    let brokers = catalog.members().filter(|member| member.takes_replicas()).count() as i32;
    let fitting = [file.replicas, 3].into_iter().find(|count| (1..=brokers).contains(count));
    let replicas = request.replicas.or(fitting).unwrap_or(1);
    let (name, partitions) = (request.name.unwrap_or(file.name), file.partitions);
    let topic = NewTopic {
        id,
        name: name.clone(),
        partitions: Some(partitions),
        replicas: Some(replicas),
        chosen: Vec::new(),
        configs: request.configs.into_iter().collect(),
    };
    let takeover = Takeover {
        count,
        suffix: Uuid::new_v4().as_fields().0,
        time_ms: now_ms,
        annotations: file.annotations,
        was_imported: file.was_imported,
        term_floor: 0,
    };
    let found = Box::new(FoundTopic { topic, values, validate_only: request.validate_only });
    Ok((
        v1::RecoverRemoteTopicResponse { name, partitions, replicas, existed: false },
        Some(PlannedTakeover { schema_id_floor, request: RemoteChange::TakeOver(found, takeover) }),
    ))
}

/// Guards against a mistake. The safety of uploaded records does not depend on it.
fn check_abandoned(topic: &StoredTopic, now_ms: i64) -> Result<(), Refusal> {
    let why = match topic.active_ms.as_ref().map(|active_ms| now_ms.saturating_sub(*active_ms)) {
        Ok(ACTIVE_MS..) => return Ok(()),
        Ok(age_ms) => format!(
            "its cluster was active {} s ago, and may still be running; stop it and wait {} s, or pass --force if it is gone",
            age_ms.max(0) / 1000,
            ACTIVE_MS.saturating_sub(age_ms) / 1000 + 1
        ),
        Err(problem) => {
            format!("its cluster is unknown, because {problem}; pass --force if no cluster uses the topic")
        }
    };
    Err(invalid("topic", format!("{:?} is not recovered: {why}", topic.file.name)))
}

/// The highest takeover count in the store. A cluster may have claimed partitions without writing a topic file.
fn takeovers(root: &Location, topic: &StoredTopic) -> Result<u32, String> {
    let names =
        parallel::map(&topic.directory.partitions, |id| files::names(&root.join(&partition_directory(*id))))?;
    let epochs = names.iter().flatten().filter_map(|name| parse_epoch(name));
    Ok(epochs.chain(topic.directory.versions.last().copied()).map(|epoch| epoch.takeovers).max().unwrap_or(0))
}
