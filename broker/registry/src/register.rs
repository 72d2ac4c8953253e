//! Finds a schema in a subject, checks its compatibility, and registers it.

use caudal_broker_base::refusal::{Refusal, RegistryRefusal};
use caudal_broker_base::rights::Operation;
use caudal_proto::v1;
use caudal_schema::{Compatibility, Incompatibility, Schema, SchemaId};

use crate::change::{Decision, conflict};
use crate::limits::{INCOMPATIBILITIES_SHOWN, VERSIONS_MAX};
use crate::parse::{checked, in_form, invalid};
use crate::permissions::to_change;
use crate::record::{Counter, Record, SchemaValue, Version};
use crate::settings::IMPORT;
use crate::state::{Stored, digest_of};
use crate::view::{LATEST, View, check_subject, check_version, shown};

/// A schema that a client has sent for a subject.
struct Candidate {
    /// In the form in which it would be stored; as it was sent if it cannot be parsed.
    definition: v1::SchemaDefinition,
    /// A schema that cannot be parsed may still have been imported.
    schema: Result<Schema, RegistryRefusal>,
    normalize: bool,
    level: Compatibility,
    mode: String,
}

impl View<'_> {
    fn candidate(
        &self,
        subject: &str,
        definition: Option<&v1::SchemaDefinition>,
        normalize: bool,
    ) -> Result<Candidate, Refusal> {
        check_subject(subject)?;
        let settings = self.settings_in_effect(subject)?;
        let (mut definition, normalize) = (checked(definition)?, normalize || settings.normalize());
        for reference in &mut definition.references {
            let found = self.version(&reference.subject, reference.version, reference.version != LATEST);
            reference.version = match found {
                Ok(found) => found.version,
                Err(Refusal::Registry(why)) => {
                    return Err(
                        invalid(format!("invalid reference {:?}: {why}", shown(&reference.name))).into()
                    );
                }
                Err(denied) => return Err(denied),
            };
        }
        let schema = self.state.parse(&definition);
        if let Ok(schema) = &schema {
            definition = in_form(&definition, schema, normalize);
        }
        let level = Compatibility::from_name(&settings.compatibility).unwrap_or_default();
        Ok(Candidate { definition, schema, normalize, level, mode: settings.mode })
    }

    /// The newest version with this schema. An exact match comes first, because it needs no parsing.
    fn existing(&self, subject: &str, candidate: &Candidate, deleted: bool) -> Option<(i32, Version)> {
        let (state, digest) = (self.state, digest_of(&candidate.definition));
        let find = |matches: &dyn Fn(&Stored) -> bool| {
            state.versions(subject, deleted).rfind(|(_, version)| state.stored(version.id).is_ok_and(matches))
        };
        find(&|it| it.digest == digest)
            .or_else(|| find(&|it| state.digest_in_form(it, candidate.normalize) == Some(digest)))
    }

    /// The version of a subject that has this schema.
    pub fn lookup(
        &self,
        request: &v1::RegisterSchemaRequest,
        deleted: bool,
    ) -> Result<v1::SchemaVersion, Refusal> {
        let subject = &request.subject;
        self.require_subject(subject, deleted)?;
        let candidate = self.candidate(subject, request.definition.as_ref(), request.normalize)?;
        if let Some(found) = self.existing(subject, &candidate, deleted) {
            return Ok(self.version_to_wire(found));
        }
        candidate.schema?;
        Err(RegistryRefusal::UnknownSchema { schema: format!("subject {:?}: schema", shown(subject)) }.into())
    }

    /// The newest version that the candidate cannot follow, and why.
    fn compare(
        &self,
        subject: &str,
        candidate: &Candidate,
        only: Option<i32>,
    ) -> Result<Option<(i32, Vec<Incompatibility>)>, Refusal> {
        let schema = candidate.schema.as_ref().map_err(Clone::clone)?;
        let count = match candidate.level {
            Compatibility::None => 0,
            level if level.is_transitive() => usize::MAX,
            _ => 1,
        };
        let versions = self.state.versions(subject, false).rev();
        for (number, version) in
            versions.filter(|(number, _)| only.is_none_or(|it| it == *number)).take(count)
        {
            let old = self.state.parsed(version.id).map_err(|why| {
                conflict(format!("cannot compare with version {number}: {why}; delete it, or set the compatibility level to NONE"))
            })?;
            let found = candidate.level.check(schema, &old);
            if !found.is_empty() {
                return Ok(Some((number, found)));
            }
        }
        Ok(None)
    }

    pub fn check(&self, request: &v1::CheckSchemaRequest) -> Result<v1::CheckSchemaResponse, Refusal> {
        let subject = &request.subject;
        let candidate = self.candidate(subject, request.definition.as_ref(), false)?;
        // Any schema can be the first version.
        let only =
            request.version.filter(|it| *it != LATEST || self.state.live_ids(subject).next().is_some());
        let only = only.map(|number| self.version(subject, number, false)).transpose()?.map(|it| it.version);
        let (version, found) = self.compare(subject, &candidate, only)?.unwrap_or_default();
        let convert = |Incompatibility { rule, path, problem }| v1::SchemaIncompatibility {
            version,
            rule: rule.to_owned(),
            path,
            problem,
        };
        let incompatibilities = found.into_iter().map(convert).collect();
        Ok(v1::CheckSchemaResponse { compatibility: candidate.level.name().to_owned(), incompatibilities })
    }

    /// Registering what a subject already has is a read.
    pub fn register(&self, request: &v1::RegisterSchemaRequest) -> Decision<v1::RegisterSchemaResponse> {
        let subject = &request.subject;
        let candidate = self.candidate(subject, request.definition.as_ref(), request.normalize)?;
        if let Some((version, Version { id, .. })) = self.existing(subject, &candidate, false)
            && request.id.is_none_or(|it| it == id)
            && request.version.is_none_or(|it| it == version)
        {
            return Ok((v1::RegisterSchemaResponse { id, version, created: false }, None));
        }
        let last = self.state.versions(subject, true).next_back().map(|(number, _)| number);
        match last {
            Some(_) => self.caller.require(to_change(Operation::Write, subject))?,
            None => self.require_create(subject)?,
        }
        self.require_writable(subject)?;
        let next = last
            .unwrap_or(0)
            .checked_add(1)
            .filter(|_| self.state.versions(subject, true).count() < VERSIONS_MAX);
        let next = next.ok_or_else(|| too_many_versions(subject))?;
        let version = check_version(request.version.unwrap_or(next))?;
        match (candidate.mode == IMPORT, request.id) {
            (true, Some(id)) => self.register_as(subject, candidate, id, version),
            (false, None) if version == next => self.register_next(subject, candidate, version),
            (true, None) => Err(conflict(format!(
                "subject {:?} is in mode {IMPORT}, so the schema needs an id",
                shown(subject)
            ))),
            (false, _) => Err(conflict(format!("an id or a version can be chosen only in mode {IMPORT}"))),
        }
    }

    fn register_next(
        &self,
        subject: &str,
        candidate: Candidate,
        version: i32,
    ) -> Decision<v1::RegisterSchemaResponse> {
        if let Some((version, found)) = self.compare(subject, &candidate, None)? {
            let mut texts: Vec<String> =
                found.iter().take(INCOMPATIBILITIES_SHOWN).map(ToString::to_string).collect();
            if found.len() > texts.len() {
                texts.push(format!("and {} more", found.len() - texts.len()));
            }
            let why = format!("at level {}: {}", candidate.level.name(), texts.join("; "));
            return Err(RegistryRefusal::Incompatible { subject: shown(subject), version, why }.into());
        }
        let (definition, counter, mut records) = (candidate.definition, self.counter(), Vec::new());
        let digest = digest_of(&definition);
        let is_same = |id: &i32| self.state.stored(*id).is_ok_and(|it| it.definition == definition);
        let known = self.state.ids(SchemaId::Guid(digest)).find(is_same);
        let id = known.or(counter.highest_id.checked_add(1));
        let id = id.ok_or_else(|| conflict("the schema registry has assigned all ids".to_owned()))?;
        if known.is_none() {
            // The canonical text can be longer than what was sent.
            self.state.parse(&definition)?;
            records.push(Record::Schema(
                id,
                Some(SchemaValue { definition, guid: digest.to_vec(), is_imported: false }),
            ));
        }
        records.push(Record::Version(subject.to_owned(), version, Some(Version { id, deleted: false })));
        let description = format!("registered schema {id} as version {version} of subject {subject:?}");
        let change =
            self.change(records, Counter { highest_id: counter.highest_id.max(id), ..counter }, description)?;
        Ok((v1::RegisterSchemaResponse { id, version, created: true }, change))
    }

    fn register_as(
        &self,
        subject: &str,
        candidate: Candidate,
        id: i32,
        version: i32,
    ) -> Decision<v1::RegisterSchemaResponse> {
        candidate.schema?;
        let versions = vec![v1::SchemaVersion { version, id, ..Default::default() }];
        let (_, change) = self.import(&v1::ImportSchemasRequest {
            schemas: vec![v1::RegisteredSchema {
                id,
                definition: Some(candidate.definition),
                ..Default::default()
            }],
            subjects: vec![v1::SchemaSubject { name: subject.to_owned(), versions, settings: None }],
            ..Default::default()
        })?;
        Ok((v1::RegisterSchemaResponse { id, version, created: change.is_some() }, change))
    }
}

pub(crate) fn too_many_versions(subject: &str) -> Refusal {
    conflict(format!(
        "subject {:?} can have at most {VERSIONS_MAX} versions: delete some permanently",
        shown(subject)
    ))
}
