//! Reads the keys of an upsert table. A key's decoded value identifies its row; its encoding only decides its partition.

mod format;
mod identity;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use caudal_client::Record;
use caudal_schema::{Frame, KEY_SCHEMA_HEADER, SchemaId};
use siphasher::sip::SipHasher13;

use crate::connect::Envelopes;
use crate::decoder::Mode;
use crate::json::JsonParser;
use crate::limits::{KEY_SCHEMAS_MISSING_MAX, SCHEMAS_CACHED_MAX};
use crate::registry::{Registry, WriterSchema};
use crate::shape::{Decoded, Shape};
use crate::value::Value;
pub use format::KeyFormat;
use format::Kind;

/// A decoded key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    /// The same for all encodings of a value, and different for different values. It is never stored.
    pub identity: Bytes,
    /// How the key was written.
    pub encoding: Arc<KeyEncoding>,
}

impl Key {
    /// If the key was decoded, but its `bytes` could also be a big-endian integer: the identity of that integer.
    pub fn identity_as_long(&self, bytes: &[u8]) -> Option<Bytes> {
        (self.encoding.format.is_fixed && Kind::of_bytes(bytes, true) == Kind::Long).then(|| {
            let mut identity = BytesMut::new();
            identity::write(bytes, None, &mut identity);
            identity.freeze()
        })
    }
}

/// Everything about a key except its values.
#[derive(Debug, PartialEq, Eq)]
pub struct KeyEncoding {
    /// The schema or its id, and the punctuation of JSON. Later ids and wider integers sort later.
    pub signature: Vec<u8>,
    /// A hash of the signature, which tables store.
    pub id: u32,
    /// The key's columns.
    pub format: KeyFormat,
}

/// A Connect envelope without its payload.
struct Envelope {
    /// The text before the payload, if the payload comes last.
    prefix: Option<Vec<u8>>,
    schema: String,
    name: Option<String>,
    shape: Option<Shape>,
}

/// Where the schema of a key comes from.
enum Origin {
    None,
    Envelope,
    Registry(Arc<WriterSchema>),
}

/// Decodes keys. A key that is neither a JSON object nor has a schema is compared byte by byte.
pub struct KeyReader {
    is_debezium: bool,
    registry: Option<Registry>,
    json: JsonParser,
    envelope: Option<Envelope>,
    schemas: HashMap<SchemaId, Option<Arc<WriterSchema>>>,
    missing_schemas: usize,
    /// The signature of the current key, followed by the kinds of its values.
    signature: Vec<u8>,
    last: Option<(Vec<u8>, Arc<KeyEncoding>)>,
    identities: BytesMut,
}

impl KeyReader {
    /// Creates a reader. It remembers missing schemas, so it is meant for one batch of keys.
    pub fn new(mode: Mode, registry: Option<Registry>) -> KeyReader {
        KeyReader {
            is_debezium: mode == Mode::Debezium,
            registry,
            json: JsonParser::default(),
            envelope: None,
            schemas: HashMap::new(),
            missing_schemas: 0,
            signature: Vec::new(),
            last: None,
            identities: BytesMut::new(),
        }
    }

    /// The key of a record, if it has one, with the content of its `_src_key`.
    pub async fn read(&mut self, record: &Record) -> Option<(Key, Bytes)> {
        let bytes = record.key.as_ref()?;
        let (decoded, origin) = self.decode(bytes, schema_header(record)).await;
        let stored = match &decoded.value {
            Some(fields @ Value::Object(_)) if self.is_debezium => fields.to_json().into(),
            _ => bytes.clone(),
        };
        Some((self.identify(bytes, decoded, &origin), stored))
    }

    /// The key of a row, from its `_src_key` and its [`KEY_SCHEMA_HEADER`].
    pub async fn read_stored(&mut self, bytes: &[u8], header: Option<&[u8]>) -> Key {
        let is_decoded = self.is_debezium && bytes.starts_with(b"{\"");
        let (decoded, origin) = self.decode(bytes, header.filter(|_| !is_decoded)).await;
        self.identify(bytes, decoded, &origin)
    }

    /// Also writes the signature. The result has no value if the key is only bytes.
    async fn decode(&mut self, bytes: &[u8], header: Option<&[u8]>) -> (Decoded, Origin) {
        self.signature.clear();
        let decoded = match Frame::find(bytes, header).filter(|_| self.registry.is_some()) {
            Some(frame) => self.decode_frame(&frame).await,
            None => self.decode_json(bytes),
        };
        decoded.unwrap_or((Decoded::default(), Origin::None))
    }

    async fn decode_frame(&mut self, frame: &Frame<'_>) -> Option<(Decoded, Origin)> {
        if !self.schemas.contains_key(&frame.id) {
            if frame.payload.bytes.len() == 3 && self.missing_schemas >= KEY_SCHEMAS_MISSING_MAX {
                return None;
            }
            if self.schemas.len() == SCHEMAS_CACHED_MAX {
                self.schemas.clear();
            }
            // A binary integer also begins with a zero byte, so a missing schema is not an error.
            let schema = Box::pin(self.registry.as_ref()?.schema(frame.id)).await;
            self.missing_schemas += usize::from(schema.is_err());
            self.schemas.insert(frame.id, schema.ok());
        }
        let schema = self.schemas[&frame.id].clone()?;
        let decoded = schema.decode(frame.payload, &mut self.json).ok()?;
        self.signature.push(frame.payload.message_indexes.is_some().into());
        match frame.id {
            SchemaId::Number(number) => self.signature.extend(number.to_be_bytes()),
            SchemaId::Guid(guid) => self.signature.extend(guid),
        }
        match &*schema {
            WriterSchema::Avro(_) => {}
            WriterSchema::Protobuf(_) => {
                self.signature.extend(message_name(&decoded).unwrap_or("").as_bytes())
            }
            WriterSchema::Json => write_punctuation(frame.payload.bytes, &mut self.signature),
        }
        Some((decoded, Origin::Registry(schema)))
    }

    fn decode_json(&mut self, bytes: &[u8]) -> Option<(Decoded, Origin)> {
        if let Some(decoded) = self.decode_payload(bytes) {
            return Some((decoded, Origin::Envelope));
        }
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        text.trim_ascii_start().strip_prefix(b"{")?;
        let document = self.json.parse(bytes).ok()?;
        let whole = document.get("payload").map(|_| document.clone());
        let decoded = match whole {
            Some(_) => Envelopes::default().open(document),
            None => Decoded { value: Some(document), shape: None },
        };
        let Some(whole) = whole.filter(|whole| decoded.value.as_ref() != Some(whole)) else {
            write_punctuation(bytes, &mut self.signature);
            return Some((decoded, Origin::None));
        };
        let (schema, label) = (whole.get("schema").unwrap_or(&Value::Null), b"\"payload\":");
        let start = bytes.windows(label.len()).position(|window| window == label);
        self.envelope = Some(Envelope {
            prefix: start.map(|start| bytes[..start + label.len()].to_vec()),
            schema: schema.to_json(),
            name: schema.text("name").map(str::to_owned),
            shape: decoded.shape.clone(),
        });
        if self.decode_payload(bytes).is_none() {
            let envelope = self.envelope.as_mut()?;
            envelope.prefix = None;
            self.signature.extend(envelope.schema.as_bytes());
            write_punctuation(bytes, &mut self.signature);
        }
        Some((decoded, Origin::Envelope))
    }

    /// Decodes a key in the same envelope as the last one, without parsing its schema again.
    fn decode_payload(&mut self, bytes: &[u8]) -> Option<Decoded> {
        let Envelope { prefix: Some(prefix), shape, .. } = self.envelope.as_ref()? else { return None };
        let payload = bytes.strip_prefix(&prefix[..])?.strip_suffix(b"}")?;
        let mut value = self.json.parse(payload).ok().filter(|value| *value != Value::Null)?;
        if let Some(shape) = shape {
            shape.convert(&mut value);
        }
        self.signature.extend(prefix);
        write_punctuation(payload, &mut self.signature);
        Some(Decoded { value: Some(value), shape: shape.clone() })
    }

    fn identify(&mut self, bytes: &[u8], mut decoded: Decoded, origin: &Origin) -> Key {
        let length = self.signature.len();
        let kind =
            decoded.value.as_ref().map_or_else(|| Kind::of_bytes(bytes, self.registry.is_some()), Kind::of);
        self.signature.push(kind as u8);
        if let Some(Value::Object(members)) = &decoded.value {
            self.signature.extend(members.iter().map(|(_, value)| Kind::of(value) as u8));
        }
        let encoding = match &self.last {
            Some((signature, encoding)) if *signature == self.signature => encoding.clone(),
            _ => {
                let signature = self.signature[..length].to_vec();
                let id = SipHasher13::new().hash(&signature) as u32;
                let encoding =
                    Arc::new(KeyEncoding { signature, id, format: self.format(kind, &decoded, origin) });
                self.last = Some((self.signature.clone(), encoding.clone()));
                encoding
            }
        };
        identity::write(bytes, decoded.value.as_mut(), &mut self.identities);
        Key { identity: self.identities.split().freeze(), encoding }
    }

    fn format(&self, kind: Kind, decoded: &Decoded, origin: &Origin) -> KeyFormat {
        let name = match origin {
            Origin::None => None,
            Origin::Envelope => self.envelope.as_ref().and_then(|envelope| envelope.name.as_deref()),
            Origin::Registry(schema) => match &**schema {
                WriterSchema::Avro(avro) => avro.name.as_deref(),
                _ => message_name(decoded),
            },
        };
        // Debezium names the type after the topic, which does not change what the primary key means.
        let name = name.filter(|_| kind == Kind::Object && !self.is_debezium);
        let is_fixed = !matches!(origin, Origin::None) || (self.is_debezium && kind == Kind::Object);
        KeyFormat::new(name, kind, decoded, is_fixed)
    }
}

fn schema_header(record: &Record) -> Option<&[u8]> {
    record.headers.iter().rfind(|header| header.key == KEY_SCHEMA_HEADER)?.value.as_deref()
}

pub(crate) fn has_schema_id(record: &Record) -> bool {
    record.key.as_ref().is_some_and(|key| Frame::find(key, schema_header(record)).is_some())
}

fn message_name(decoded: &Decoded) -> Option<&str> {
    let Some(Shape::Struct(fields)) = &decoded.shape else { return None };
    Some(&fields.list.first()?.0.tag.as_ref()?.message)
}

/// Writes the names and the white space of a valid JSON object, without its values.
fn write_punctuation(json: &[u8], out: &mut Vec<u8>) {
    let (mut depth, mut in_name, mut in_string, mut is_escaped) = (0, false, false, false);
    if !json.trim_ascii_end().ends_with(b"}") {
        return;
    }
    for &byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => in_string = !in_string,
            _ if in_string => {}
            b'{' | b'[' => (depth, in_name) = (depth + 1, depth == 0),
            b'}' | b']' => depth -= 1,
            b',' | b':' => in_name = depth == 1 && byte == b',',
            _ => {}
        }
        if in_name || (depth <= 1 && !in_string && byte.is_ascii_whitespace()) {
            out.push(byte);
        }
    }
}
