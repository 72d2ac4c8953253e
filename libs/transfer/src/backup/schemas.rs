//! Saves the schema registry with a run, and merges it into a cluster.

mod document;

use std::collections::BTreeSet;

use caudal_client::administration::schemas::SchemaExport;
use caudal_client::{Client, Reason};
use caudal_display::counted::counted;
use serde::{Deserialize, Serialize};

use self::document::Document;
use super::directory::{Backup, SCHEMAS};
use super::error::{Error, unreadable, unwritable};
use super::manifest::{Manifest, seal, unseal};
use super::{History, RestoreOptions};
use crate::import::TargetSpec;
use crate::schemas::is_setting;

/// Where the schemas of a run are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Saved {
    /// The run that wrote the file. Later runs share it until the registry changes.
    pub(super) run: u64,
    pub(super) count: usize,
}

pub(super) fn read(backup: &Backup, manifest: &Manifest) -> Result<Document, Error> {
    let Some(saved) = manifest.schemas else { return Ok(Document::default()) };
    let file = backup.of_run(SCHEMAS, saved.run);
    unseal(file.path(), &file.read().map_err(unreadable(file.path()))?)
}

/// Adds the registry to a run, and returns a warning. It must follow the records, so that it has every id that they use.
pub(super) async fn save(
    client: &Client,
    backup: &Backup,
    previous: Option<&Manifest>,
    manifest: &mut Manifest,
) -> Result<Option<String>, Error> {
    let export = client.schemas().export().await.map_err(|cause| Error::Schemas { cause })?;
    let hidden = (export.hidden > 0).then(|| {
        format!(
            "the run omits {} that this user may not read",
            counted(export.hidden.into(), "schema subject")
        )
    });
    let references = export.schemas.iter().flat_map(|it| &it.definition.references);
    let referenced: BTreeSet<String> = references.map(|it| it.subject.clone()).collect();
    let document = Document::new(export);
    for subject in referenced.iter().filter(|it| !document.subjects.contains_key(*it)) {
        manifest.warn(None, format!("the run lacks subject {subject:?}, to which its schemas refer"));
    }
    if let Some(same) = previous.filter(|it| read(backup, it).is_ok_and(|it| it == document)) {
        manifest.schemas = same.schemas;
    } else if !document.schemas.is_empty() {
        let file = backup.of_run(SCHEMAS, manifest.run);
        file.write(seal(&document).into()).map_err(unwritable(file.path()))?;
        manifest.schemas = Some(Saved { run: manifest.run, count: document.schemas.len() });
    }
    Ok(hidden)
}

/// What a restore imports.
#[derive(Default)]
pub(super) struct PlannedSchemas {
    export: SchemaExport,
    /// Another cluster does not know which ids the original one assigned after the backup.
    skips_ids: bool,
    /// The number of schemas that the cluster lacks.
    pub(super) missing: u32,
}

impl PlannedSchemas {
    /// Fails if an id or a version means something else in the cluster.
    pub(super) async fn new(
        client: &Client,
        backup: &Backup,
        history: &History,
        options: &RestoreOptions,
        warnings: &mut Vec<String>,
    ) -> Result<PlannedSchemas, Error> {
        if !options.schemas {
            return Ok(PlannedSchemas::default());
        }
        let mut document = read(backup, &history.latest)?;
        if history.base.schemas != history.latest.schemas {
            add_deleted(&mut document, read(backup, &history.base)?, history.base.run, warnings);
        }
        if document.schemas.is_empty() {
            let restored = history.base.topics.iter().filter(|it| options.topics.contains_key(&it.name));
            warnings.extend(
                restored
                    .filter(|it| it.settings.keys().any(|name| is_setting(name)))
                    .map(|it| format!("topic {:?} has schema settings, but the run has no schemas", it.name)),
            );
            return Ok(PlannedSchemas::default());
        }
        for (original, name) in options.topics.iter().filter(|(original, name)| original != name) {
            copy_subjects(&mut document, original, name);
        }
        let skips_ids = client.admin().describe_cluster().await?.cluster_id != history.latest.cluster_id;
        let conflict = match PlannedSchemas::checked(client, document.clone(), skips_ids).await {
            Err(Error::Schemas { cause }) if cause.reason() == Some(Reason::SchemaConflict) => cause,
            planned => return planned,
        };
        // Records carry their ids, so a schema can only be omitted, never renumbered.
        let needed = needed_subjects(&document, history, options);
        let omitted = document.retain(|subject| needed.contains(subject));
        if omitted.is_empty() {
            return Err(Error::Schemas { cause: conflict });
        }
        let planned = PlannedSchemas::checked(client, document, skips_ids).await?;
        warnings.push(format!(
            "unrelated subjects are not restored, because one conflicts with the cluster's schemas: {}. If the restored \
             topics have copies of their records, such as dead letters, those ids may mean other schemas here",
            omitted.join(", ")
        ));
        Ok(planned)
    }

    async fn checked(client: &Client, document: Document, skips_ids: bool) -> Result<PlannedSchemas, Error> {
        let planned = PlannedSchemas { export: document.into_export(), skips_ids, missing: 0 };
        Ok(PlannedSchemas { missing: planned.import(client, true).await?, ..planned })
    }

    /// Points the `schema.subject` of each renamed topic to the copy of that subject, if there is one.
    pub(super) fn rebind(&self, specs: &mut [TargetSpec], options: &RestoreOptions) {
        for spec in specs {
            let Some(subject) = spec.config.get_mut("schema.subject") else { continue };
            let Some((original, suffix)) = subject.rsplit_once('-') else { continue };
            let copy = format!("{}-{suffix}", spec.name);
            let is_restored = |name: &str| self.export.subjects.iter().any(|it| it.name == name);
            if options.topics.get(original) == Some(&spec.name) && is_restored(subject.as_str()) {
                *subject = copy;
            }
        }
    }

    pub(super) async fn import(&self, client: &Client, dry_run: bool) -> Result<u32, Error> {
        if self.export.schemas.is_empty() {
            return Ok(0);
        }
        let imported =
            client.schemas().import(&self.export).skip_ids(self.skips_ids).dry_run(dry_run).run().await;
        Ok(imported.map_err(|cause| Error::Schemas { cause })?.schemas)
    }
}

/// The subjects that may describe the restored records. If a topic has none of its own, any subject may, except the `-key` and
/// `-value` subjects of other topics.
fn needed_subjects(document: &Document, history: &History, options: &RestoreOptions) -> BTreeSet<String> {
    let (mut needed, mut are_known) = (BTreeSet::new(), true);
    for (original, name) in &options.topics {
        let saved =
            history.base.topics.iter().chain(&history.latest.topics).filter(|it| it.name == *original);
        let named: Vec<_> = saved.filter_map(|topic| topic.settings.get("schema.subject")).collect();
        let is_own = |subject: &&String| {
            named.contains(subject)
                || subject.rsplit_once('-').is_some_and(|(topic, _)| topic == original || topic == name)
        };
        let own: Vec<_> = document.subjects.keys().filter(is_own).cloned().collect();
        are_known &= own.iter().any(|subject| !subject.ends_with("-key"));
        needed.extend(own);
    }
    let is_shared = |subject: &&String| !subject.ends_with("-value") && !subject.ends_with("-key");
    needed.extend(document.subjects.keys().filter(|subject| !are_known && is_shared(subject)).cloned());
    needed
}

/// Adds what was permanently deleted after an earlier run, whose records a restore to a point in time brings back.
fn add_deleted(latest: &mut Document, earlier: Document, run: u64, warnings: &mut Vec<String>) {
    for (name, subject) in earlier.subjects {
        let versions = &mut latest.subjects.entry(name.clone()).or_insert_with(|| subject.clone()).versions;
        for (number, version) in subject.versions {
            if versions.entry(number).or_insert(version).id != version.id
                && !latest.schemas.contains_key(&version.id)
            {
                warnings.push(format!(
                    "schema {} is not restored, because version {number} of subject {name:?} was replaced: pass --run {run}",
                    version.id
                ));
            }
        }
    }
    latest.schemas.extend(earlier.schemas);
}

/// Copies `TOPIC-key`, `TOPIC-value` and `TOPIC-RECORD`. A name with a further dash belongs to another topic.
fn copy_subjects(document: &mut Document, original: &str, topic: &str) {
    let copies = document.subjects.iter().filter_map(|(name, subject)| {
        let (_, suffix) = name.rsplit_once('-').filter(|(prefix, _)| *prefix == original)?;
        Some((format!("{topic}-{suffix}"), subject.clone()))
    });
    let copies: Vec<_> = copies.collect();
    document.subjects.extend(copies);
}
