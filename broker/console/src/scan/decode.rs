//! Converts keys and values to JSON, with the schemas that the user may read.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use caudal_broker_api::RequestContext;
use caudal_broker_api::topics::Topic;
use caudal_proto::batch::Record;
use caudal_proto::v1;
use caudal_proto::v1::get_schema_request::Schema as Lookup;
use caudal_schema::{
    Format, Frame, JsonForm, KEY_SCHEMA_HEADER, Schema, SchemaId, VALUE_SCHEMA_HEADER, decode_bare,
};
use http::StatusCode;
use tokio::runtime::Handle;
use tokio::time::timeout;

use crate::limits::{
    BOUND_VERSIONS, DECODED_BYTES_MAX, DECODED_PAGE_BYTES, FAILED_LOOKUPS_MAX, SCAN_MS, SCHEMA_WAIT,
    SCHEMAS_PER_SCAN,
};
use crate::reply::Failure;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Key,
    Value,
}

impl Part {
    pub(super) fn of(self, record: &Record) -> Option<&[u8]> {
        if self == Part::Key { record.key.as_deref() } else { record.value.as_deref() }
    }
}

pub(crate) struct Json {
    pub id: i32,
    pub format: Format,
    pub text: String,
}

/// The JSON, or why there is none. `None` if the data refers to no schema.
pub(crate) type Decoded = Option<Result<Json, String>>;

#[derive(Default)]
struct Lookups {
    results: BTreeMap<SchemaId, Result<(i32, Arc<Schema>), String>>,
    failures: usize,
}

/// Serves one scan. Its methods block, so they must run on a thread of the blocking pool.
pub(super) struct Decoder {
    context: RequestContext,
    runtime: Handle,
    /// The schemas to try if the topic's values contain no id, or why they are unknown.
    bound: Option<Result<Vec<i32>, Failure>>,
    /// By part, because binary keys that look like ids must not use up the lookups for values.
    lookups: Mutex<[Lookups; 2]>,
    /// The keys and values that a search could not decode.
    unsearched: AtomicU64,
    /// A schema is unknown only because the registry was unavailable.
    missed_registry: AtomicBool,
}

impl Decoder {
    /// `None` if the cluster has no schemas.
    pub(super) async fn for_topic(context: &RequestContext, topic: &Topic) -> Option<Decoder> {
        if !context.has_schemas() {
            return None;
        }

        // Binary values without an id are decoded with the topic's subject.
        let validation = topic.config.validation;
        let subject = topic.describe().into_iter().find(|(key, _)| *key == "schema.subject");
        let bound = match subject.filter(|_| validation.is_bound && !validation.is_json) {
            Some((_, subject)) => Some(newest_ids(context, subject.value).await),
            None => None,
        };

        Some(Decoder {
            context: context.clone(),
            runtime: Handle::current(),
            bound,
            lookups: Mutex::default(),
            unsearched: AtomicU64::new(0),
            missed_registry: AtomicBool::new(false),
        })
    }

    /// The text to search instead of the stored bytes.
    pub(super) fn searchable(&self, record: &Record, part: Part) -> Option<String> {
        let decoded = self.decode(record, part, true)?;
        self.unsearched.fetch_add(decoded.is_err().into(), Ordering::Relaxed);
        decoded.ok().map(|json| json.text)
    }

    pub(super) fn unsearched(&self) -> u64 {
        self.unsearched.load(Ordering::Relaxed)
    }

    pub(super) fn has_missed_the_registry(&self) -> bool {
        self.missed_registry.load(Ordering::Relaxed)
    }

    /// Notes a failed request to the registry, and returns its message.
    fn note(&self, failure: &Failure) -> String {
        self.missed_registry.fetch_or(failure.status == StatusCode::SERVICE_UNAVAILABLE, Ordering::Relaxed);
        failure.message.clone()
    }

    /// The key and the value of each record, within a budget of bytes and time.
    pub(super) fn page(&self, records: &[(i32, Record)]) -> Vec<[Decoded; 2]> {
        let (clock, mut bytes) = (self.context.clock(), 0);
        let deadline_us = clock.micros() + 1000 * SCAN_MS;
        let decoded = records.iter().map(|(_, record)| {
            let has_budget = bytes < DECODED_PAGE_BYTES && clock.micros() < deadline_us;
            let parts = [Part::Key, Part::Value].map(|part| self.decode(record, part, has_budget));
            bytes += parts.iter().flatten().flatten().map(|json| json.text.len()).sum::<usize>();
            parts
        });
        decoded.collect()
    }

    fn decode(&self, record: &Record, part: Part, has_budget: bool) -> Decoded {
        let bytes = part.of(record)?;
        let name = if part == Part::Key { KEY_SCHEMA_HEADER } else { VALUE_SCHEMA_HEADER };
        let header =
            record.headers.iter().filter(|(it, _)| *it == name.as_bytes()).last().and_then(|it| it.1);
        // A small 64-bit number looks like id 0.
        let framed = Frame::find(bytes, header.as_deref()).filter(|it| it.id > SchemaId::Number(0));
        let bound = self.bound.as_ref().filter(|_| part == Part::Value);
        if bound.is_none() && framed.is_none() {
            return None;
        }
        if !has_budget {
            return Some(Err("the page has reached its limit of size or time; open the record".to_owned()));
        }
        let framed = || framed.map(|frame| self.convert(frame, part));
        match bound {
            // The topic may have had ids before it got its subject.
            Some(ids) => {
                Some(self.convert_bare(ids, bytes).or_else(|why| framed().and_then(Result::ok).ok_or(why)))
            }
            None => framed(),
        }
    }

    fn convert_bare(&self, ids: &Result<Vec<i32>, Failure>, bytes: &[u8]) -> Result<Json, String> {
        let ids = ids.as_ref().map_err(|failure| self.note(failure))?;
        let schemas = ids.iter().map(|id| self.schema(SchemaId::Number(*id), Part::Value));
        let (versions, failures): (Vec<_>, Vec<_>) = schemas.partition(Result::is_ok);
        let versions: Vec<_> = versions.into_iter().flatten().collect();
        let decoded = decode_bare(&versions, bytes, JsonForm::text(DECODED_BYTES_MAX));
        let (id, text) = decoded.map_err(|why| failures.into_iter().find_map(Result::err).unwrap_or(why))?;
        Ok(Json { id, format: self.schema(SchemaId::Number(id), Part::Value)?.1.format(), text })
    }

    fn convert(&self, frame: Frame<'_>, part: Part) -> Result<Json, String> {
        let (id, schema) = self.schema(frame.id, part)?;
        let text =
            schema.decode(frame.payload, DECODED_BYTES_MAX).map_err(|why| format!("schema {id}: {why}"))?;
        Ok(Json { id, format: schema.format(), text })
    }

    fn schema(&self, id: SchemaId, part: Part) -> Result<(i32, Arc<Schema>), String> {
        let lookups = &mut self.lookups.lock().unwrap_or_else(PoisonError::into_inner)[part as usize];
        if let Some(result) = lookups.results.get(&id) {
            return result.clone();
        }
        if lookups.failures >= FAILED_LOOKUPS_MAX {
            return Err(format!(
                "{id} was not looked up, because other lookups have failed; open the record"
            ));
        }
        let lookup = match id {
            SchemaId::Number(id) => Lookup::Id(id),
            SchemaId::Guid(guid) => Lookup::Guid(guid.to_vec().into()),
        };
        let request = v1::GetSchemaRequest { schema: Some(lookup), ..Default::default() };
        let response =
            self.runtime.block_on(async { timeout(SCHEMA_WAIT, self.context.parsed_schema(request)).await });
        let (result, failures) = match response {
            Ok(Ok(found)) => (Ok(found), 0),
            Ok(Err(failed)) => (Err(self.note(&failed.into())), 1),
            Err(_) => (Err(self.note(&unavailable())), FAILED_LOOKUPS_MAX),
        };
        lookups.failures += failures;
        if lookups.results.len() == SCHEMAS_PER_SCAN {
            lookups.results.pop_first();
        }
        lookups.results.insert(id, result.clone());
        result
    }
}

fn unavailable() -> Failure {
    Failure::new(StatusCode::SERVICE_UNAVAILABLE, "the schema registry is unavailable")
}

async fn newest_ids(context: &RequestContext, name: String) -> Result<Vec<i32>, Failure> {
    let listed =
        timeout(SCHEMA_WAIT, context.list_subjects(v1::ListSubjectsRequest { name, deleted: true })).await;
    let mut listed = listed.map_err(|_| unavailable())??;
    let absent = || Failure::new(StatusCode::NOT_FOUND, "the topic's subject does not exist");
    let mut versions = listed.subjects.pop().ok_or_else(absent)?.versions;
    versions.sort_by_key(|it| (it.deleted, -it.version));
    Ok(versions.iter().take(BOUND_VERSIONS).map(|it| it.id).collect())
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decoder").finish_non_exhaustive()
    }
}
