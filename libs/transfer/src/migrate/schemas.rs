//! Copies a schema registry with its ids.
//!
//! While any topic is being migrated, the target's registry *follows* the source: it assigns no ids, so the two cannot conflict.

mod rest;

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Client;
use caudal_client::administration::schemas::{SchemaExport, SchemaSubject, SchemaVersion, SubjectList};
use caudal_display::counted::counted;

use super::limits::REGISTRY_PAUSE_FACTOR;
use super::plan::{migration_source, target_topics};
use super::{Error, Event, Migration, Selection};

#[derive(Default)]
pub(super) struct SchemaCopy {
    /// The source as it was last imported.
    copied: Option<SchemaExport>,
    due_ms: i64,
    /// Why the last update failed.
    pub(super) error: Option<Error>,
}

impl SchemaCopy {
    /// Copies what has changed, if that is requested and due. `importing` are the topics that are being copied.
    pub(super) async fn update(&mut self, migration: &Migration, importing: &BTreeSet<String>) {
        let started_ms = migration.now_ms();
        if migration.copies_schemas() && !importing.is_empty() && started_ms >= self.due_ms {
            self.error = self.copy(migration).await.err();
            let now_ms = migration.now_ms();
            self.due_ms = now_ms + (now_ms - started_ms) * REGISTRY_PAUSE_FACTOR;
        }
    }

    pub(super) async fn copy(&mut self, migration: &Migration) -> Result<(), Error> {
        let Some(source) = migration.source_schemas().await? else { return Ok(()) };
        let registry = migration.target.schemas();
        let target = registry.including_deleted().subjects().await.map_err(Error::Schemas)?;
        if target.following && self.copied.as_ref() == Some(&source) {
            return Ok(());
        }
        if !target.following {
            // Another process may have finished the migration while the source was read.
            if unfinished_topic(&migration.target).await?.is_none() {
                return Ok(());
            }
            // This fails instead of replacing a version that was registered in the target.
            let imported = registry.import(&source).following(true).run().await.map_err(Error::Schemas)?;
            migration.report(Event::Note(format!("copied {}", counted(imported.schemas.into(), "schema"))));
        }
        let merged = self.merge(migration, &source, registry.export().await.map_err(Error::Schemas)?);
        registry.import(&merged).overwrite(true).run().await.map_err(Error::Schemas)?;
        if !target.following {
            release(&migration.target).await?;
        }
        self.copied = Some(source);
        Ok(())
    }

    /// The source, plus the versions that only the target has. Copied records may need those, so they are at most soft-deleted.
    fn merge(&self, migration: &Migration, source: &SchemaExport, target: SchemaExport) -> SchemaExport {
        let copied = self.copied.iter().flat_map(|it| &it.subjects);
        let copied: BTreeSet<_> = copied
            .flat_map(|it| it.versions.iter().map(move |one| (it.name.as_str(), one.version)))
            .collect();
        let mut merged = source.clone();
        let mut subjects: BTreeMap<_, _> =
            merged.subjects.drain(..).map(|it| (it.name.clone(), it)).collect();
        for SchemaSubject { name, versions, settings } in target.subjects {
            let own = SchemaSubject { name: name.clone(), versions: Vec::new(), settings };
            let subject = subjects.entry(name.clone()).or_insert(own);
            for old in versions {
                let SchemaVersion { version, id, .. } = old;
                match subject.versions.binary_search_by_key(&version, |it| it.version) {
                    Ok(at) if subject.versions[at].id == id => {}
                    Ok(_) => migration.warn_once(format!(
                        "the source has replaced version {version} of subject {name:?}, so schema {id} may no longer resolve"
                    )),
                    Err(at) => {
                        let deleted = old.deleted || copied.contains(&(name.as_str(), version));
                        subject.versions.insert(at, SchemaVersion { deleted, ..old });
                    }
                }
            }
        }
        let ids: BTreeSet<i32> = source.schemas.iter().map(|it| it.id).collect();
        merged.schemas.extend(target.schemas.into_iter().filter(|it| !ids.contains(&it.id)));
        SchemaExport { subjects: subjects.into_values().collect(), ..merged }
    }
}

impl Migration {
    pub(super) fn copies_schemas(&self) -> bool {
        self.registry.is_some() || self.options.caudal.as_ref().is_some_and(|source| source.schemas)
    }

    /// `None` unless schemas are copied.
    async fn source_schemas(&self) -> Result<Option<SchemaExport>, Error> {
        if let Some(registry) = &self.registry {
            return Ok(Some(rest::export(self, registry).await?));
        }
        let Some(source) =
            self.source_admin(|source| source.schemas).await?.and(self.options.caudal.as_ref())
        else {
            return Ok(None);
        };
        let export = source.client.schemas().export().await.map_err(Error::CaudalSource)?;
        if export.hidden > 0 {
            let subjects = counted(export.hidden.into(), "schema subject");
            self.warn_once(format!("the copy omits {subjects} that the source's user may not read"));
        }
        Ok(Some(export))
    }

    /// Whether the source is known to have subjects. Only its gRPC API shows them.
    pub(super) async fn source_has_schemas(&self) -> bool {
        let Some(source) = &self.options.caudal else { return false };
        source.client.schemas().subjects().await.is_ok_and(|it| !it.subjects.is_empty())
    }

    /// Checks that the target accepts the source's schemas, and returns their number.
    pub(super) async fn check_schemas(&self) -> Result<usize, Error> {
        let Some(source) = self.source_schemas().await? else {
            if self.source_has_schemas().await {
                self.warn_once("the source's schemas are not copied: pass --schemas".to_owned());
            }
            return Ok(0);
        };
        let (registry, is_copy) = (self.target.schemas(), state(&self.target).await?.following);
        registry
            .import(&source)
            .overwrite(is_copy)
            .following(true)
            .dry_run(true)
            .run()
            .await
            .map_err(Error::Schemas)?;
        Ok(source.schemas.len())
    }
}

pub(super) async fn state(target: &Client) -> Result<SubjectList, Error> {
    target.schemas().subjects().await.map_err(Error::Schemas)
}

async fn unfinished_topic(target: &Client) -> Result<Option<String>, Error> {
    let topics = target_topics(target, &(Box::new(|_: &str| true) as Selection)).await?;
    Ok(topics.into_values().find(|topic| migration_source(topic).is_some()).map(|topic| topic.name))
}

/// Lets the target assign ids again, or returns a topic that must be finished first. It skips ids, because the source may have
/// assigned more, and may continue to.
pub(super) async fn release(target: &Client) -> Result<Option<String>, Error> {
    let releasing = async {
        let SubjectList { following: true, highest_id, .. } = state(target).await? else { return Ok(None) };
        let topic = unfinished_topic(target).await?;
        if topic.is_none() {
            let nothing = SchemaExport { highest_id, ..SchemaExport::default() };
            target.schemas().import(&nothing).skip_ids(true).following(false).run().await?;
        }
        Ok::<_, Error>(topic)
    };
    releasing.await.map_err(|cause| Error::RegistryRelease { cause: Box::new(cause) })
}
