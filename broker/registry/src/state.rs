//! The registry in memory: what the records of its log add up to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use caudal_broker_base::refusal::RegistryRefusal;
use caudal_broker_state::limits::SCHEMA_IDS_SKIPPED;
use caudal_proto::{batch, v1};
use caudal_schema::SchemaId;
use prost::Message;

use crate::cache::Cache;
use crate::limits::ENTRY_BYTES;
use crate::parse::Digests;
use crate::record::{Counter, Record, SchemaValue, Version, schema_bytes};

pub(crate) type Guid = [u8; 16];

/// Identifies a definition. It is also the GUID of a schema, unless an import brings another one.
pub(crate) fn digest_of(definition: &v1::SchemaDefinition) -> Guid {
    let hash = digest(&SHA256, &definition.encode_to_vec());
    std::array::from_fn(|at| hash.as_ref()[at])
}

pub struct Stored {
    pub id: i32,
    pub guid: [u8; 16],
    pub definition: v1::SchemaDefinition,
    pub(crate) digest: Guid,
    pub(crate) is_imported: bool,
    pub(crate) parsed_digests: OnceLock<Digests>,
    /// Why it does not compile, once that has been tried with all of its references.
    pub(crate) compile_error: OnceLock<Option<String>>,
}

impl Stored {
    pub(crate) fn to_wire(&self) -> v1::RegisteredSchema {
        v1::RegisteredSchema {
            id: self.id,
            guid: self.guid.to_vec().into(),
            definition: Some(self.definition.clone()),
        }
    }
}

#[derive(Clone, Default)]
pub(crate) struct Subject {
    versions: BTreeMap<i32, Version>,
    /// The id and the number of each version that is not soft-deleted.
    live: BTreeSet<(i32, i32)>,
}

/// A clone shares its schemas and subjects with the original.
#[derive(Clone, Default)]
pub struct State {
    pub(crate) schemas: BTreeMap<i32, Arc<Stored>>,
    /// Each schema under its GUID and its digest.
    guids: BTreeSet<(Guid, i32)>,
    pub(crate) subjects: BTreeMap<Arc<str>, Arc<Subject>>,
    /// The id, subject and number of every version.
    uses: BTreeSet<(i32, Arc<str>, i32)>,
    /// The subject and number of every version to which a schema refers, and that schema's id.
    references: Arc<BTreeSet<(String, i32, i32)>>,
    /// By subject; those of the registry have the empty name.
    pub(crate) settings: Arc<BTreeMap<String, v1::SchemaSettings>>,
    counter: Counter,
    /// The offset after the last counter.
    counter_end: i64,
    end: i64,
    bytes: usize,
    pub(crate) cache: Arc<Cache>,
}

impl State {
    pub fn new(cache_bytes: usize) -> State {
        State { cache: Arc::new(Cache::new(cache_bytes)), ..State::default() }
    }

    /// Applies the log from [`State::end`] up to `next`. Returns whether each of those offsets had a record.
    ///
    /// # Errors
    /// A record cannot be decoded.
    pub fn apply(&mut self, batches: &[Bytes], next: i64) -> Result<bool, RegistryRefusal> {
        let (from, mut count) = (self.end, 0);
        let unreadable = || RegistryRefusal::Unavailable {
            why: format!("its log has an invalid record after offset {from}"),
        };
        for batch in
            batches.iter().filter(|it| !batch::Header::parse(it).is_ok_and(|header| header.count == 0))
        {
            for record in batch::records(batch, batch::INFLATE_BYTES_MAX).map_err(|_| unreadable())? {
                let record = record.map_err(|_| unreadable())?;
                if record.offset >= from {
                    let decoded = record.key.and_then(|key| Record::decode(&key, record.value.as_deref()));
                    self.put(record.offset, decoded.ok_or_else(unreadable)?);
                    count += 1;
                }
            }
        }
        self.end = next;
        Ok(from + count == next)
    }

    fn put(&mut self, offset: i64, record: Record) {
        self.bytes = self.bytes.saturating_add_signed(self.growth(&record));
        match record {
            Record::Schema(id, value) => self.put_schema(id, value),
            Record::Version(subject, number, version) => self.put_version(subject.into(), number, version),
            Record::Settings(subject, Some(it)) => {
                drop(Arc::make_mut(&mut self.settings).insert(subject, it))
            }
            Record::Settings(subject, None) => drop(Arc::make_mut(&mut self.settings).remove(&subject)),
            Record::Counter(counter) => (self.counter, self.counter_end) = (counter, offset + 1),
        }
    }

    fn put_schema(&mut self, id: i32, value: Option<SchemaValue>) {
        if let Some(old) = self.schemas.remove(&id) {
            self.guids.remove(&(old.guid, id));
            self.guids.remove(&(old.digest, id));
            for it in &old.definition.references {
                Arc::make_mut(&mut self.references).remove(&(it.subject.clone(), it.version, id));
            }
            self.cache = self.cache.emptied();
        }
        let Some(SchemaValue { definition, guid, is_imported }) = value else { return };
        let digest = digest_of(&definition);
        let guid = guid.try_into().unwrap_or(digest);
        self.guids.extend([(guid, id), (digest, id)]);
        for it in &definition.references {
            Arc::make_mut(&mut self.references).insert((it.subject.clone(), it.version, id));
        }
        let stored = Stored {
            id,
            guid,
            definition,
            digest,
            is_imported,
            parsed_digests: OnceLock::new(),
            compile_error: OnceLock::new(),
        };
        self.schemas.insert(id, Arc::new(stored));
    }

    fn put_version(&mut self, name: Arc<str>, number: i32, version: Option<Version>) {
        let subject = Arc::make_mut(self.subjects.entry(Arc::clone(&name)).or_default());
        if let Some(old) = subject.versions.remove(&number) {
            subject.live.remove(&(old.id, number));
            self.uses.remove(&(old.id, Arc::clone(&name), number));
            if version.is_none_or(|new| new.id != old.id) {
                // A parsed schema may refer to it.
                self.cache = self.cache.emptied();
            }
        }
        if let Some(version) = version {
            subject.versions.insert(number, version);
            subject.live.extend((!version.deleted).then_some((version.id, number)));
            self.uses.insert((version.id, name, number));
        } else if subject.versions.is_empty() {
            self.subjects.remove(&name);
        }
    }

    /// By how much a record changes [`State::bytes`].
    pub(crate) fn growth(&self, record: &Record) -> isize {
        let entry = |name: &str, exists: bool| if exists { ENTRY_BYTES + name.len() } else { 0 };
        let (before, after) = match record {
            Record::Schema(id, value) => (
                self.schemas.get(id).map_or(0, |it| schema_bytes(&it.definition)),
                value.as_ref().map_or(0, |it| schema_bytes(&it.definition)),
            ),
            Record::Version(name, number, value) => {
                (entry(name, self.version(name, *number).is_some()), entry(name, value.is_some()))
            }
            Record::Settings(name, value) => {
                (entry(name, self.settings.contains_key(name)), entry(name, value.is_some()))
            }
            Record::Counter(_) => (0, 0),
        };
        after.cast_signed() - before.cast_signed()
    }

    /// The offset up to which the log has been applied.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// How much of the registry's capacity is in use.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// How much of it a subject uses. A shared schema counts for each of its versions.
    pub(crate) fn subject_bytes(&self, subject: &str) -> usize {
        let schemas = self.versions(subject, true).filter_map(|(_, version)| self.schemas.get(&version.id));
        schemas.map(|schema| ENTRY_BYTES + schema_bytes(&schema.definition)).sum()
    }

    /// Whether it has a version, even a soft-deleted one.
    pub fn has_subject(&self, subject: &str) -> bool {
        self.subjects.contains_key(subject)
    }

    pub fn is_following(&self) -> bool {
        self.counter.following
    }

    /// No id above this one can have been assigned. A log that does not end with a counter has lost its last records.
    pub(crate) fn highest_id(&self, floor: i32) -> i32 {
        let lost = if self.counter_end == self.end { 0 } else { SCHEMA_IDS_SKIPPED };
        self.counter.highest_id.max(floor).saturating_add(lost)
    }

    pub(crate) fn version(&self, subject: &str, number: i32) -> Option<Version> {
        self.subjects.get(subject)?.versions.get(&number).copied()
    }

    /// In ascending order. `deleted` includes soft-deleted versions.
    pub(crate) fn versions<'a>(
        &'a self,
        subject: &str,
        deleted: bool,
    ) -> impl DoubleEndedIterator<Item = (i32, Version)> + use<'a> {
        let all = self.subjects.get(subject).into_iter().flat_map(|subject| &subject.versions);
        all.filter(move |(_, version)| deleted || !version.deleted)
            .map(|(number, version)| (*number, *version))
    }

    /// The subject and number of each version with this schema, including soft-deleted ones.
    pub(crate) fn uses(&self, id: i32) -> impl Iterator<Item = (&str, i32)> {
        let later = self.uses.range((id, Arc::<str>::default(), i32::MIN)..);
        later.take_while(move |(other, ..)| *other == id).map(|(_, subject, number)| (&**subject, *number))
    }

    /// Imports can give one schema, and so one GUID, several ids.
    pub(crate) fn ids(&self, id: SchemaId) -> impl Iterator<Item = i32> {
        let (number, by_guid) = match id {
            SchemaId::Number(number) => (Some(number).filter(|it| self.schemas.contains_key(it)), None),
            SchemaId::Guid(guid) => (None, Some(self.guids.range((guid, i32::MIN)..=(guid, i32::MAX)))),
        };
        number.into_iter().chain(by_guid.into_iter().flatten().map(|(_, id)| *id))
    }

    /// A schema is unknown until an import has also written its version.
    pub fn id_of(&self, id: SchemaId) -> Option<i32> {
        self.ids(id).find(|id| self.uses(*id).next().is_some())
    }

    /// `None` unless it is a version of the subject that is not soft-deleted.
    pub fn id_in_subject(&self, subject: &str, id: SchemaId) -> Option<i32> {
        let live = &self.subjects.get(subject)?.live;
        self.ids(id).find(|id| live.range((*id, i32::MIN)..=(*id, i32::MAX)).next().is_some())
    }

    /// The schemas of the versions that are not soft-deleted, oldest first.
    pub fn live_ids<'a>(&'a self, subject: &str) -> impl DoubleEndedIterator<Item = i32> + use<'a> {
        self.versions(subject, false).map(|(_, version)| version.id)
    }

    pub(crate) fn stored(&self, id: i32) -> Result<&Stored, RegistryRefusal> {
        self.schemas.get(&id).map(Arc::as_ref).ok_or_else(|| self.unknown(SchemaId::Number(id)))
    }

    pub(crate) fn unknown(&self, id: SchemaId) -> RegistryRefusal {
        match self.is_following() {
            true => RegistryRefusal::Unavailable {
                why: format!("it follows another registry, and has not copied {id} yet: try again"),
            },
            false => RegistryRefusal::UnknownSchema { schema: id.to_string() },
        }
    }

    /// The references to a subject: the version, and the schema that refers to it.
    pub(crate) fn references_to(&self, subject: &str) -> impl Iterator<Item = (i32, i32)> {
        let range = (subject.to_owned(), i32::MIN, i32::MIN)..=(subject.to_owned(), i32::MAX, i32::MAX);
        self.references.range(range).map(|(_, version, id)| (*version, *id))
    }

    /// The schemas that refer to one version.
    pub(crate) fn referrers(&self, subject: &str, number: i32) -> impl Iterator<Item = i32> {
        let range = (subject.to_owned(), number, i32::MIN)..=(subject.to_owned(), number, i32::MAX);
        self.references.range(range).map(|(.., id)| *id)
    }
}
