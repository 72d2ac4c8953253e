//! Reads the registry for one caller.

use std::collections::BTreeSet;

use caudal_broker_base::refusal::{AccessRefusal, Refusal, RegistryRefusal};
use caudal_proto::v1;
use caudal_proto::v1::get_schema_request::Schema as Lookup;
use caudal_schema::SchemaId;
use caudal_schema::protobuf::spells_out_entries;

use crate::limits::{EXPORT_PAGE_BYTES, SHOWN_CHARS_MAX, SUBJECT_BYTES_MAX};
use crate::permissions::Caller;
use crate::record::{Version, schema_bytes};
use crate::state::{State, Stored};

/// In place of a version's number.
pub const LATEST: i32 = -1;

/// Every method checks the caller's permissions. `deleted` includes soft-deleted versions.
pub struct View<'a> {
    pub(crate) state: &'a State,
    /// The catalog's floor for new ids.
    pub(crate) floor: i32,
    pub(crate) caller: &'a dyn Caller,
    pub(crate) is_cancelled: &'a dyn Fn() -> bool,
}

pub(crate) fn shown(text: &str) -> String {
    text.chars().take(SHOWN_CHARS_MAX).collect()
}

pub(crate) fn check_subject(subject: &str) -> Result<(), RegistryRefusal> {
    let why = if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) {
        format!("it must have 1 to {SUBJECT_BYTES_MAX} bytes")
    } else if subject.contains(char::is_control) {
        "it contains a control character".to_owned()
    } else if subject.starts_with(":.") {
        "schema contexts are not supported".to_owned()
    } else {
        return Ok(());
    };
    Err(RegistryRefusal::InvalidSubject { subject: shown(subject), why })
}

pub(crate) fn check_version(version: i32) -> Result<i32, RegistryRefusal> {
    if version > 0 {
        Ok(version)
    } else {
        Err(RegistryRefusal::InvalidVersion { version: version.to_string() })
    }
}

impl<'a> View<'a> {
    pub fn new(state: &'a State, floor: i32, caller: &'a dyn Caller) -> View<'a> {
        View { state, floor, caller, is_cancelled: &|| false }
    }

    /// Lets a comparison with many versions end early.
    pub fn until(self, is_cancelled: &'a dyn Fn() -> bool) -> View<'a> {
        View { is_cancelled, ..self }
    }

    /// No id above this one has been assigned.
    pub fn highest_id(&self) -> i32 {
        self.state.highest_id(self.floor)
    }

    /// The subjects that have a version, in order.
    pub fn subject_names(&self, deleted: bool) -> impl Iterator<Item = &str> {
        let names = self.state.subjects.keys().map(|name| &**name);
        names.filter(move |name| self.state.versions(name, deleted).next().is_some() && self.may_read(name))
    }

    /// Fails unless the subject has a version.
    pub(crate) fn require_subject(&self, subject: &str, deleted: bool) -> Result<(i32, Version), Refusal> {
        check_subject(subject)?;
        self.require_read(subject)?;
        let latest = self.state.versions(subject, deleted).next_back();
        Ok(latest.ok_or_else(|| RegistryRefusal::UnknownSubject { subject: shown(subject) })?)
    }

    pub fn versions(&self, subject: &str, deleted: bool) -> Result<Vec<v1::SchemaVersion>, Refusal> {
        self.require_subject(subject, deleted)?;
        Ok(self.state.versions(subject, deleted).map(|it| self.version_to_wire(it)).collect())
    }

    pub fn version(&self, subject: &str, number: i32, deleted: bool) -> Result<v1::SchemaVersion, Refusal> {
        if number == LATEST {
            return Ok(self.version_to_wire(self.require_subject(subject, deleted)?));
        }
        check_version(number)?;
        if self.may_read(subject) || !self.is_referenced_for_caller([(subject, number)]) {
            self.require_subject(subject, deleted)?;
        }
        let version = self.state.version(subject, number).filter(|it| deleted || !it.deleted);
        let unknown = || RegistryRefusal::UnknownVersion { subject: shown(subject), version: number };
        Ok(self.version_to_wire((number, version.ok_or_else(unknown)?)))
    }

    pub(crate) fn version_to_wire(
        &self,
        (version, Version { id, deleted }): (i32, Version),
    ) -> v1::SchemaVersion {
        let format = self.state.schemas.get(&id).map(|it| it.definition.format.clone()).unwrap_or_default();
        v1::SchemaVersion { version, id, deleted, format }
    }

    /// The caller must be allowed to read one of the schema's subjects, or a schema that refers to it.
    pub fn schema(&self, id: SchemaId) -> Result<&'a Stored, Refusal> {
        if let Some(id) = self.state.ids(id).find(|id| self.uses(*id, true).next().is_some()) {
            return Ok(self.state.stored(id)?);
        }
        let id = self.state.id_of(id).ok_or_else(|| self.state.unknown(id))?;
        if self.is_referenced_for_caller(self.state.uses(id)) {
            return Ok(self.state.stored(id)?);
        }
        let mut checked = self.state.uses(id).try_for_each(|(subject, _)| self.require_read(subject));
        if let Err(Refusal::Access(AccessRefusal::NotAllowed { name, .. })) = &mut checked {
            // The caller may not learn the topic's name.
            *name = format!("(any with schema {id})");
        }
        checked.and_then(|()| Ok(self.state.stored(id)?))
    }

    /// The text for clients that compile it.
    pub fn served(&self, stored: &Stored) -> String {
        let text = &stored.definition.text;
        let schema = spells_out_entries(text).then(|| self.state.parsed(stored.id).ok()).flatten();
        schema.map_or_else(|| text.clone(), |schema| schema.served(text).to_owned())
    }

    /// The Base64 file descriptor, if it is a Protobuf schema.
    pub fn serialized(&self, schema: &Stored) -> Result<Option<String>, Refusal> {
        let is_protobuf = schema.definition.format == caudal_schema::Format::Protobuf.name();
        Ok(if is_protobuf { self.state.parsed(schema.id)?.serialized() } else { None })
    }

    /// The subject and number of each version with this schema.
    pub fn uses(&self, id: i32, deleted: bool) -> impl Iterator<Item = (&str, i32)> {
        self.state.uses(id).filter(move |(subject, number)| {
            self.may_read(subject)
                && self.state.version(subject, *number).is_some_and(|it| deleted || !it.deleted)
        })
    }

    pub fn referenced_by(&self, subject: &str, number: i32) -> Result<BTreeSet<i32>, Refusal> {
        let number = self.version(subject, number, true)?.version;
        let ids =
            self.state.references_to(subject).filter(|(version, _)| *version == number).map(|(_, id)| id);
        Ok(ids.filter(|id| self.uses(*id, false).next().is_some()).collect())
    }

    pub fn list(&self, request: &v1::ListSubjectsRequest) -> Result<v1::ListSubjectsResponse, Refusal> {
        let (state, deleted) = (self.state, request.deleted);
        self.require_read(&request.name)?;
        let mut names: BTreeSet<&str> = match request.name.as_str() {
            "" => {
                state.subjects.keys().map(|it| &**it).chain(state.settings.keys().map(|it| &**it)).collect()
            }
            name => BTreeSet::from([name]),
        };
        names.remove("");
        names.retain(|name| {
            state.versions(name, deleted).next().is_some() || (deleted && state.settings.contains_key(*name))
        });
        let subject = |name: &&str| v1::SchemaSubject {
            name: (*name).to_owned(),
            versions: state.versions(name, deleted).map(|it| self.version_to_wire(it)).collect(),
            settings: state.settings.get(*name).cloned(),
        };
        let subjects: Vec<_> = names.iter().filter(|name| self.may_read(name)).map(subject).collect();
        Ok(v1::ListSubjectsResponse {
            hidden: (names.len() - subjects.len()) as u32,
            subjects,
            settings: state.settings.get("").cloned(),
            highest_id: self.highest_id(),
            following: state.is_following(),
            revision: state.end(),
        })
    }

    /// The schema that a request names, and its version if it names a subject.
    pub fn find(
        &self,
        request: &v1::GetSchemaRequest,
    ) -> Result<(&'a Stored, Option<v1::SchemaVersion>), Refusal> {
        if let Some(Lookup::Subject(subject)) = &request.schema {
            let version = self.version(subject, request.version.unwrap_or(LATEST), request.deleted)?;
            return Ok((self.state.stored(version.id)?, Some(version)));
        }
        let id = View::requested_id(request).ok_or_else(|| Refusal::InvalidArgument {
            field: "schema".to_owned(),
            why: "an id, a GUID of 16 bytes or a subject is required".to_owned(),
        })?;
        Ok((self.schema(id)?, None))
    }

    pub fn requested_id(request: &v1::GetSchemaRequest) -> Option<SchemaId> {
        match request.schema.as_ref()? {
            Lookup::Id(id) => Some(SchemaId::Number(*id)),
            Lookup::Guid(guid) => guid[..].try_into().ok().map(SchemaId::Guid),
            Lookup::Subject(_) => None,
        }
    }

    pub fn get(&self, request: &v1::GetSchemaRequest) -> Result<v1::GetSchemaResponse, Refusal> {
        let (stored, version) = self.find(request)?;
        let dependencies = self.state.dependencies(&stored.definition)?.into_iter();
        let dependencies = dependencies
            .map(|it| v1::SchemaDependency { name: it.name.to_owned(), text: it.text.to_owned() })
            .collect();
        Ok(v1::GetSchemaResponse { schema: Some(stored.to_wire()), version, dependencies })
    }

    pub fn export(&self, from_id: i32) -> v1::ExportSchemasResponse {
        let (mut schemas, mut bytes) = (Vec::new(), 0);
        for (id, stored) in
            self.state.schemas.range(from_id..).filter(|(id, _)| self.uses(**id, true).next().is_some())
        {
            if bytes >= EXPORT_PAGE_BYTES {
                return v1::ExportSchemasResponse { schemas, next_id: Some(*id) };
            }
            bytes += schema_bytes(&stored.definition);
            schemas.push(stored.to_wire());
        }
        v1::ExportSchemasResponse { schemas, next_id: None }
    }
}
