//! Encodes JSON as a topic stores its keys or values.

use std::sync::Arc;

use crate::{Allowance, Encoded, Invalid, Payload, Schema, json};

/// How a topic stores its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// With a schema id.
    Framed,
    /// In the schema's encoding, without an id.
    Bare,
    /// As plain JSON.
    Json,
}

impl Layout {
    /// The subject and the layout of a topic's values. `setting` looks up the topic's settings.
    pub fn of_topic<'a>(topic: &str, setting: impl Fn(&str) -> Option<&'a str>) -> (String, Layout) {
        let subject = setting("schema.subject").filter(|subject| !subject.is_empty());
        let layout = match (setting("schema.encoding"), subject) {
            (Some("json"), _) => Layout::Json,
            (_, Some(_)) => Layout::Bare,
            (_, None) => Layout::Framed,
        };
        (subject.map_or_else(|| format!("{topic}-value"), str::to_owned), layout)
    }
}

/// A registered schema, and how its records are written.
#[derive(Debug, Clone)]
pub struct Writer {
    /// The schema.
    pub schema: Arc<Schema>,
    /// Its id in the registry.
    pub id: i32,
    /// Whether records carry that id.
    pub layout: Layout,
    /// Whether the types in the JSON were guessed: see [`Schema::encode_coercing`].
    pub coerces: bool,
    /// The Protobuf message type; the default is the first.
    pub message: Option<String>,
}

impl Writer {
    /// Writes the first message type, without coercing.
    pub fn new(schema: Arc<Schema>, id: i32, layout: Layout) -> Writer {
        Writer { schema, id, layout, coerces: false, message: None }
    }

    /// The bytes to store for a JSON document.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, Invalid> {
        self.encode_within(json, &Allowance::unlimited())
    }

    /// Like [`Writer::encode`], with a limit on the work.
    pub fn encode_within(&self, json: &[u8], allowance: &Allowance) -> Result<Vec<u8>, Invalid> {
        if self.coerces || self.message.is_some() {
            // Their additional work is not counted.
            allowance.exhaust();
        }
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json).trim_ascii();
        let encoded = self.schema.encode_with(json, self.message.as_deref(), self.coerces, allowance)?;
        Ok(match self.layout {
            Layout::Framed => encoded.framed(self.id),
            Layout::Bare => encoded.bytes,
            Layout::Json if self.coerces => {
                self.schema.decode(Payload::bare(&encoded.bytes), usize::MAX)?.into_bytes()
            }
            Layout::Json => json.to_vec(),
        })
    }

    /// Like [`Writer::encode`], for the JSON of an application's type. In Avro, it truncates times to the unit of their field,
    /// and takes a number for the position of an enum's symbol.
    pub fn encode_typed(&self, json: &[u8]) -> Result<Vec<u8>, Invalid> {
        let Some(avro) = self.schema.as_avro() else { return self.encode(json) };
        match self.layout {
            Layout::Framed => {
                Ok(Encoded { message_indexes: Vec::new(), bytes: avro.encode_adapting(json)? }
                    .framed(self.id))
            }
            Layout::Bare => avro.encode_adapting(json),
            Layout::Json => avro.adapt(json),
        }
    }

    /// Like [`Writer::encode`]. Users write keys without quotes, so one that does not match is also tried as a string.
    pub fn encode_key(&self, key: &[u8]) -> Result<Vec<u8>, Invalid> {
        self.encode_key_within(key, &Allowance::unlimited())
    }

    /// Like [`Writer::encode_key`], with a limit on the work.
    pub fn encode_key_within(&self, key: &[u8], allowance: &Allowance) -> Result<Vec<u8>, Invalid> {
        let encode = |json: &[u8]| self.encode_within(json, allowance);
        let as_string = || encode(json::quoted(str::from_utf8(key).ok()?).as_bytes()).ok();
        encode(key).or_else(|why| as_string().ok_or(why))
    }

    /// The bytes to store for a value that is already in the schema's encoding.
    pub fn frame(&self, bytes: &[u8]) -> Result<Vec<u8>, Invalid> {
        let message_indexes = self.schema.message_indexes(self.message.as_deref())?;
        let payload = Payload { message_indexes: Some(&message_indexes), bytes };
        self.schema.validate(payload)?;
        Ok(match self.layout {
            Layout::Framed => Encoded { message_indexes, bytes: bytes.to_vec() }.framed(self.id),
            Layout::Bare => bytes.to_vec(),
            Layout::Json => self.schema.decode(payload, usize::MAX)?.into_bytes(),
        })
    }
}
