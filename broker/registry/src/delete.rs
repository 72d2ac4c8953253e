//! Soft and permanent deletion.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::refusal::{Refusal, RegistryRefusal};
use caudal_broker_base::rights::Operation;
use caudal_proto::v1;

use crate::change::Decision;
use crate::record::{Record, Version};
use crate::view::{LATEST, View, shown};

impl View<'_> {
    pub fn delete(&self, request: &v1::DeleteSchemasRequest) -> Decision<v1::DeleteSchemasResponse> {
        let (subject, permanent) = (request.subject.as_str(), request.permanent);
        self.caller.require(self.to_change(Operation::Delete, subject).right())?;
        let chosen = self.deletable(request)?;
        self.require_writable(subject)?;
        // A soft-deleted schema still resolves, so its references must not be removed.
        let remains = |(other, number): (&str, i32)| {
            !(other == subject && chosen.contains_key(&number))
                && self.state.version(other, number).is_some_and(|it| permanent || !it.deleted)
        };
        let mut references =
            self.state.references_to(subject).filter(|(version, _)| chosen.contains_key(version));
        if let Some((version, by)) = references.find(|(_, by)| self.state.uses(*by).any(remains)) {
            return Err(RegistryRefusal::Referenced { subject: shown(subject), version, by }.into());
        }
        let record = |(number, old): (&i32, &Version)| {
            Record::Version(
                subject.to_owned(),
                *number,
                (!permanent).then_some(Version { deleted: true, ..*old }),
            )
        };
        let mut records: Vec<Record> = chosen.iter().map(record).collect();
        self.remove_unused(&mut records);
        if self.state.versions(subject, permanent).count() == chosen.len() {
            records.extend(self.settings_record(subject, v1::SchemaSettings::default()));
        }
        let versions: Vec<i32> = chosen.keys().copied().collect();
        let description = format!(
            "{} {}subject {subject:?}",
            if permanent { "permanently deleted" } else { "soft-deleted" },
            request.version.and(versions.first()).map(|it| format!("version {it} of ")).unwrap_or_default(),
        );
        Ok((v1::DeleteSchemasResponse { versions }, self.change(records, self.counter(), description)?))
    }

    fn deletable(&self, request: &v1::DeleteSchemasRequest) -> Result<BTreeMap<i32, Version>, Refusal> {
        let (name, permanent) = (request.subject.as_str(), request.permanent);
        self.require_subject(name, true)?;
        let version = request.version.map(|number| self.version(name, number, permanent || number != LATEST));
        let (subject, version) = (shown(name), version.transpose()?.map(|it| it.version));
        let versions = self.state.versions(name, permanent);
        let chosen: BTreeMap<_, _> =
            versions.filter(|(number, _)| version.is_none_or(|it| it == *number)).collect();
        if chosen.is_empty() {
            return Err(RegistryRefusal::SoftDeleted { subject, version }.into());
        }
        if permanent && chosen.values().any(|it| !it.deleted) {
            return Err(RegistryRefusal::NotSoftDeleted { subject, version }.into());
        }
        Ok(chosen)
    }

    /// Adds a tombstone for each schema that these records leave without a version.
    pub(crate) fn remove_unused(&self, records: &mut Vec<Record>) {
        let (mut replaced, mut before, mut after) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for record in records.iter() {
            if let Record::Version(subject, number, new) = record {
                replaced.insert((subject.as_str(), *number));
                before.extend(self.state.version(subject, *number).map(|it| it.id));
                after.extend(new.map(|it| it.id));
            }
        }
        before
            .retain(|id| !after.contains(id) && self.state.uses(*id).all(|place| replaced.contains(&place)));
        records.extend(before.into_iter().map(|id| Record::Schema(id, None)));
    }
}
