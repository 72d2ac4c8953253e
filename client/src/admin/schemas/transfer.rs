//! Exports and imports a registry with its ids.

use std::collections::{BTreeMap, BTreeSet};

use caudal_proto::{methods, v1};
use prost::Message;

use super::{ImportedSchemas, RegisteredSchema, SchemaExport, SchemaRegistry, SubjectList};
use crate::config::{SCHEMA_IDS_SKIPPED, SCHEMA_IMPORT_BYTES};
use crate::error::{Error, ErrorKind};

impl SchemaRegistry {
    /// Everything that the caller may read, as of the start of the call, except what is permanently deleted meanwhile.
    ///
    /// # Errors
    /// The registry is unavailable.
    pub async fn export(&self) -> Result<SchemaExport, Error> {
        let SubjectList { mut subjects, settings, hidden, highest_id, following, revision } =
            self.including_deleted().subjects().await?;
        let mut missing: BTreeSet<i32> =
            subjects.iter().flat_map(|it| &it.versions).map(|it| it.id).collect();
        let (mut schemas, mut next) = (Vec::new(), missing.first().copied());
        while let Some(from_id) = next {
            let page =
                self.client.call(methods::EXPORT_SCHEMAS, v1::ExportSchemasRequest { from_id }).await?;
            schemas.extend(
                page.schemas.into_iter().filter(|it| missing.remove(&it.id)).map(RegisteredSchema::from_wire),
            );
            next = page.next_id;
        }
        for subject in &mut subjects {
            subject.versions.retain(|version| !missing.contains(&version.id));
        }
        Ok(SchemaExport { schemas, subjects, settings, highest_id, hidden, following, revision })
    }

    /// Builds an import, which keeps ids, GUIDs, versions, soft deletions and settings. Set its options, then call `run`.
    pub fn import<'a>(&'a self, source: &'a SchemaExport) -> SchemaImport<'a> {
        SchemaImport {
            registry: self,
            source,
            dry_run: false,
            overwrite: false,
            skip_ids: false,
            following: None,
        }
    }
}

/// An import. It can be repeated, and requires the permission to alter the cluster only if it changes something.
#[derive(Debug)]
#[must_use]
pub struct SchemaImport<'a> {
    registry: &'a SchemaRegistry,
    source: &'a SchemaExport,
    dry_run: bool,
    overwrite: bool,
    skip_ids: bool,
    following: Option<bool>,
}

impl SchemaImport<'_> {
    /// Only checks the import, and counts what it would change.
    pub fn dry_run(self, dry_run: bool) -> Self {
        SchemaImport { dry_run, ..self }
    }

    /// Each subject of the source replaces the existing one, so an empty one removes it. The source's settings also win.
    /// By default, existing versions and settings stay.
    pub fn overwrite(self, overwrite: bool) -> Self {
        SchemaImport { overwrite, ..self }
    }

    /// Never assigns the 100,000 ids after the source's highest one. The source may have assigned them after the export.
    pub fn skip_ids(self, skip_ids: bool) -> Self {
        SchemaImport { skip_ids, ..self }
    }

    /// Starts to follow the source before the import, or stops after it. A registry that follows another one accepts only imports,
    /// and responds to an unknown id with a retriable error.
    pub fn following(self, following: bool) -> Self {
        SchemaImport { following: Some(following), ..self }
    }

    /// Runs the import. A large one takes several requests, which are all checked first.
    ///
    /// # Errors
    /// [`Reason::SchemaConflict`](crate::Reason::SchemaConflict) if an id, a GUID or a version already has another meaning.
    pub async fn run(self) -> Result<ImportedSchemas, Error> {
        let requests = self.requests()?;
        if !self.dry_run && requests.len() > 1 {
            self.send(&requests, true).await?;
        }
        self.send(&requests, self.dry_run).await
    }

    async fn send(
        &self,
        requests: &[v1::ImportSchemasRequest],
        validate_only: bool,
    ) -> Result<ImportedSchemas, Error> {
        let mut total = ImportedSchemas::default();
        for request in requests {
            let request = v1::ImportSchemasRequest { validate_only, ..request.clone() };
            let changed = self.registry.client.call(methods::IMPORT_SCHEMAS, request).await?;
            total.schemas += changed.schemas;
            total.versions += changed.versions;
            total.settings += changed.settings;
        }
        Ok(total)
    }

    /// The schemas that have a version, each once.
    fn used_schemas(&self) -> Result<BTreeMap<i32, &RegisteredSchema>, Error> {
        let invalid = |why: String| Error::new(ErrorKind::Invalid, format!("cannot import schemas: {why}"));
        let (mut all, mut used) = (BTreeMap::new(), BTreeMap::new());
        for schema in &self.source.schemas {
            if all.insert(schema.id, schema).is_some_and(|other| other.definition != schema.definition) {
                return Err(invalid(format!("the source has two schemas with id {}", schema.id)));
            }
        }
        for subject in &self.source.subjects {
            for id in subject.versions.iter().map(|version| version.id) {
                let missing =
                    || invalid(format!("the source lacks schema {id} of subject {:?}", subject.name));
                used.insert(id, *all.get(&id).ok_or_else(missing)?);
            }
        }
        Ok(used)
    }

    /// Schemas come before subjects. The first request reserves all ids, so that no registration takes one meanwhile.
    fn requests(&self) -> Result<Vec<v1::ImportSchemasRequest>, Error> {
        let highest = self.source.schemas.iter().map(|it| it.id).fold(self.source.highest_id, i32::max);
        let empty = v1::ImportSchemasRequest {
            highest_id: highest.saturating_add(if self.skip_ids { SCHEMA_IDS_SKIPPED } else { 0 }),
            overwrite: self.overwrite,
            following: self.following.filter(|following| *following),
            ..Default::default()
        };
        let (mut requests, mut last, mut bytes) = (Vec::new(), empty.clone(), 0);
        let mut reserve = |last: &mut v1::ImportSchemasRequest, size: usize| {
            if bytes > 0 && bytes + size > SCHEMA_IMPORT_BYTES {
                requests.push(std::mem::replace(last, empty.clone()));
                bytes = 0;
            }
            bytes += size;
        };
        for schema in self.used_schemas()?.into_values().map(RegisteredSchema::to_wire) {
            reserve(&mut last, schema.encoded_len());
            last.schemas.push(schema);
        }
        for subject in self.source.subjects.iter().map(|subject| subject.to_wire()) {
            // The registry stores the name with every version.
            reserve(&mut last, subject.encoded_len() + subject.name.len() * subject.versions.len());
            last.subjects.push(subject);
        }
        requests.push(v1::ImportSchemasRequest {
            settings: Some(self.source.settings.to_wire()),
            following: self.following,
            ..last
        });
        Ok(requests)
    }
}
