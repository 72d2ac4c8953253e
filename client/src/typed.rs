//! Encodes and decodes `serde` types with the schemas of the registry.

mod attempts;
mod compound;
mod decoder;
mod deserializer;
mod finite;
mod names;
mod stored;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use caudal_schema::{Format, Layout, Payload, Reference, Schema, Writer};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::decoder::RecordDecoder;
use self::stored::Reader;
use crate::admin::schemas::{ResolvedSchema, SchemaRegistry};
use crate::client::Client;
use crate::config::invalid;
use crate::error::{Error, ErrorKind};
use crate::record::Record;

/// One version of a subject, which encodes values as Confluent's serializers do. Cheap to clone.
///
/// ```no_run
/// # use caudal_client::{Client, NewRecord, Producer, Record};
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Order {
///     id: i64,
///     note: Option<String>,
/// }
///
/// # async fn run(client: Client, producer: Producer, record: Record) -> Result<(), caudal_client::Error> {
/// let orders = client.schemas().for_topic("orders").await?;
/// let value = orders.encode(&Order { id: 17, note: None })?;
/// producer.send(NewRecord::to("orders").value(&value)).await?;
/// let order: Order = orders.decode(&record).await?;
/// # Ok(())
/// # }
/// ```
///
/// Fields have the schema's names. Bytes are `Vec<u8>`, and the symbols of enums are unit variants, strings or integers. Decimals
/// are decimal types or strings. Dates and times are RFC 3339 strings, as `chrono` and `jiff` serialize them, or in Avro also
/// integers in the schema's unit.
#[derive(Debug, Clone)]
pub struct RecordSchema {
    writer: Writer,
    subject: Arc<str>,
    version: i32,
    /// The application has chosen the version.
    is_pinned: bool,
    decoder: RecordDecoder,
}

impl SchemaRegistry {
    /// The latest schema of a topic's values: that of its `schema.subject`, or else of `TOPIC-value`. Nothing is registered.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] if the topic or the subject does not exist; `Denied`; or the registry is unavailable.
    pub async fn for_topic(&self, topic: &str) -> Result<RecordSchema, Error> {
        let (subject, layout) = layout_of(&self.client, topic).await?;
        self.load(&subject, None, layout).await
    }

    /// Like [`SchemaRegistry::for_topic`], but pins the version for which the application's types were written. They then keep
    /// working after a restart, even if a later version has renamed their fields.
    ///
    /// # Errors
    /// See [`SchemaRegistry::for_topic`]. `NotFound` also if the version does not exist.
    pub async fn for_topic_version(&self, topic: &str, version: i32) -> Result<RecordSchema, Error> {
        let (subject, layout) = layout_of(&self.client, topic).await?;
        self.load(&subject, Some(version), layout).await
    }

    /// A version of any subject, or its latest one, such as that of a topic's keys. What it encodes has a schema id.
    ///
    /// # Errors
    /// See [`SchemaRegistry::for_topic`].
    pub async fn for_subject(&self, subject: &str, version: Option<i32>) -> Result<RecordSchema, Error> {
        self.load(subject, version, Layout::Framed).await
    }

    /// Decodes the keys and values of any topic.
    pub fn decoder(&self) -> RecordDecoder {
        RecordDecoder::new(self.client.clone())
    }

    async fn load(&self, subject: &str, version: Option<i32>, layout: Layout) -> Result<RecordSchema, Error> {
        let found = self.by_subject(subject, version).await.map_err(|error| match error.kind() {
            ErrorKind::NotFound => {
                error.followed_by("register the schema first, for example with `caudal schema register`")
            }
            _ => error,
        })?;
        let schema = parse(&found).map_err(|error| error.about(format_args!("subject {subject}")))?;
        Ok(RecordSchema {
            writer: Writer::new(schema, found.schema.id, layout),
            subject: subject.into(),
            version: found.version.map_or(0, |it| it.version),
            is_pinned: version.is_some(),
            decoder: self.decoder(),
        })
    }
}

impl RecordSchema {
    /// The schema's id.
    pub fn id(&self) -> i32 {
        self.writer.id
    }

    /// The version in its subject.
    pub fn version(&self) -> i32 {
        self.version
    }

    /// Selects another Protobuf message type than the first one.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if the schema has no such message, or if its records have no schema id that could select one.
    pub fn message(mut self, name: &str) -> Result<RecordSchema, Error> {
        if (self.writer.schema.format(), self.writer.layout) != (Format::Protobuf, Layout::Framed) {
            return Err(invalid("only Protobuf records with a schema id can have another message type"));
        }
        self.writer.schema.message_indexes(Some(name)).map_err(|why| invalid(why.to_string()))?;
        self.writer.message = Some(name.to_owned());
        Ok(self)
    }

    /// The bytes of a key or a value. Times are truncated to the unit of their field.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if the value does not match the schema, or contains NaN or infinity. The message names the field.
    pub fn encode<T: Serialize + ?Sized>(&self, value: &T) -> Result<Vec<u8>, Error> {
        finite::check(value).map_err(|why| self.mismatch(&why))?;
        let json = serde_json::to_vec(value).map_err(|why| self.mismatch(&why))?;
        self.writer.encode_typed(&json).map_err(|why| self.mismatch(&why))
    }

    /// Like [`RecordSchema::encode`], for a value that generated code, such as that of `prost`, has already encoded.
    ///
    /// # Errors
    /// See [`RecordSchema::encode`].
    pub fn frame(&self, encoded: &[u8]) -> Result<Vec<u8>, Error> {
        self.writer.frame(encoded).map_err(|why| self.mismatch(&why))
    }

    /// A record's value, with this version as the reader's schema. Protobuf fields match by number, and Avro fields by name or
    /// alias. A field that the record lacks gets this version's default. Use an `Option` for tombstones.
    ///
    /// # Errors
    /// See [`RecordDecoder::value`].
    pub async fn decode<T: DeserializeOwned>(&self, record: &Record) -> Result<T, Error> {
        self.decoder.read_value(record, Some(self.reader())).await
    }

    /// Like [`RecordSchema::decode`], for a record's key, if this is a schema of keys.
    ///
    /// # Errors
    /// See [`RecordDecoder::value`].
    pub async fn decode_key<T: DeserializeOwned>(&self, record: &Record) -> Result<T, Error> {
        self.decoder.read_key(record, Some(self.reader())).await
    }

    fn reader(&self) -> Reader<'_> {
        Reader { schema: &self.writer.schema, layout: self.writer.layout, is_pinned: self.is_pinned }
    }

    /// The inverse of [`RecordSchema::frame`]: a record's value without its schema id and its message indexes.
    ///
    /// # Errors
    /// As [`RecordDecoder::value`]. A tombstone is invalid, and so is a record of another format or type than this schema's.
    pub async fn payload(&self, record: &Record) -> Result<Bytes, Error> {
        let value = record.value.as_ref().ok_or_else(|| invalid("the record has no value"))?;
        let Writer { schema: own, layout, message, .. } = &self.writer;
        match layout {
            Layout::Bare => return Ok(value.clone()),
            Layout::Json => {
                return Ok(own.encode(value, None).map_err(|why| self.mismatch(&why))?.bytes.into());
            }
            Layout::Framed => {}
        }
        let (schema, payload) = self.decoder.writer_of(record, value).await?;
        let indexes = own.message_indexes(message.as_deref()).map_err(|why| self.mismatch(&why))?;
        let wanted = own.record_name(Payload { message_indexes: Some(&indexes), bytes: &[] });
        let found = schema.record_name(payload);
        if (schema.format(), found) != (own.format(), wanted) {
            return Err(self.mismatch(&format_args!(
                "it is a {} record of type {}",
                schema.format(),
                found.unwrap_or("?")
            )));
        }
        Ok(value.slice_ref(schema.body(payload).map_err(|why| self.mismatch(&why))?))
    }

    fn mismatch(&self, why: &dyn std::fmt::Display) -> Error {
        invalid(format!("the value does not match {}@{}: {why}", self.subject, self.version))
    }
}

/// An import may have kept a schema that this release cannot parse.
fn parse(resolved: &ResolvedSchema) -> Result<Arc<Schema>, Error> {
    let definition = &resolved.schema.definition;
    let format = Format::from_name(&definition.format);
    let format = format.ok_or_else(|| invalid(format!("unknown schema type {}", definition.format)))?;
    let references: Vec<_> =
        resolved.dependencies.iter().map(|(name, text)| Reference { name, text }).collect();
    Schema::parse(format, &definition.text, &references).map(Arc::new).map_err(|why| invalid(why.to_string()))
}

/// The subject and the layout of a topic's values.
async fn layout_of(client: &Client, topic: &str) -> Result<(String, Layout), Error> {
    let described = client.admin().describe_topics(&[topic]).await?.pop().map(|(_, it)| it).transpose()?;
    let settings = described.map(|topic| topic.configs).unwrap_or_default();
    Ok(Layout::of_topic(topic, |key| settings.iter().find(|it| it.key == key).map(|it| it.value.as_str())))
}
