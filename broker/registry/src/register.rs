//! Finds a schema in a subject, checks its compatibility, and registers it.

use caudal_broker_base::refusal::{Refusal, RegistryRefusal};
use caudal_proto::v1;
use caudal_schema::{Compatibility, Incompatibility, Schema, SchemaId};

use crate::cache::Use;
use crate::candidate::{Candidate, Match};
use crate::change::{Decision, conflict};
use crate::limits::{BOUND_VERSIONS_MAX, INCOMPATIBILITIES_SHOWN, VERSIONS_MAX};
use crate::parse::in_form;
use crate::record::{Counter, Record, SchemaValue, Version};
use crate::settings::IMPORT;
use crate::state::{Stored, digest_of};
use crate::view::{LATEST, View, check_version, shown};

/// A version that a schema cannot follow, and why.
type Conflict = (i32, Vec<Incompatibility>);

impl View<'_> {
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
            return Ok(self.version_to_wire(found.version));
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
    ) -> Result<Option<Conflict>, Refusal> {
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
            if (self.is_cancelled)() {
                return Err(Refusal::TimedOut);
            }
            let old = self.state.parsed_for(version.id, Use::Once).map_err(|why| {
                conflict(format!("cannot compare with version {number}: {why}; delete it, or set the compatibility level to NONE"))
            })?;
            let found = candidate.level.check(schema, &old);
            if !found.is_empty() {
                return Ok(Some((number, found)));
            }
        }
        let is_positional = count > 0 && self.caller.is_read_by_position(subject);
        Ok(if is_positional { self.compare_positions(subject, schema) } else { None })
    }

    /// A conflict that the latest version already has does not count, or a subject that was once reordered could never evolve.
    fn compare_positions(&self, subject: &str, schema: &Schema) -> Option<Conflict> {
        let versions = self.state.versions(subject, false).rev().take(BOUND_VERSIONS_MAX);
        let mut latest = None;
        versions
            .filter_map(|(number, it)| Some((number, self.state.parsed_for(it.id, Use::Once).ok()?)))
            .find_map(|(number, old)| {
                let (known, mut found) = (
                    latest.get_or_insert_with(|| old.clone()).position_conflicts(&old),
                    schema.position_conflicts(&old),
                );
                found.retain(|conflict| !known.iter().any(|it| it.path == conflict.path));
                (!found.is_empty()).then_some((number, found))
            })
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
        if let Some(Match { version: (version, Version { id, .. }), is_misnumbered }) =
            self.existing(subject, &candidate, false)
            && request.id.is_none_or(|it| it == id)
            && request.version.is_none_or(|it| it == version)
        {
            // The sender gets an id with its own numbering if it can. Otherwise it keeps the one that it has had.
            let is_latest = self.state.live_ids(subject).next_back() == Some(id);
            let added = (is_misnumbered && is_latest && request.id.is_none())
                .then(|| self.add_version(request, candidate));
            return added
                .and_then(Result::ok)
                .map_or(Ok((v1::RegisterSchemaResponse { id, version, created: false }, None)), Ok);
        }
        self.add_version(request, candidate)
    }

    fn add_version(
        &self,
        request: &v1::RegisterSchemaRequest,
        candidate: Candidate,
    ) -> Decision<v1::RegisterSchemaResponse> {
        let subject = &request.subject;
        let last = self.state.versions(subject, true).next_back().map(|(number, _)| number);
        match last {
            Some(_) => self.caller.require(self.to_add_version(subject).right())?,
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
        let schema = candidate.schema?;
        // The id may have a Protobuf file in another layout, or in the form in which release 0.4.0 stored it.
        let canonical = Some(digest_of(&in_form(&candidate.definition, &schema, false)));
        let is_same = |stored: &&Stored| {
            schema.map_forms().is_some() && self.state.digest_in_form(stored, false) == canonical
        };
        let definition = self
            .state
            .stored(id)
            .ok()
            .filter(is_same)
            .map_or(candidate.definition, |it| it.definition.clone());
        let versions = vec![v1::SchemaVersion { version, id, ..Default::default() }];
        let (_, change) = self.import(&v1::ImportSchemasRequest {
            schemas: vec![v1::RegisteredSchema { id, definition: Some(definition), ..Default::default() }],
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
