//! Finds the schema with which a record was written, and decodes the record.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use caudal_schema::limits::BARE_VERSIONS_MAX;
use caudal_schema::value::Value;
use caudal_schema::{
    Format, Frame, Invalid, KEY_SCHEMA_HEADER, Layout, Payload, Schema, SchemaId, VALUE_SCHEMA_HEADER,
    read_bare,
};
use serde::de::DeserializeOwned;

use super::stored::{self, Reader};
use super::{layout_of, parse};
use crate::client::Client;
use crate::clock;
use crate::config::invalid;
use crate::error::{Error, ErrorKind};
use crate::record::Record;

/// Cached lookups. Binary keys can look like any number of ids.
const SCHEMAS_MAX: usize = 1000;

/// How long a lookup that has failed for a missing schema or permission is not repeated.
const FAILURE_KEPT: Duration = Duration::from_secs(10);

/// The JSON of one key or value may be four times as large as the largest record.
const JSON_BYTES_MAX: usize = 64 << 20;

/// Converts a payload with the schema that wrote it.
type Convert<'a, T> = fn(&Arc<Schema>, Payload<'a>) -> Result<T, Invalid>;

/// The ids and schemas to try for values without an id, newest first.
type Versions = Arc<[(i32, Arc<Schema>)]>;

/// Decodes keys and values with the schemas that wrote them, which it caches. Clones share the cache.
///
/// It reads Confluent's prefix, schema ids in headers, the values of topics with `schema.subject`, and plain JSON.
#[derive(Clone)]
pub struct RecordDecoder {
    client: Client,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    /// Each result with the time of its lookup.
    schemas: BTreeMap<SchemaId, (Result<Arc<Schema>, Error>, Instant)>,
    /// By topic; `None` if its values have ids or are JSON.
    bare: BTreeMap<Arc<str>, Option<Versions>>,
}

impl RecordDecoder {
    pub(super) fn new(client: Client) -> RecordDecoder {
        RecordDecoder { client, cache: Arc::default() }
    }

    /// A record's value. There is no reader schema, so renamed and added fields are not resolved as they are by
    /// [`RecordSchema::decode`](super::RecordSchema::decode). A null value, as in a tombstone, needs an `Option`.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if the record is bad: its schema is unknown, or it does not match that schema or `T`. Any other
    /// kind is no fault of the record, so try it again later: the registry is unavailable, or a permission is missing.
    pub async fn value<T: DeserializeOwned>(&self, record: &Record) -> Result<T, Error> {
        self.read_value(record, None).await
    }

    /// A record's key. One without a schema is read as JSON, or else as plain text.
    ///
    /// # Errors
    /// See [`RecordDecoder::value`].
    pub async fn key<T: DeserializeOwned>(&self, record: &Record) -> Result<T, Error> {
        self.read_key(record, None).await
    }

    /// A record's value as `caudal consume --decode` prints it; `None` if it is null, or is text without a schema.
    ///
    /// # Errors
    /// See [`RecordDecoder::value`].
    pub async fn value_json(&self, record: &Record) -> Result<Option<String>, Error> {
        self.decode_value(record, to_json).await
    }

    /// A record's key as JSON; `None` if it refers to no schema.
    ///
    /// # Errors
    /// See [`RecordDecoder::value`].
    pub async fn key_json(&self, record: &Record) -> Result<Option<String>, Error> {
        self.framed(record.key.as_deref(), record.header(KEY_SCHEMA_HEADER), to_json).await
    }

    pub(super) async fn read_value<T: DeserializeOwned>(
        &self,
        record: &Record,
        reader: Option<Reader<'_>>,
    ) -> Result<T, Error> {
        let value = match self.decode_value(record, checked).await {
            Ok(Some((writer, payload))) => stored::with_schema(&writer, payload, reader),
            Ok(None) => stored::json(record.value.as_deref(), reader),
            Err(error) => return Err(locate(error, "value", record)),
        };
        value.map_err(|why| locate(invalid(why.to_string()), "value", record))
    }

    pub(super) async fn read_key<T: DeserializeOwned>(
        &self,
        record: &Record,
        reader: Option<Reader<'_>>,
    ) -> Result<T, Error> {
        let key = match self.framed(record.key.as_deref(), record.header(KEY_SCHEMA_HEADER), checked).await {
            Ok(Some((writer, payload))) => stored::with_schema(&writer, payload, reader),
            Ok(None) => stored::plain_key(record.key.as_deref()),
            Err(error) => return Err(locate(error, "key", record)),
        };
        key.map_err(|why| locate(invalid(why.to_string()), "key", record))
    }

    async fn decode_value<'a, T>(
        &self,
        record: &'a Record,
        convert: Convert<'a, T>,
    ) -> Result<Option<T>, Error> {
        let Some(bytes) = record.value.as_deref() else { return Ok(None) };
        let mut error = None;
        // The second attempt sees versions and settings that have changed meanwhile.
        for is_retry in [false, true] {
            let Some(versions) = self.bare_versions(&record.topic, is_retry).await? else { break };
            match read_bare(&versions, bytes, |schema| convert(schema, Payload::bare(bytes))) {
                Ok((_, value)) => return Ok(Some(value)),
                Err(why) => error = Some(why),
            }
        }
        let header = record.header(VALUE_SCHEMA_HEADER);
        match (self.framed(Some(bytes), header, convert).await, error) {
            (Ok(None), Some(why)) => Err(invalid(why)),
            // The topic may have had ids before it got its subject, but a value can also look like one by chance.
            (Err(error), Some(why)) if error.kind() == ErrorKind::Invalid => Err(invalid(why)),
            (Ok(None), None) if str::from_utf8(bytes).is_err() => Err(invalid("it has no schema id")),
            (decoded, _) => decoded,
        }
    }

    async fn bare_versions(&self, topic: &Arc<str>, is_retry: bool) -> Result<Option<Versions>, Error> {
        if let Some(known) = self.cache().bare.get(topic).filter(|_| !is_retry) {
            return Ok(known.clone());
        }
        let mut found = None;
        if let (subject, Layout::Bare) = layout_of(&self.client, topic).await? {
            let subject = self.client.schemas().including_deleted().subject(&subject).await?.subjects.pop();
            let (mut versions, mut schemas) = (subject.unwrap_or_default().versions, Vec::new());
            versions.sort_by_key(|it| (it.deleted, -it.version));
            for version in versions.iter().take(BARE_VERSIONS_MAX) {
                match self.schema(SchemaId::Number(version.id)).await {
                    Ok(schema) => schemas.push((version.id, schema)),
                    // The broker cannot use such a version either.
                    Err(error) if error.kind() == ErrorKind::Invalid => {}
                    Err(error) => return Err(error),
                }
            }
            found = Some(schemas.into());
        }
        self.cache().bare.insert(topic.clone(), found.clone());
        Ok(found)
    }

    async fn framed<'a, T>(
        &self,
        bytes: Option<&'a [u8]>,
        header: Option<&'a [u8]>,
        convert: Convert<'a, T>,
    ) -> Result<Option<T>, Error> {
        let Some(Frame { id, payload }) = bytes.and_then(|bytes| find_frame(bytes, header)) else {
            return Ok(None);
        };
        let decoded = convert(&self.schema(id).await?, payload);
        decoded.map(Some).map_err(|why| invalid(format!("{id}: {why}")))
    }

    /// The schema that a value names, and the rest of the value.
    pub(super) async fn writer_of<'a>(
        &self,
        record: &'a Record,
        value: &'a [u8],
    ) -> Result<(Arc<Schema>, Payload<'a>), Error> {
        let frame = find_frame(value, record.header(VALUE_SCHEMA_HEADER));
        let Frame { id, payload } = frame.ok_or_else(|| invalid("the value has no schema id"))?;
        Ok((self.schema(id).await?, payload))
    }

    async fn schema(&self, id: SchemaId) -> Result<Arc<Schema>, Error> {
        if let Some((result, at)) = self.cache().schemas.get(&id)
            && (result.is_ok() || clock::now() < *at + FAILURE_KEPT)
        {
            return result.clone();
        }
        let found = match id {
            SchemaId::Number(id) => self.client.schemas().by_id(id).await,
            SchemaId::Guid(guid) => self.client.schemas().by_guid(guid).await,
        };
        let result = match found {
            Ok(found) => parse(&found),
            Err(error) if error.kind() == ErrorKind::NotFound => Err(error.of_kind(ErrorKind::Invalid)),
            Err(error) if error.kind() == ErrorKind::Denied => Err(error.with("schema", id)),
            Err(error) => return Err(error.about(format_args!("cannot look up {id}"))),
        };
        let schemas = &mut self.cache().schemas;
        if schemas.len() >= SCHEMAS_MAX {
            schemas.pop_last();
        }
        schemas.insert(id, (result.clone(), clock::now()));
        result
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A small 64-bit number looks like id 0, which no schema has.
fn find_frame<'a>(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Frame<'a>> {
    Frame::find(bytes, header).filter(|frame| frame.id > SchemaId::Number(0))
}

fn to_json(schema: &Arc<Schema>, payload: Payload<'_>) -> Result<String, Invalid> {
    schema.decode(payload, JSON_BYTES_MAX)
}

/// Only selects the schema. The application's type need not be `Send`, so it is built after the last lookup.
fn checked<'a>(schema: &Arc<Schema>, payload: Payload<'a>) -> Result<(Arc<Schema>, Payload<'a>), Invalid> {
    // A JSON document can be read even if it breaks its schema's rules.
    match schema.format() {
        Format::Json => _ = Value::from_json(payload.bytes)?,
        Format::Avro | Format::Protobuf => schema.validate(payload)?,
    }
    Ok((schema.clone(), payload))
}

fn locate(error: Error, part: &str, record: &Record) -> Error {
    let Record { topic, partition, offset, .. } = record;
    error.about(format_args!("cannot decode the {part} in {topic}:{partition} at offset {offset}"))
}

impl fmt::Debug for RecordDecoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordDecoder").finish_non_exhaustive()
    }
}
