//! The JSON files that describe clusters and topics. Fields may be added, and keep their meaning.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_log::Epoch;
use caudal_broker_runtime::net::peers::Directory;
use caudal_broker_runtime::views::store_check::{ForeignWrite, cluster_file};
use caudal_broker_state::{Annotations, Catalog, ConfigSource, ConfigValue, Topic, TopicValues};
use caudal_broker_tiered::{epoch_name, parse_epoch, topic_directory};
use caudal_store::Location;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::limits::{REFRESH_MS, SILENCE_PERCENT};

#[derive(Serialize, Deserialize)]
pub(crate) struct ClusterFile {
    pub(crate) cluster_id: String,
    pub(crate) refreshed_ms: i64,
    /// The boot id of the controller. Release 0.4.0 writes neither this field nor the later ones.
    pub(crate) writer: Option<String>,
    /// That of the writer, because a clone may have other settings.
    pub(crate) refresh_interval_ms: Option<u64>,
    pub(crate) schemas: Option<SchemaSummary>,
}

/// What a recovery must know of a registry even if its export is missing or old: records can be uploaded before their schema.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SchemaSummary {
    pub(crate) has_registry: bool,
    /// See [`Catalog::schema_id_floor`].
    pub(crate) id_floor: i32,
}

impl SchemaSummary {
    pub(crate) fn of(catalog: &Catalog) -> SchemaSummary {
        let has_registry = catalog.topic_by_id(TopicId::SCHEMAS).is_some();
        SchemaSummary { has_registry, id_floor: catalog.schema_id_floor() }
    }
}

impl ClusterFile {
    /// `None` if the writer is a member of this cluster, or if the file does not name one.
    pub(crate) fn foreign_write(contents: &[u8], directory: &Directory) -> Option<ForeignWrite> {
        let file: ClusterFile = serde_json::from_slice(contents).ok()?;
        let writer = file.writer?.parse().ok().filter(|writer| !directory.knows_boot(*writer))?;
        let interval_ms = refresh_interval_ms(file.refresh_interval_ms.unwrap_or(u64::MAX));
        let silence_ms = interval_ms * SILENCE_PERCENT / 100;
        Some(ForeignWrite { writer, written_ms: file.refreshed_ms, silence_ms })
    }

    pub(crate) fn write(&self, root: &Location, store_id: Uuid) -> Result<(), String> {
        write(&root.join(&cluster_file(store_id)), self)
    }
}

pub(crate) fn refresh_interval_ms(wanted_ms: u64) -> u64 {
    wanted_ms.clamp(*REFRESH_MS.start(), *REFRESH_MS.end())
}

/// What another cluster needs to create the topic.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicFile {
    pub(crate) name: String,
    pub(crate) store_id: String,
    pub(crate) updated_ms: Option<i64>,
    pub(crate) partitions: i32,
    pub(crate) replicas: i32,
    settings: BTreeMap<String, String>,
    broker_defaults: BTreeMap<String, String>,
    defaults: BTreeMap<String, String>,
    pub(crate) annotations: Annotations,
    pub(crate) was_imported: bool,
}

impl TopicFile {
    pub(crate) fn new(topic: &Topic, store_id: Uuid) -> TopicFile {
        let from = |source| {
            let values = topic.values.iter().filter(|(_, value)| value.source == source);
            values.map(|(key, value)| (key.clone(), value.value.clone())).collect()
        };
        TopicFile {
            name: topic.name.to_string(),
            store_id: store_id.to_string(),
            updated_ms: None,
            partitions: topic.partition_count(),
            replicas: topic.partitions.first().map_or(1, |first| first.wanted().len() as i32),
            settings: from(ConfigSource::Topic),
            broker_defaults: from(ConfigSource::Broker),
            defaults: from(ConfigSource::Default),
            annotations: Annotations::clone(&topic.annotations),
            was_imported: topic.was_imported,
        }
    }

    /// Stands in for a file that is lost. Its settings delete nothing.
    pub(crate) fn unknown(id: TopicId) -> TopicFile {
        let settings = [("remote.storage.enable", "true"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        TopicFile { name: format!("recovered-{id}"), settings, ..TopicFile::default() }
    }

    pub(crate) fn values(&self) -> TopicValues {
        let mut values = TopicValues::new();
        for (pairs, source) in [
            (&self.defaults, ConfigSource::Default),
            (&self.broker_defaults, ConfigSource::Broker),
            (&self.settings, ConfigSource::Topic),
        ] {
            values.extend(
                pairs.iter().map(|(key, value)| (key.clone(), ConfigValue { value: value.clone(), source })),
            );
        }
        values
    }
}

/// The directory of a topic, as listed.
pub(crate) struct TopicDirectory {
    location: Location,
    /// Its topic files in ascending order. A version is the topic's epoch with the revision of the catalog.
    pub(crate) versions: Vec<Epoch>,
    /// The partitions that have a directory, in ascending order.
    pub(crate) partitions: Vec<PartitionId>,
}

impl TopicDirectory {
    pub(crate) fn list(root: &Location, topic: TopicId) -> Result<TopicDirectory, String> {
        let location = root.join(&topic_directory(topic));
        let names = names(&location)?;
        let version = |name: &String| parse_epoch(name.strip_prefix("topic-")?.strip_suffix(".json")?);
        let mut versions: Vec<Epoch> = names.iter().filter_map(version).collect();
        let numbers = names.iter().filter_map(|name| name.parse().ok());
        let mut partitions: Vec<_> = numbers.map(|partition| PartitionId { topic, partition }).collect();
        versions.sort_unstable();
        partitions.sort_unstable();
        Ok(TopicDirectory { location, versions, partitions })
    }

    /// The newest topic file.
    pub(crate) fn read(&self) -> Result<Parsed<TopicFile>, String> {
        match self.versions.last() {
            Some(version) => read(&self.location.join(&file_name(*version))),
            None => Ok(Err(format!("{} has no topic file", self.location))),
        }
    }

    pub(crate) fn has_file_after(&self, version: Epoch) -> bool {
        self.versions.last().is_some_and(|newest| *newest > version)
    }

    /// Replaces the topic file, unless a later controller or another cluster has written one.
    pub(crate) fn replace(&self, version: Epoch, file: &TopicFile) -> Result<(), String> {
        if self.has_file_after(version) {
            return Ok(());
        }
        write(&self.location.join(&file_name(version)), file)?;
        self.delete_files(|other| other < version)
    }

    pub(crate) fn delete_files(&self, filter: impl Fn(Epoch) -> bool) -> Result<(), String> {
        let names: Vec<String> =
            self.versions.iter().copied().filter(|it| filter(*it)).map(file_name).collect();
        self.location
            .delete(&names)
            .map_err(|error| format!("cannot delete files in {}: {error}", self.location))
    }
}

fn file_name(version: Epoch) -> String {
    format!("topic-{}.json", epoch_name(version))
}

/// The topics that have a directory, including deleted ones.
pub(crate) fn topic_ids(root: &Location) -> Result<Vec<TopicId>, String> {
    Ok(names(&root.join("topics"))?.iter().filter_map(|name| name.parse().ok().map(TopicId)).collect())
}

pub(crate) fn names(directory: &Location) -> Result<Vec<String>, String> {
    match directory.names() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(|error| format!("cannot list {directory}: {error}")),
    }
}

/// A document, or why a working store does not have it.
pub(crate) type Parsed<T> = Result<T, String>;

pub(crate) fn read<T: DeserializeOwned>(file: &Location) -> Result<Parsed<T>, String> {
    match file.read() {
        Ok(bytes) => {
            Ok(serde_json::from_slice(&bytes).map_err(|error| format!("{file} is damaged: {error}")))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Err(format!("{file} does not exist"))),
        Err(error) => Err(format!("cannot read {file}: {error}")),
    }
}

fn write(file: &Location, document: &impl Serialize) -> Result<(), String> {
    let bytes = serde_json::to_vec_pretty(document).expect("invariant: the documents are JSON");
    file.write(bytes.into()).map_err(|error| format!("cannot write {file}: {error}"))
}
