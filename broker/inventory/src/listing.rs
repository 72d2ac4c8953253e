//! The topics in the store, and whether this cluster may take them over.

use std::path::Path;

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Epoch;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_runtime::views::store_check::cluster_file;
use caudal_broker_state::Catalog;
use caudal_broker_tiered::{Name, Objects};
use caudal_proto::v1;
use caudal_store::Location;

use crate::files::{self, ClusterFile, Parsed, TopicDirectory, TopicFile};
use crate::limits::ACTIVE_MS;
use crate::parallel;

/// A topic in the store.
pub(crate) struct StoredTopic {
    id: TopicId,
    pub(crate) directory: TopicDirectory,
    pub(crate) file: TopicFile,
    /// When its cluster was last active.
    pub(crate) active_ms: Parsed<i64>,
}

impl StoredTopic {
    /// `None` if it is deleted, or has never existed.
    pub(crate) fn read(root: &Location, id: TopicId) -> Result<Option<StoredTopic>, String> {
        let directory = TopicDirectory::list(root, id)?;
        let (mut file, active_ms) = match directory.read()? {
            Ok(file) => {
                let owner = root.join(&cluster_file(file.store_id.parse().unwrap_or_default()));
                (file, files::read::<ClusterFile>(&owner)?.map(|cluster| cluster.refreshed_ms))
            }
            Err(problem) => {
                let Some(first) = directory.partitions.first() else { return Ok(None) };
                let names = Objects::new(root, *first).list("").map_err(|error| error.to_string())?;
                if let Some(Name::Tombstone(_)) = names.iter().rfind(|name| !matches!(name, Name::Claim(_))) {
                    return Ok(None);
                }
                (TopicFile::unknown(id), Err(problem))
            }
        };
        // New partitions may have uploaded before the file was replaced.
        let listed = directory.partitions.last().map_or(0, |last| last.partition.saturating_add(1));
        file.partitions = file.partitions.max(listed);
        Ok(Some(StoredTopic { id, directory, file, active_ms }))
    }

    fn state(&self, catalog: &Catalog, now_ms: i64) -> &'static str {
        let local = catalog.topic_by_id(self.id).map(|topic| topic.remote.unwrap_or_default());
        let deleting = catalog.remote_deletions().get(&self.id).map(|deletion| deletion.epoch);
        let is_newest = |epoch: Epoch| !self.directory.has_file_after(Epoch { revision: u64::MAX, ..epoch });
        match self.active_ms {
            _ if local.is_some_and(is_newest) => "local",
            _ if deleting.is_some_and(is_newest) => "deleting",
            _ if catalog.knows(self.id) => "taken-over",
            Ok(active_ms) if now_ms.saturating_sub(active_ms) < ACTIVE_MS => "in-use",
            Ok(_) => "recoverable",
            Err(_) => "unknown",
        }
    }
}

/// The store; `None` if it is the default directory and does not exist yet.
pub(crate) fn open(store: &RemoteStore) -> Result<Option<Location>, Refusal> {
    if !store.is_configured() && !Path::new(&store.url()).exists() {
        return Ok(None);
    }
    store.location().map(Some).map_err(unavailable)
}

pub(crate) fn unavailable(why: String) -> Refusal {
    Refusal::RemoteUnavailable { why }
}

pub(crate) fn invalid(field: &str, why: String) -> Refusal {
    Refusal::InvalidArgument { field: field.to_owned(), why }
}

pub(crate) fn parse_topic_id(text: &str) -> Result<TopicId, Refusal> {
    let why = |_| invalid("id", "it must be a topic id from `caudal remote list`".to_owned());
    text.parse().map(TopicId).map_err(why)
}

/// The store, and a topic that a request names.
pub(crate) fn find(store: &RemoteStore, id: TopicId) -> Result<(Location, StoredTopic), Refusal> {
    let missing =
        || invalid("id", format!("{} has no topic with the id {id}: check remote.url", store.url()));
    let root = open(store)?.ok_or_else(missing)?;
    let stored = StoredTopic::read(&root, id).map_err(unavailable)?.ok_or_else(missing)?;
    Ok((root, stored))
}

/// Takes three requests for each topic.
pub fn list(store: &RemoteStore, now_ms: i64) -> Result<v1::ListRemoteTopicsResponse, Refusal> {
    let mut response = v1::ListRemoteTopicsResponse { url: store.url(), topics: Vec::new() };
    let Some(root) = open(store)? else { return Ok(response) };
    let stored =
        files::topic_ids(&root).and_then(|ids| parallel::map(&ids, |id| StoredTopic::read(&root, *id)));
    let catalog = store.catalog();
    for topic in stored.map_err(unavailable)?.into_iter().flatten() {
        response.topics.push(v1::RemoteTopic {
            state: topic.state(&catalog, now_ms).to_owned(),
            name: catalog.topic_by_id(topic.id).map_or(topic.file.name, |own| own.name.to_string()),
            id: topic.id.to_string(),
            partitions: topic.file.partitions,
            store_id: topic.file.store_id,
            last_active_ms: topic.active_ms.as_ref().ok().copied(),
            updated_ms: topic.file.updated_ms,
            problem: topic.active_ms.err().unwrap_or_default(),
        });
    }
    response.topics.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    Ok(response)
}
