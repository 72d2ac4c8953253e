//! Writes stored records as JSON documents, and decodes those that have a schema.

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::schemas::RecordReader;
use caudal_broker_api::topics::Topic;
use caudal_display::json_text::embeddable;
use caudal_display::record::write_document;
use caudal_proto::{batch, record_id, v1};
use caudal_schema::{JsonForm, KEY_SCHEMA_HEADER, VALUE_SCHEMA_HEADER};
use serde_json::{Value, json};

use crate::limits::HTTP_BODY_BYTES_MAX;

/// A key or a value, with the header that may name its schema.
type Part<'a> = (&'a [u8], Option<&'a [u8]>);

/// A record of a response.
pub(super) struct Entry {
    partition: i32,
    pub offset: i64,
    timestamp: i64,
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Vec<(Bytes, Option<Bytes>)>,
    /// Only reads by key have it.
    pub version: Option<String>,
}

impl Entry {
    pub(super) fn fetched(partition: i32, record: batch::Record) -> Entry {
        let batch::Record { offset, timestamp, key, value, headers } = record;
        Entry { partition, offset, timestamp, key, value, headers: headers.iter().collect(), version: None }
    }

    pub(super) fn stored(stored: v1::StoredRecord) -> Entry {
        let v1::Record { key, value, headers, timestamp_ms, .. } = stored.record.unwrap_or_default();
        Entry {
            partition: stored.partition,
            offset: stored.offset,
            timestamp: timestamp_ms.unwrap_or(-1),
            key,
            value,
            headers: headers.into_iter().map(|header| (header.key.into(), header.value)).collect(),
            version: Some(stored.version),
        }
    }

    /// Its size in a response, approximately, unless a schema expands it.
    pub(super) fn bytes(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter().map(|(name, value)| 32 + name.len() + length(value));
        length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }

    /// The value of the last header with this name.
    fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().rfind(|(it, _)| *it == name.as_bytes())?.1.as_deref()
    }

    fn parts(&self) -> [Option<Part<'_>>; 2] {
        [(&self.key, KEY_SCHEMA_HEADER), (&self.value, VALUE_SCHEMA_HEADER)]
            .map(|(bytes, name)| Some((bytes.as_deref()?, self.header(name))))
    }
}

/// Writes the records of one topic.
pub(super) struct Writer {
    topic: String,
    reader: RecordReader,
    /// Whether it decodes any key or value, which can be slow even for a small record.
    pub has_schemas: bool,
    /// The keys and values that were written as they are stored, because they could not be decoded.
    pub errors: Vec<Value>,
}

impl Writer {
    /// A writer with the schemas of these records.
    pub(super) async fn new(context: &RequestContext, topic: &Topic, entries: &[Entry]) -> Writer {
        let frame_id = |(bytes, header)| RecordReader::frame(bytes, header).map(|frame| frame.id);
        let ids: Vec<_> = entries.iter().flat_map(Entry::parts).flatten().filter_map(frame_id).collect();
        let reader = context.record_reader(topic, &ids).await;
        let has_schemas = !ids.is_empty() || reader.has_bare_subject();
        Writer { topic: topic.name.to_string(), reader, has_schemas, errors: Vec::new() }
    }

    /// Appends a record's document.
    pub(super) fn write(&mut self, entry: &Entry, out: &mut Vec<u8>) {
        let [key, value] = if self.has_schemas { self.decode(entry) } else { [None, None] };
        let key = key.and_then(Result::ok);
        let value = match &value {
            Some(decoded) => decoded.as_deref().ok(),
            None => entry.value.as_deref().and_then(embeddable),
        };

        write_document(
            (&self.topic, entry.partition, entry.offset),
            entry.timestamp,
            (entry.key.as_deref(), entry.value.as_deref()),
            [key.as_deref(), value],
            entry.headers.iter().map(|(name, value)| (name, value.as_ref())),
            out,
        );
        if let Some(id) = entry.header(record_id::HEADER).and_then(|id| str::from_utf8(id).ok()) {
            add_field("id", &json!(id), out);
        }
        if let Some(version) = &entry.version {
            add_field("version", &json!(version), out);
        }
    }

    /// The key and the value as JSON, if they have a schema. Failures are added to the errors.
    fn decode(&mut self, entry: &Entry) -> [Option<Result<String, ()>>; 2] {
        let form = JsonForm::text(4 * HTTP_BODY_BYTES_MAX);
        let [key, value] = entry.parts();
        let key = key.and_then(|(bytes, header)| self.reader.key(bytes, header, form));
        let value = value.and_then(|(bytes, header)| self.reader.value(bytes, header, form));

        [("key", key), ("value", value)].map(|(part, decoded)| {
            let report = |message| {
                let mut error = json!({"offset": entry.offset, "part": part, "message": message});
                // A read by key spans partitions.
                if entry.version.is_some() {
                    error["partition"] = entry.partition.into();
                }
                self.errors.push(error);
            };
            Some(decoded?.map_err(report))
        })
    }

    /// The document of a record that is sent by itself, and so has its own `decode_errors`, if there are any.
    pub(super) fn into_document(mut self, entry: &Entry) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(entry, &mut out);
        if !self.errors.is_empty() {
            add_field("decode_errors", &Value::Array(self.errors), &mut out);
        }
        out
    }
}

/// Adds a field to the object with which `out` ends.
fn add_field(name: &str, value: &Value, out: &mut Vec<u8>) {
    out.pop();
    out.extend_from_slice(format!(r#","{name}":{value}}}"#).as_bytes());
}
