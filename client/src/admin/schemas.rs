//! The schema registry.

mod remote;
mod transfer;
mod types;
mod wire;

use caudal_proto::v1::get_schema_request::Schema as Lookup;
use caudal_proto::{methods, v1};

pub use self::remote::RemoteSchemas;
pub use self::transfer::SchemaImport;
pub use self::types::{
    ImportedSchemas, RegisteredSchema, ResolvedSchema, SchemaCheck, SchemaDefinition, SchemaExport,
    SchemaIncompatibility, SchemaReference, SchemaRegistration, SchemaSettings, SchemaSubject, SchemaVersion,
    SubjectList,
};
use crate::client::Client;
use crate::error::Error;

/// The cluster's schema registry.
#[derive(Debug, Clone)]
pub struct SchemaRegistry {
    pub(crate) client: Client,
    includes_deleted: bool,
}

/// How [`SchemaRegistry::delete`] deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deletion {
    /// Hides the versions. Their ids still resolve.
    Soft,
    /// Removes versions that are already soft-deleted.
    Permanent,
}

impl Client {
    /// Registers, finds and deletes schemas.
    pub fn schemas(&self) -> SchemaRegistry {
        SchemaRegistry { client: self.clone(), includes_deleted: false }
    }
}

impl SchemaRegistry {
    /// A handle whose `subjects`, `subject` and `by_subject` also find soft-deleted versions, and subjects that have only settings.
    #[must_use]
    pub fn including_deleted(&self) -> SchemaRegistry {
        SchemaRegistry { includes_deleted: true, ..self.clone() }
    }

    /// The subjects that the caller may read.
    ///
    /// # Errors
    /// The registry is unavailable.
    pub async fn subjects(&self) -> Result<SubjectList, Error> {
        self.subject("").await
    }

    /// Like [`SchemaRegistry::subjects`], for one subject. The list is empty if it does not exist.
    ///
    /// # Errors
    /// The caller may not read the subject.
    pub async fn subject(&self, name: &str) -> Result<SubjectList, Error> {
        let request = v1::ListSubjectsRequest { name: name.to_owned(), deleted: self.includes_deleted };
        let v1::ListSubjectsResponse { subjects, settings, hidden, highest_id, following, revision } =
            self.client.call(methods::LIST_SUBJECTS, request).await?;
        let subjects = subjects.into_iter().map(SchemaSubject::from_wire).collect();
        let settings = SchemaSettings::from_wire(settings);
        Ok(SubjectList { subjects, settings, hidden, highest_id, following, revision })
    }

    /// The schema with this id, even if its versions are soft-deleted.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`](crate::ErrorKind::NotFound) if it does not exist. A broker that cannot be sure returns a retriable error.
    pub async fn by_id(&self, id: i32) -> Result<ResolvedSchema, Error> {
        self.get(Lookup::Id(id), None).await
    }

    /// The schema with this GUID.
    ///
    /// # Errors
    /// See [`SchemaRegistry::by_id`].
    pub async fn by_guid(&self, guid: [u8; 16]) -> Result<ResolvedSchema, Error> {
        self.get(Lookup::Guid(guid.to_vec().into()), None).await
    }

    /// A version of a subject, or its latest one.
    ///
    /// # Errors
    /// See [`SchemaRegistry::by_id`].
    pub async fn by_subject(&self, subject: &str, version: Option<i32>) -> Result<ResolvedSchema, Error> {
        self.get(Lookup::Subject(subject.to_owned()), version).await
    }

    async fn get(&self, lookup: Lookup, version: Option<i32>) -> Result<ResolvedSchema, Error> {
        let request = v1::GetSchemaRequest { schema: Some(lookup), version, deleted: self.includes_deleted };
        let response = self.client.call(methods::GET_SCHEMA, request).await?;
        Ok(ResolvedSchema {
            schema: RegisteredSchema::from_wire(response.schema.unwrap_or_default()),
            version: response.version.map(SchemaVersion::from_wire),
            dependencies: response.dependencies.into_iter().map(|it| (it.name, it.text)).collect(),
        })
    }

    /// Adds a version to a subject, unless the subject already has this schema.
    ///
    /// # Errors
    /// The schema is invalid or incompatible, or the subject is read-only.
    pub async fn register(
        &self,
        subject: &str,
        schema: &SchemaDefinition,
    ) -> Result<SchemaRegistration, Error> {
        let (subject, definition) = (subject.to_owned(), Some(schema.to_wire()));
        let request = v1::RegisterSchemaRequest { subject, definition, ..Default::default() };
        let v1::RegisterSchemaResponse { id, version, created } =
            self.client.call(methods::REGISTER_SCHEMA, request).await?;
        Ok(SchemaRegistration { id, version, created })
    }

    /// Compares a schema with one version, or with those that a registration would check.
    ///
    /// # Errors
    /// The schema is invalid, or the version does not exist.
    pub async fn check(
        &self,
        subject: &str,
        schema: &SchemaDefinition,
        version: Option<i32>,
    ) -> Result<SchemaCheck, Error> {
        let request = v1::CheckSchemaRequest {
            subject: subject.to_owned(),
            definition: Some(schema.to_wire()),
            version,
        };
        let response = self.client.call(methods::CHECK_SCHEMA, request).await?;
        let convert = |v1::SchemaIncompatibility { version, rule, path, problem }| SchemaIncompatibility {
            version,
            rule,
            path,
            problem,
        };
        let incompatibilities = response.incompatibilities.into_iter().map(convert).collect();
        Ok(SchemaCheck { compatibility: response.compatibility, incompatibilities })
    }

    /// Deletes one version of a subject, or all, and returns their numbers.
    ///
    /// # Errors
    /// A version does not exist, another schema refers to it, or it must be soft-deleted first.
    pub async fn delete(
        &self,
        subject: &str,
        version: Option<i32>,
        deletion: Deletion,
    ) -> Result<Vec<i32>, Error> {
        let permanent = deletion == Deletion::Permanent;
        let request = v1::DeleteSchemasRequest { subject: subject.to_owned(), version, permanent };
        Ok(self.client.call(methods::DELETE_SCHEMAS, request).await?.versions)
    }

    /// Sets or clears the compatibility level of a subject, or that of the registry.
    ///
    /// # Errors
    /// The level is unknown, or the subject is read-only.
    pub async fn set_compatibility(&self, subject: Option<&str>, level: Option<&str>) -> Result<(), Error> {
        let [subject, level] = [subject, level].map(|it| it.unwrap_or_default().to_owned());
        let request =
            v1::ConfigureSchemasRequest { subject, compatibility: Some(level), ..Default::default() };
        self.client.call(methods::CONFIGURE_SCHEMAS, request).await.map(drop)
    }

    /// Sets or clears the mode of a subject, or that of the registry.
    ///
    /// # Errors
    /// The mode is unknown, or it is `IMPORT` and there are versions.
    pub async fn set_mode(&self, subject: Option<&str>, mode: Option<&str>) -> Result<(), Error> {
        let [subject, mode] = [subject, mode].map(|it| it.unwrap_or_default().to_owned());
        let request = v1::ConfigureSchemasRequest { subject, mode: Some(mode), ..Default::default() };
        self.client.call(methods::CONFIGURE_SCHEMAS, request).await.map(drop)
    }
}
