//! The schema registry as a backup stores it.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::SchemaDefinition;
use caudal_client::administration::schemas::{
    RegisteredSchema, SchemaExport, SchemaSettings, SchemaSubject, SchemaVersion,
};
use serde::{Deserialize, Serialize};

use crate::schemas::Reference;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::backup) struct Document {
    /// By id.
    pub(super) schemas: BTreeMap<i32, Schema>,
    pub(super) subjects: BTreeMap<String, Subject>,
    settings: Settings,
    highest_id: i32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Schema {
    guid: Option<[u8; 16]>,
    format: String,
    text: String,
    references: Vec<Reference>,
    metadata: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subject {
    pub(super) versions: BTreeMap<i32, Version>,
    settings: Settings,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Version {
    pub(super) id: i32,
    deleted: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Settings {
    compatibility: Option<String>,
    mode: Option<String>,
    normalize: Option<bool>,
}

impl Document {
    pub(super) fn new(export: SchemaExport) -> Document {
        let settings =
            |SchemaSettings { compatibility, mode, normalize }| Settings { compatibility, mode, normalize };
        let schemas = export.schemas.into_iter().map(|RegisteredSchema { id, guid, definition }| {
            let SchemaDefinition { format, text, references, metadata } = definition;
            let references = references.into_iter().map(Into::into).collect();
            (id, Schema { guid, format, text, references, metadata })
        });
        let subjects = export.subjects.into_iter().map(|subject| {
            let versions =
                subject.versions.iter().map(|it| (it.version, Version { id: it.id, deleted: it.deleted }));
            (subject.name, Subject { versions: versions.collect(), settings: settings(subject.settings) })
        });
        Document {
            schemas: schemas.collect(),
            subjects: subjects.collect(),
            settings: settings(export.settings),
            highest_id: export.highest_id,
        }
    }

    /// Removes the subjects that neither are needed nor are referred to by those that stay, and returns their names. It keeps the
    /// highest id.
    pub(super) fn retain(&mut self, is_needed: impl Fn(&str) -> bool) -> Vec<String> {
        let mut pending: Vec<&String> = self.subjects.keys().filter(|name| is_needed(name)).collect();
        let (mut kept, mut ids) = (BTreeSet::new(), BTreeSet::new());
        while let Some(name) = pending.pop() {
            let Some(subject) = self.subjects.get(name).filter(|_| kept.insert(name.clone())) else {
                continue;
            };
            ids.extend(subject.versions.values().map(|version| version.id));
            let schemas = subject.versions.values().filter_map(|version| self.schemas.get(&version.id));
            pending.extend(schemas.flat_map(|schema| &schema.references).map(|reference| &reference.subject));
        }
        self.schemas.retain(|id, _| ids.contains(id));
        self.subjects.extract_if(.., |name, _| !kept.contains(name)).map(|(name, _)| name).collect()
    }

    pub(super) fn into_export(self) -> SchemaExport {
        let settings =
            |Settings { compatibility, mode, normalize }| SchemaSettings { compatibility, mode, normalize };
        let schemas =
            self.schemas.into_iter().map(|(id, Schema { guid, format, text, references, metadata })| {
                let references = references.into_iter().map(Into::into).collect();
                RegisteredSchema {
                    id,
                    guid,
                    definition: SchemaDefinition { format, text, references, metadata },
                }
            });
        let version = |(version, Version { id, deleted })| SchemaVersion {
            version,
            id,
            deleted,
            format: String::new(),
        };
        let subjects = self.subjects.into_iter().map(|(name, subject)| SchemaSubject {
            name,
            versions: subject.versions.into_iter().map(version).collect(),
            settings: settings(subject.settings),
        });
        SchemaExport {
            schemas: schemas.collect(),
            subjects: subjects.collect(),
            settings: settings(self.settings),
            highest_id: self.highest_id,
            ..SchemaExport::default()
        }
    }
}
