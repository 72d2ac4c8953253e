//! Reads a registry through the part of Confluent's REST API that all its implementations have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use caudal_client::SchemaDefinition;
use caudal_client::administration::schemas::{
    RegisteredSchema, SchemaExport, SchemaSettings, SchemaSubject, SchemaVersion,
};
use caudal_transfer_kafka::{Registry, RegistryError, Uuid};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::migrate::Migration;
use crate::migrate::limits::{REGISTRY_BYTES_MAX, REQUESTS};
use crate::schemas::Reference;
use crate::tasks::concurrently;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    id: i32,
    guid: Option<String>,
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Value>,
    rule_set: Option<Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    compatibility_level: Option<String>,
    normalize: Option<bool>,
}

/// Reads the registry once.
struct Reader {
    registry: Registry,
    bytes: AtomicUsize,
    /// Limits the requests for all subjects and versions.
    turns: Semaphore,
}

/// Modes are left out, because operators make a registry read-only in order to migrate it.
pub(super) async fn export(
    migration: &Migration,
    registry: &Registry,
) -> Result<SchemaExport, RegistryError> {
    let reader =
        Reader { registry: registry.clone(), bytes: AtomicUsize::new(0), turns: Semaphore::new(REQUESTS) };
    let listed = reader.get("/subjects?deleted=true").await?;
    let mut names: BTreeSet<String> =
        listed.ok_or_else(|| registry.unexpected("/subjects", "404 Not Found"))?;
    for name in names.extract_if(.., |name| name.starts_with(":.")) {
        migration.warn_once(format!("subject {name:?} is not copied: contexts are not supported"));
    }
    let mut export = SchemaExport { settings: reader.settings("/config").await?, ..SchemaExport::default() };
    let mut schemas = BTreeMap::new();
    let tasks: Vec<_> = names.into_iter().map(|name| reader.subject(name)).collect();
    for (subject, versions) in concurrently(REQUESTS, tasks).await? {
        if versions.iter().any(|version| version.rule_set.is_some()) {
            migration.warn_once(format!(
                "subject {:?} is copied without its rule sets, so clients will not apply them",
                subject.name
            ));
        }
        for version in versions {
            schemas.entry(version.id).or_insert_with(|| version.into_schema());
        }
        export.subjects.push(subject);
    }
    Ok(SchemaExport { schemas: schemas.into_values().collect(), ..export })
}

impl Reader {
    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, RegistryError> {
        let _turn = self.turns.acquire().await;
        let Some(body) = self.registry.get(path).await? else { return Ok(None) };
        if self.bytes.fetch_add(body.len(), Ordering::Relaxed) > REGISTRY_BYTES_MAX {
            return Err(self
                .registry
                .unexpected("", &format!("more than {} MiB in total", REGISTRY_BYTES_MAX >> 20)));
        }
        serde_json::from_slice(&body)
            .map(Some)
            .map_err(|_| self.registry.unexpected(path, "not the expected JSON"))
    }

    async fn settings(&self, path: &str) -> Result<SchemaSettings, RegistryError> {
        let Config { compatibility_level, normalize } = self.get(path).await?.unwrap_or_default();
        Ok(SchemaSettings { compatibility: compatibility_level, normalize, mode: None })
    }

    async fn subject(&self, name: String) -> Result<(SchemaSubject, Vec<Version>), RegistryError> {
        let encoded = utf8_percent_encode(&name, ESCAPED).to_string();
        let path = format!("/subjects/{encoded}/versions");
        // In this order, a version that is registered meanwhile does not look deleted.
        let all: BTreeSet<i32> = self.listed(&format!("{path}?deleted=true")).await?;
        let live: BTreeSet<i32> = self.get(&path).await?.unwrap_or_default();

        let numbers = &all | &live;
        let path = &path;
        let requests = numbers
            .iter()
            .map(|version| async move { self.listed(&format!("{path}/{version}?deleted=true")).await });
        let schemas: Vec<Version> = concurrently(REQUESTS, requests).await?;
        let versions = numbers.iter().zip(&schemas).map(|(&version, schema)| SchemaVersion {
            version,
            id: schema.id,
            deleted: !live.contains(&version),
            format: String::new(),
        });
        let versions = versions.collect();

        let settings = self.settings(&format!("/config/{encoded}")).await?;
        Ok((SchemaSubject { name, versions, settings }, schemas))
    }

    /// Something that a list has named. It may have been deleted since, but a proxy may also have rewritten the path.
    async fn listed<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        let cause = "the source registry lists it, but responds with 404".to_owned();
        self.get(path).await?.ok_or(RegistryError::Unavailable { url: path.to_owned(), cause })
    }
}

impl Version {
    fn into_schema(self) -> RegisteredSchema {
        let definition = SchemaDefinition {
            format: self.schema_type.unwrap_or_else(|| "AVRO".to_owned()),
            text: self.schema,
            references: self.references.into_iter().flatten().map(Into::into).collect(),
            metadata: self.metadata.map(|it| it.to_string()).unwrap_or_default(),
        };
        let guid = self.guid.and_then(|it| Uuid::try_parse(&it).ok()).map(Uuid::into_bytes);
        RegisteredSchema { id: self.id, guid, definition }
    }
}
