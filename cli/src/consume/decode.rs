//! `--decode`: converts keys and values to JSON with their schemas.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_client::{Client, ErrorKind, Record};
use caudal_schema::{Format, Frame, KEY_SCHEMA_HEADER, Payload, Schema, SchemaId, VALUE_SCHEMA_HEADER};
use serde_json::Value;

use crate::context::tell;
use crate::failure::Failure;
use crate::schema::lookup::{self, JSON_BYTES_MAX, Layout};

/// Cached lookups. Binary keys can look like any number of ids.
const SCHEMAS_MAX: usize = 1000;

/// The newest versions that a value without an id may have, as in the broker's validation.
const VERSIONS_MAX: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Parts {
    Key,
    Value,
    Both,
}

/// Called before each request, which may take long or fail.
type Flush<'a> = &'a mut dyn FnMut() -> Result<(), Failure>;

/// The JSON, or why there is none. `None` is data that needs no decoding.
type Outcome = Option<Result<String, String>>;

pub(super) struct Decoder {
    client: Client,
    parts: Parts,
    schemas: BTreeMap<SchemaId, Result<Arc<Schema>, String>>,
    /// By topic, the ids to try if its values are binary and contain none.
    bound: BTreeMap<String, Option<Arc<[i32]>>>,
    /// The records that could not be decoded.
    pub(super) failures: u64,
}

impl Decoder {
    pub(super) fn new(client: Client, parts: Parts) -> Decoder {
        Decoder { client, parts, schemas: BTreeMap::new(), bound: BTreeMap::new(), failures: 0 }
    }

    /// The JSON of the key and the value. It fails only if the registry is unavailable, so that the record is read again later.
    pub(super) async fn decode(
        &mut self,
        record: &Record,
        flush: Flush<'_>,
    ) -> Result<[Option<String>; 2], Failure> {
        let (mut key, mut value) = (None, None);
        if let Some(bytes) = record.key.as_deref().filter(|_| self.parts != Parts::Value) {
            key = self.framed(record, bytes, KEY_SCHEMA_HEADER, flush).await?;
        }
        if let Some(bytes) = record.value.as_deref().filter(|_| self.parts != Parts::Key) {
            value = self.value(record, bytes, flush).await?;
        }
        self.failures += u64::from(key.iter().chain(&value).any(Result::is_err));
        let Record { topic, partition, offset, .. } = record;
        Ok([("key", key), ("value", value)].map(|(part, outcome)| {
            outcome?
                .map_err(|why| {
                    tell(&format!("error: {topic}:{partition}@{offset}: cannot decode the {part}: {why}"))
                })
                .ok()
        }))
    }

    async fn value(&mut self, record: &Record, bytes: &[u8], flush: Flush<'_>) -> Result<Outcome, Failure> {
        let (topic, mut error) = (&*record.topic, None);
        // The second attempt sees versions and settings that have changed meanwhile.
        for is_retry in [false, true] {
            if is_retry || !self.bound.contains_key(topic) {
                flush()?;
                self.bound.insert(topic.to_owned(), self.bound_ids(topic).await?);
            }
            let Some(ids) = self.bound[topic].clone() else { break };
            for (at, id) in ids.iter().enumerate() {
                match self.with(SchemaId::Number(*id), Payload::bare(bytes), flush).await? {
                    Ok(json) => return self.unambiguous(*id, json, &ids[at + 1..], bytes, flush).await,
                    Err(why) => error = error.or(Some(why)),
                }
            }
        }
        let error =
            error.or_else(|| str::from_utf8(bytes).is_err().then(|| "it has no schema id".to_owned()));
        Ok(self.framed(record, bytes, VALUE_SCHEMA_HEADER, flush).await?.or(error.map(Err)))
    }

    /// Avro has no field tags, so another version may read the same bytes into other fields.
    async fn unambiguous(
        &mut self,
        id: i32,
        json: String,
        others: &[i32],
        bytes: &[u8],
        flush: Flush<'_>,
    ) -> Result<Outcome, Failure> {
        if !matches!(self.schemas.get(&SchemaId::Number(id)), Some(Ok(it)) if it.format() == Format::Avro) {
            return Ok(Some(Ok(json)));
        }
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
        for other in others {
            let decoded = self.with(SchemaId::Number(*other), Payload::bare(bytes), flush).await?;
            if decoded.is_ok_and(|it| it != json && disagree(&parse(&it), &parse(&json))) {
                let why = format!("it has no schema id, and schemas {id} and {other} read it differently");
                return Ok(Some(Err(why)));
            }
        }
        Ok(Some(Ok(json)))
    }

    async fn bound_ids(&self, topic: &str) -> Result<Option<Arc<[i32]>>, Failure> {
        let (subject, Layout::Bare) = lookup::of_topic(&self.client, topic).await? else { return Ok(None) };
        let subject = self.client.schemas().subject(&subject, true).await?.subjects.pop();
        let mut versions = subject.unwrap_or_default().versions;
        versions.sort_by_key(|it| (it.deleted, -it.version));
        Ok(Some(versions.iter().take(VERSIONS_MAX).map(|it| it.id).collect()))
    }

    async fn framed(
        &mut self,
        record: &Record,
        bytes: &[u8],
        header: &str,
        flush: Flush<'_>,
    ) -> Result<Outcome, Failure> {
        let header = record.headers.iter().rfind(|it| it.key == header.as_bytes());
        match Frame::find(bytes, header.and_then(|it| it.value.as_deref())) {
            // A small 64-bit number looks like id 0.
            None | Some(Frame { id: SchemaId::Number(..1), .. }) => Ok(None),
            Some(Frame { id, payload }) => self.with(id, payload, flush).await.map(Some),
        }
    }

    async fn with(
        &mut self,
        id: SchemaId,
        payload: Payload<'_>,
        flush: Flush<'_>,
    ) -> Result<Result<String, String>, Failure> {
        if !self.schemas.contains_key(&id) {
            flush()?;
            let found = match id {
                SchemaId::Number(id) => self.client.schemas().by_id(id).await,
                SchemaId::Guid(guid) => self.client.schemas().by_guid(guid).await,
            };
            let parsed = match found {
                Ok(found) => lookup::parse(&found).map(Arc::new),
                Err(it) if matches!(it.kind(), ErrorKind::NotFound | ErrorKind::Denied) => {
                    Err(it.to_string())
                }
                Err(error) => return Err(Failure::from(error).about(format!("cannot look up {id}"))),
            };
            if self.schemas.len() == SCHEMAS_MAX {
                self.schemas.pop_last();
            }
            self.schemas.insert(id, parsed);
        }
        let schema = self.schemas[&id].clone();
        Ok(schema.and_then(|it| it.decode(payload, JSON_BYTES_MAX).map_err(|why| format!("{id}: {why}"))))
    }
}

/// Whether a field has different values. A renamed field does not count, nor does the wrapper of a union that has grown.
fn disagree(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            one.iter().any(|(name, value)| other.get(name).is_some_and(|it| disagree(value, it)))
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() != other.len() || one.iter().zip(other).any(|(one, other)| disagree(one, other))
        }
        (Value::Object(wrapper), bare) | (bare, Value::Object(wrapper)) => {
            wrapper.values().all(|it| disagree(it, bare))
        }
        _ => one != other,
    }
}
