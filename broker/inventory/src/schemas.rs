//! The exports of a cluster's schema registry in the store, and the ids that its records may use.
//!
//! An export is `schemas/STORE_ID/NUMBER-LOG_END`: a CRC-32C, followed by an `ImportSchemasRequest`. The number orders the files,
//! because a registry's log can start again after a rebuild. The end of the log orders those of two leaders that chose one number.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_runtime::views::store_check::cluster_file;
use caudal_broker_state::limits::SCHEMA_IDS_SKIPPED;
use caudal_proto::checksum::crc32c;
use caudal_proto::v1;
use caudal_store::Location;
use prost::Message;
use uuid::Uuid;

use crate::files::{self, ClusterFile, Parsed};
use crate::limits::SCHEMA_EXPORTS_KEPT;
use crate::listing::{invalid, open, unavailable};

/// The exports of one cluster, as listed.
pub struct Exports {
    directory: Location,
    /// The number and the end of the log, in ascending order.
    versions: Vec<(u64, u64)>,
}

impl Exports {
    /// To be called before the registry is read, so that a leader that pauses cannot give an old state a new number.
    pub fn list_own(store: &RemoteStore, store_id: Uuid) -> Result<Exports, String> {
        Exports::list(&store.location()?, store_id)
    }

    fn list(root: &Location, store_id: Uuid) -> Result<Exports, String> {
        let directory = root.join(&format!("schemas/{store_id}"));
        let version = |name: &String| {
            let (number, end) = name.split_once('-')?;
            Some((number.parse().ok()?, end.parse().ok()?)).filter(|version| file_name(*version) == *name)
        };
        let mut versions: Vec<_> = files::names(&directory)?.iter().filter_map(version).collect();
        versions.sort_unstable();
        Ok(Exports { directory, versions })
    }

    /// Writes an export unless the newest one is the same, and deletes the oldest ones. It fails if the newest one is ahead.
    pub fn add(
        self,
        store: &RemoteStore,
        registry: &v1::ImportSchemasRequest,
        log_end: u64,
    ) -> Result<(), String> {
        let (Exports { directory, versions }, newest) = (&self, self.versions.last().copied());
        store.probe()?;
        if let Some(version) = newest
            && let Ok(stored) = self.read(version)?
        {
            if stored == *registry {
                return Ok(());
            }
            if let Some(id) = forgotten_id(&stored, registry) {
                return Err(format!(
                    "{} gives schema id {id} a meaning that this cluster does not know, as after restoring older data \
                     directories: register no schema, and see \"The bucket is ahead of the brokers\" in the runbooks",
                    directory.join(&file_name(version))
                ));
            }
        }
        let body = registry.encode_to_vec();
        let number = newest.map_or(1, |(number, _)| number.saturating_add(1));
        let file = directory.join(&file_name((number, log_end)));
        let contents = [&crc32c(&body).to_le_bytes()[..], &body].concat();
        file.write(contents.into()).map_err(|error| format!("cannot write {file}: {error}"))?;
        let oldest = versions.iter().rev().skip(SCHEMA_EXPORTS_KEPT - 1).copied().map(file_name);
        directory
            .delete(&oldest.collect::<Vec<_>>())
            .map_err(|error| format!("cannot delete files in {directory}: {error}"))
    }

    fn read(&self, version: (u64, u64)) -> Result<Parsed<v1::ImportSchemasRequest>, String> {
        let file = self.directory.join(&file_name(version));
        let contents = match file.read() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok(Err(format!("{file} does not exist")));
            }
            result => result.map_err(|error| format!("cannot read {file}: {error}"))?,
        };
        let intact = contents.split_first_chunk().filter(|(crc, body)| crc32c(body).to_le_bytes() == **crc);
        // Zeros would pass as the checksum of an empty body, but every export has settings.
        let registry = intact.and_then(|(_, body)| v1::ImportSchemasRequest::decode(body).ok());
        Ok(registry.filter(|it| it.settings.is_some()).ok_or_else(|| format!("{file} is damaged")))
    }
}

/// An id of an export that the registry may assign again, or already has.
fn forgotten_id(stored: &v1::ImportSchemasRequest, registry: &v1::ImportSchemasRequest) -> Option<i32> {
    let known = BTreeMap::from_iter(registry.schemas.iter().map(|schema| (schema.id, &schema.guid)));
    let is_forgotten = |schema: &&v1::RegisteredSchema| {
        known.get(&schema.id).map_or(schema.id > registry.highest_id, |guid| **guid != schema.guid)
    };
    stored.schemas.iter().find(is_forgotten).map(|schema| schema.id)
}

fn file_name((number, log_end): (u64, u64)) -> String {
    format!("{number:010}-{log_end}")
}

/// The newest intact export of any cluster in the store.
pub fn fetch(store: &RemoteStore, store_id: &str) -> Result<v1::GetRemoteSchemasResponse, Refusal> {
    let store_id = store_id.parse().map_err(|_| {
        invalid("store_id", "it must be a store id from `caudal remote list --json`".to_owned())
    })?;
    let missing = || invalid("store_id", format!("{} does not exist: check remote.url", store.url()));
    newest(&open(store)?.ok_or_else(missing)?, store_id).map_err(unavailable)
}

fn newest(root: &Location, store_id: Uuid) -> Result<v1::GetRemoteSchemasResponse, String> {
    let (exports, mut response) = (Exports::list(root, store_id)?, v1::GetRemoteSchemasResponse::default());
    for version in exports.versions.iter().rev() {
        match exports.read(*version)? {
            Ok(registry) => {
                response.registry = Some(registry);
                break;
            }
            Err(problem) => response.warnings.push(format!("{problem}, so recent schemas may be missing")),
        }
    }
    let file = root.join(&cluster_file(store_id));
    let summary = files::read::<ClusterFile>(&file)?.ok().and_then(|cluster| cluster.schemas);
    let had_registry = !exports.versions.is_empty() || summary.is_some_and(|it| it.has_registry);
    response.lost = had_registry && response.registry.is_none();
    if summary.is_none() {
        response.warnings.push(format!(
            "{file} is unreadable or from release 0.4.0, and does not say which schema ids were assigned: ids up to \
             {SCHEMA_IDS_SKIPPED} are reserved; if the cluster had schemas, restore them from a backup before any client \
             registers one"
        ));
    }
    Ok(response)
}

/// No schema id of the cluster is above the result. If the cluster is unknown, this holds for all clusters in the store.
pub(crate) fn highest_possible_id(root: &Location, store_id: Option<Uuid>) -> Result<i32, String> {
    let candidates = match store_id {
        Some(id) => vec![id],
        None => {
            let names = files::names(&root.join("clusters"))?;
            names.iter().filter_map(|name| name.strip_suffix(".json")?.parse().ok()).collect()
        }
    };
    let mut floor = 0;
    for id in candidates {
        let summary =
            files::read::<ClusterFile>(&root.join(&cluster_file(id)))?.ok().and_then(|it| it.schemas);
        floor = floor.max(summary.map_or(0, |it| it.id_floor));
    }
    Ok(floor.saturating_add(SCHEMA_IDS_SKIPPED))
}
