//! Finds the keys, values and ids of a request's records, and charges their memory before any batch is built.

use std::ops::Range;
use std::sync::Arc;

use caudal_broker_api::budget::RequestSlot;
use caudal_broker_api::errors::{Refusal, invalid, shown};
use caudal_broker_api::relay::{HeaderRef, NewRecord, RecordId, Records, invalid_record};
use caudal_broker_api::schemas::{SubjectWriter, TopicWriters};
use caudal_proto::record_id;
use caudal_schema::{Allowance, Invalid, Layout};

use super::documents;
use super::headers::{CONTENT_TYPE, Header};
use super::request::{Format, IdSource, Key, Request};
use crate::limits::{HTTP_EXPANDED_BYTES_MAX, HTTP_RECORD_BYTES, HTTP_STEP_BYTES};

/// The lengths of a header's name and value in a batch.
const HEADER_OVERHEAD_BYTES: usize = 6;

/// The records of a request. What they share is stored once, and no record has an allocation of its own.
pub(super) struct Prepared {
    values: Slices,
    keys: Keys,
    ids: Option<Ids>,
    headers: Vec<Header>,
}

/// Byte strings in one buffer.
#[derive(Default)]
struct Slices {
    buffer: Vec<u8>,
    ranges: Vec<Range<u32>>,
}

enum Keys {
    Shared(Option<Vec<u8>>),
    PerRecord(Slices),
}

struct Ids {
    ids: Slices,
    /// Those of the values as they were sent, if a schema encodes them: a retry may be encoded with a later version.
    digests: Option<Slices>,
    /// Sends all records without a key to one partition, so that they keep their order.
    route: Option<String>,
}

impl Slices {
    fn get(&self, position: usize) -> &[u8] {
        let Range { start, end } = self.ranges[position];
        &self.buffer[start as usize..end as usize]
    }

    fn text(&self, position: usize) -> &str {
        str::from_utf8(self.get(position)).expect("invariant: ids and digests are text")
    }

    fn push(&mut self, bytes: &[u8]) {
        let start = self.buffer.len() as u32;
        self.buffer.extend_from_slice(bytes);
        self.ranges.push(start..self.buffer.len() as u32);
    }
}

impl Prepared {
    /// # Errors
    /// A record is invalid, the records are too large, or their memory is not available now.
    pub(super) fn new(
        request: &Request,
        body: Vec<u8>,
        writers: &TopicWriters,
        allowance: &Allowance,
        slot: Option<Arc<RequestSlot>>,
    ) -> Result<Prepared, Refusal> {
        let Request { format, key, ids, .. } = request;
        let ranges = match *format {
            Format::Documents(content) => {
                documents::split(&body, content).map_err(|why| invalid("body", why))?
            }
            Format::EventData | Format::Raw => Vec::from_iter(Some(0..body.len() as u32)),
        };
        let documents = Slices { buffer: body, ranges };
        let mut headers = request.headers.clone();
        if writers.value.as_ref().is_some_and(|it| it.writer.layout != Layout::Json) {
            // The media type is that of the request, and no longer that of the value.
            headers.retain(|(name, _)| name != CONTENT_TYPE);
        }
        let shared_key = match (key, &writers.key) {
            (Key::Shared(key), None) => Some(key.clone().into_bytes()),
            (Key::Shared(key), Some(subject)) => {
                Some(encode_key(subject, key, allowance).map_err(|why| invalid_record(0, why))?)
            }
            (Key::None | Key::Field(_), _) => None,
        };

        let mut repeated_bytes = HTTP_RECORD_BYTES + shared_key.as_ref().map_or(0, Vec::len);
        for (name, value) in &headers {
            repeated_bytes += HEADER_OVERHEAD_BYTES + name.len() + value.len();
        }
        let copied_bytes = if writers.value.is_none() { documents.buffer.len() } else { 0 };
        let mut memory = Memory { slot, bytes: 0, charged: 0 };
        memory.add(documents.ranges.len() * repeated_bytes + copied_bytes)?;

        let keys = match key {
            Key::Field(name) => Keys::PerRecord(convert(&documents, &mut memory, |_, json, out| {
                find_key(json, name, writers, allowance, out)
            })?),
            Key::None | Key::Shared(_) => Keys::Shared(shared_key),
        };
        let is_encoded = writers.value.is_some();
        let ids =
            ids.as_ref().map(|source| Ids::new(source, &documents, is_encoded, &mut memory)).transpose()?;
        let values = match &writers.value {
            Some(subject) => convert(&documents, &mut memory, |_, json, out| {
                *out = subject
                    .writer
                    .encode_within(json, allowance)
                    .map_err(|why| mismatch("value", subject, &why))?;
                Ok(())
            })?,
            None => documents,
        };
        Ok(Prepared { values, keys, ids, headers })
    }
}

impl Ids {
    fn new(
        source: &IdSource,
        documents: &Slices,
        is_encoded: bool,
        memory: &mut Memory,
    ) -> Result<Ids, Refusal> {
        let ids = convert(documents, memory, |position, json, out| {
            *out = match source {
                IdSource::Request(prefix) => prefix.id(position).into_bytes(),
                IdSource::Field(name) => {
                    documents::text(find(json, "id_field", name)?)?.into_owned().into_bytes()
                }
            };
            Ok(())
        })?;

        let digest = |_, json: &[u8], out: &mut Vec<u8>| {
            *out = record_id::digest(Some(json)).into_bytes();
            Ok(())
        };
        let digests = is_encoded.then(|| convert(documents, memory, digest)).transpose()?;
        let route = match source {
            IdSource::Request(prefix) => Some(prefix.as_str().to_owned()),
            IdSource::Field(_) => None,
        };
        Ok(Ids { ids, digests, route })
    }

    fn get(&self, position: usize) -> RecordId<'_> {
        let id = self.ids.text(position);
        let digest = self.digests.as_ref().map(|digests| digests.text(position));
        RecordId { id, digest, route: self.route.as_deref().unwrap_or(id) }
    }
}

impl Records for Prepared {
    const KEY_ADVICE: &'static str = "pass key or key_field";
    // HTTP senders have timeouts of a few seconds.
    const THROTTLED_WAIT_MS: u64 = 0;

    fn count(&self) -> usize {
        self.values.ranges.len()
    }

    fn record(&self, position: usize) -> NewRecord<'_, impl Iterator<Item = HeaderRef<'_>> + Clone> {
        let key = match &self.keys {
            Keys::Shared(key) => key.as_deref(),
            Keys::PerRecord(keys) => Some(keys.get(position)),
        };
        let headers = self.headers.iter().map(|(name, value)| (name.as_str(), Some(value.as_slice())));
        let id = self.ids.as_ref().map(|ids| ids.get(position));
        NewRecord { timestamp_ms: None, key, value: Some(self.values.get(position)), headers, id }
    }
}

/// What a request needs in addition to its body.
struct Memory {
    slot: Option<Arc<RequestSlot>>,
    bytes: usize,
    charged: usize,
}

impl Memory {
    fn add(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.bytes += bytes;
        if self.bytes > HTTP_EXPANDED_BYTES_MAX {
            return Err(invalid("body", documents::too_large()));
        }
        if let Some(slot) = self.slot.as_ref().filter(|_| self.bytes > self.charged + HTTP_STEP_BYTES) {
            slot.expands(self.bytes)?;
            self.charged = self.bytes;
        }
        Ok(())
    }
}

/// Derives a key, a value or an id from each document and its position. A schema's defaults can make it far larger than the document.
fn convert(
    documents: &Slices,
    memory: &mut Memory,
    derive: impl Fn(usize, &[u8], &mut Vec<u8>) -> Result<(), String>,
) -> Result<Slices, Refusal> {
    let mut all = Slices::default();
    let mut derived = Vec::new();
    for position in 0..documents.ranges.len() {
        derived.clear();
        derive(position, documents.get(position), &mut derived)
            .map_err(|why| invalid_record(position, why))?;
        // It is in memory twice: here, and in its batch.
        memory.add(2 * derived.len())?;
        all.push(&derived);
    }
    Ok(all)
}

/// The JSON of the field that `parameter` names.
fn find<'a>(document: &'a [u8], parameter: &str, name: &str) -> Result<&'a str, String> {
    let field = str::from_utf8(document).ok().and_then(|document| documents::field(document, name));
    field.ok_or_else(|| format!("its {parameter} {:?} is missing or null", shown(name)))
}

fn find_key(
    document: &[u8],
    name: &str,
    writers: &TopicWriters,
    allowance: &Allowance,
    key: &mut Vec<u8>,
) -> Result<(), String> {
    let field = find(document, "key_field", name)?;
    match &writers.key {
        Some(subject) => *key = encode_key(subject, field, allowance)?,
        None => key.extend_from_slice(documents::text(field)?.as_bytes()),
    }
    Ok(())
}

fn encode_key(subject: &SubjectWriter, json: &str, allowance: &Allowance) -> Result<Vec<u8>, String> {
    subject.writer.encode_key_within(json.as_bytes(), allowance).map_err(|why| mismatch("key", subject, &why))
}

fn mismatch(part: &str, subject: &SubjectWriter, why: &Invalid) -> String {
    format!("the {part} does not match {}@{}: {why}", subject.subject, subject.version)
}
