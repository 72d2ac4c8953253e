//! A parsed schema of any format.

use std::fmt;

use crate::avro::Avro;
use crate::binary::Budget;
use crate::json_schema::JsonSchema;
use crate::limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX, SOURCES_BYTES_MAX, expansion_max};
use crate::output::Output;
use crate::protobuf::{MapForms, Protobuf, spells_out_entries};
use crate::value::Value;
use crate::{Allowance, Incompatibility, Invalid, Payload, Problem, Row, SchemaError, TimeType, json};

/// A schema language.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// Apache Avro.
    Avro,
    /// Protocol Buffers, in proto2 or proto3 syntax.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl Format {
    /// Every format.
    pub const ALL: [Format; 3] = [Format::Avro, Format::Protobuf, Format::Json];

    /// The registry's `schemaType`.
    pub fn name(self) -> &'static str {
        match self {
            Format::Avro => "AVRO",
            Format::Protobuf => "PROTOBUF",
            Format::Json => "JSON",
        }
    }

    /// The inverse of [`Format::name`], ignoring case.
    pub fn from_name(name: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Avro => "Avro",
            Format::Protobuf => "Protobuf",
            Format::Json => "JSON",
        })
    }
}

/// A schema that another one uses.
#[derive(Debug, Clone, Copy)]
pub struct Reference<'a> {
    /// The name of the Avro type, the path of the Protobuf import, or the value of `$ref`.
    pub name: &'a str,
    /// The schema.
    pub text: &'a str,
}

/// A key or a value that [`Schema::encode`] has encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encoded {
    /// Selects the Protobuf message type. Empty for other formats.
    pub message_indexes: Vec<u8>,
    /// The encoding without a prefix.
    pub bytes: Vec<u8>,
}

impl Encoded {
    /// The encoding with Confluent's prefix.
    pub fn framed(&self, id: i32) -> Vec<u8> {
        [&[0][..], &id.to_be_bytes(), &self.message_indexes, &self.bytes].concat()
    }
}

/// How [`Schema::decode_as`] writes JSON.
#[derive(Debug, Clone, Copy)]
pub struct JsonForm {
    /// The limit of its size.
    pub bytes_max: usize,
    /// Bytes are arrays of numbers, as `serde` expects them, and not strings.
    pub has_byte_arrays: bool,
}

impl JsonForm {
    /// The form for people, in which bytes are strings.
    pub fn text(bytes_max: usize) -> JsonForm {
        JsonForm { bytes_max, has_byte_arrays: false }
    }
}

/// A parsed schema. It takes much more memory than its text, so a cache must count [`Schema::memory`].
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(Box<Avro>),
    Protobuf(Box<Protobuf>),
    Json(Box<JsonSchema>),
}

impl Schema {
    /// Parses a schema. `references` are all that it uses, directly or indirectly, each after those that it uses itself.
    /// A Protobuf schema is either text or a Base64 file descriptor.
    pub fn parse(format: Format, text: &str, references: &[Reference<'_>]) -> Result<Schema, SchemaError> {
        if text.len() > SCHEMA_BYTES_MAX {
            return Err(SchemaError::TooLarge);
        }
        if references.len() > REFERENCES_MAX {
            return Err(SchemaError::TooManyReferences);
        }
        if references.iter().fold(text.len(), |sum, reference| sum + reference.text.len()) > SOURCES_BYTES_MAX
        {
            return Err(SchemaError::ReferencesTooLarge);
        }
        let text = text.trim_start_matches('\u{feff}');
        Ok(Schema(match format {
            Format::Avro => match Avro::parse(text, references)? {
                avro if avro.canonical().len() > SCHEMA_BYTES_MAX => return Err(SchemaError::TooLarge),
                avro => Parsed::Avro(Box::new(avro)),
            },
            Format::Protobuf => Parsed::Protobuf(Box::new(Protobuf::parse(text, references)?)),
            Format::Json => Parsed::Json(Box::new(JsonSchema::parse(text, references)?)),
        }))
    }

    /// The schema's language.
    pub fn format(&self) -> Format {
        match self.0 {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::Json,
        }
    }

    /// An estimate of the bytes that it takes, including its references.
    pub fn memory(&self) -> usize {
        match &self.0 {
            Parsed::Avro(avro) => avro.memory(),
            Parsed::Protobuf(protobuf) => protobuf.memory(),
            Parsed::Json(json) => json.memory(),
        }
    }

    /// The text to store and compare. It keeps defaults, attributes and options, but not layout or comments.
    /// It is the same for a Protobuf file and its descriptor.
    pub fn canonical(&self) -> String {
        match &self.0 {
            Parsed::Avro(avro) => avro.canonical().to_owned(),
            Parsed::Protobuf(protobuf) => protobuf.canonical().to_owned(),
            Parsed::Json(json) => json.canonical(),
        }
    }

    /// Like [`Schema::canonical`], but also sorts everything whose order has no meaning.
    pub fn normalized(&self) -> String {
        match &self.0 {
            Parsed::Avro(avro) => avro.normalized(),
            Parsed::Protobuf(protobuf) => protobuf.normalized(),
            Parsed::Json(json) => json.normalized(),
        }
    }

    /// The text for clients and people, given the one from which this schema was parsed.
    pub fn served<'a>(&'a self, text: &'a str) -> &'a str {
        match &self.0 {
            Parsed::Protobuf(protobuf) if spells_out_entries(text) => protobuf.portable().unwrap_or(text),
            _ => text,
        }
    }

    /// `None` unless it is a Protobuf schema whose message indexes depend on the writer.
    pub fn map_forms(&self) -> Option<&MapForms> {
        if let Parsed::Protobuf(protobuf) = &self.0 { protobuf.map_forms() } else { None }
    }

    /// The Base64 file descriptor of a Protobuf schema.
    pub fn serialized(&self) -> Option<String> {
        if let Parsed::Protobuf(protobuf) = &self.0 { Some(protobuf.serialized()) } else { None }
    }

    /// Why this schema cannot read all that `writer` can write. Empty if it can.
    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.incompatibilities(writer),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.incompatibilities(writer),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.incompatibilities(writer),
            _ => {
                let problem =
                    format!("the reader uses {}, but the writer uses {}", self.format(), writer.format());
                vec![Incompatibility::new("SCHEMA_TYPE_CHANGED", "", problem)]
            }
        }
    }

    /// Why this schema would give another meaning to a binary value of `old` that has no schema id.
    pub fn position_conflicts(&self, old: &Schema) -> Vec<Incompatibility> {
        match (&self.0, &old.0) {
            (Parsed::Avro(new), Parsed::Avro(old)) => new.position_conflicts(old),
            (Parsed::Protobuf(new), Parsed::Protobuf(old)) => new.position_conflicts(old),
            _ => Vec::new(),
        }
    }

    /// Whether an older version also accepts such a value, and reads it differently.
    pub(crate) fn is_ambiguous(&self, old: &Schema, bytes: &[u8]) -> bool {
        matches!((&self.0, &old.0), (Parsed::Avro(new), Parsed::Avro(old)) if new.is_ambiguous(old, bytes, || new.overlap(old)))
    }

    /// Every name that [`Schema::record_name`] can return.
    pub fn record_names(&self) -> Vec<&str> {
        match &self.0 {
            Parsed::Protobuf(protobuf) => protobuf.record_names(),
            _ => Vec::from_iter(self.record_name(Payload::bare(&[]))),
        }
    }

    /// The name for the subject name strategies: the full name of the Avro type or Protobuf message, or JSON Schema's `title`.
    pub fn record_name(&self, payload: Payload<'_>) -> Option<&str> {
        match &self.0 {
            Parsed::Avro(avro) => avro.name(),
            Parsed::Protobuf(protobuf) => protobuf.record_name(payload),
            Parsed::Json(json) => json.title(),
        }
    }

    /// The top-level fields. `message` is the name of a Protobuf message type; the default is the first one.
    pub fn row(&self, message: Option<&str>) -> Row {
        match &self.0 {
            Parsed::Avro(avro) => avro.row(),
            Parsed::Protobuf(protobuf) => protobuf.row(message),
            Parsed::Json(json) => json.row(),
        }
    }

    /// The type of the whole value if that is a date, a time or a timestamp, as a key can be.
    pub fn time_type(&self) -> Option<TimeType> {
        self.as_avro().and_then(|avro| avro.time_type(avro.root()))
    }

    /// Checks a key or a value. A valid Avro or proto3 payload needs no allocation.
    pub fn validate(&self, payload: Payload<'_>) -> Result<(), Invalid> {
        self.validate_within(payload, &Allowance::unlimited())
    }

    /// Like [`Schema::validate`], with a limit on the work.
    pub fn validate_within(&self, payload: Payload<'_>, allowance: &Allowance) -> Result<(), Invalid> {
        allowance.begin(payload.bytes)?;
        match &self.0 {
            Parsed::Avro(avro) => avro.validate(payload.bytes, allowance),
            Parsed::Protobuf(protobuf) => protobuf.validate_within(payload, allowance),
            Parsed::Json(json) => json.validate_within(payload.bytes, allowance),
        }
    }

    /// Checks plain JSON against a schema of any format. For Protobuf, it must match the first message.
    pub fn validate_json(&self, document: &[u8]) -> Result<(), Invalid> {
        self.validate_json_within(document, &Allowance::unlimited())
    }

    /// Like [`Schema::validate_json`], with a limit on the work.
    pub fn validate_json_within(&self, document: &[u8], allowance: &Allowance) -> Result<(), Invalid> {
        match &self.0 {
            Parsed::Json(_) => self.validate_within(Payload::bare(document), allowance),
            _ => self.encode_with(document, None, false, allowance).map(drop),
        }
    }

    /// Converts a key or a value to one line of JSON, which [`Schema::encode`] accepts. If that would take more than
    /// `bytes_max`, it fails with [`Problem::Expansion`].
    pub fn decode(&self, payload: Payload<'_>, bytes_max: usize) -> Result<String, Invalid> {
        self.decode_as(payload, JsonForm::text(bytes_max))
    }

    /// Like [`Schema::decode`], with a choice of the form.
    pub fn decode_as(&self, payload: Payload<'_>, form: JsonForm) -> Result<String, Invalid> {
        let bytes_max = form.bytes_max.min(expansion_max(payload.bytes.len()));
        let mut out = Output::new(bytes_max);
        out.has_byte_arrays = form.has_byte_arrays;
        let text = match &self.0 {
            Parsed::Avro(avro) => avro.to_json(payload.bytes, out)?,
            Parsed::Protobuf(protobuf) => protobuf.to_json(payload, out)?,
            Parsed::Json(_) => json::parse(payload.bytes)?.to_string(),
        };
        if text.len() > bytes_max { Err(Problem::Expansion { limit: bytes_max }.into()) } else { Ok(text) }
    }

    /// Reads a key or a value that this schema wrote, with the names and defaults of `reader`. Whatever the reader lacks, or
    /// declares with an incompatible type, stays as it was written.
    pub fn resolve<'a>(&'a self, payload: Payload<'a>, reader: &'a Schema) -> Result<Value<'a>, Invalid> {
        match (&self.0, &reader.0) {
            (Parsed::Avro(writer), Parsed::Avro(reader)) => writer.to_value(payload.bytes, reader),
            (Parsed::Protobuf(writer), Parsed::Protobuf(reader)) => writer.to_value(payload, reader),
            (Parsed::Json(_), _) => Value::from_json(payload.bytes),
            _ => self.resolve(payload, self),
        }
    }

    /// Like [`Schema::resolve`] with this schema as the reader, for a value that is stored as JSON. Only Avro changes it.
    pub fn resolve_json<'a>(&'a self, value: Value<'a>) -> Result<Value<'a>, Invalid> {
        match self.as_avro() {
            Some(avro) => avro.resolve_json(avro.root(), value, &mut Budget::of_tree()),
            None => Ok(value),
        }
    }

    pub(crate) fn as_avro(&self) -> Option<&Avro> {
        if let Parsed::Avro(avro) = &self.0 { Some(avro) } else { None }
    }

    /// The encoded value without Protobuf's message indexes.
    pub fn body<'a>(&self, payload: Payload<'a>) -> Result<&'a [u8], Invalid> {
        match &self.0 {
            Parsed::Protobuf(protobuf) => Ok(protobuf.select(payload)?.1.rest),
            _ => Ok(payload.bytes),
        }
    }

    /// The encoded indexes of a Protobuf message type, by default of the first one. Empty for other formats.
    pub fn message_indexes(&self, message: Option<&str>) -> Result<Vec<u8>, Invalid> {
        match &self.0 {
            Parsed::Protobuf(protobuf) => Ok(protobuf.find(message)?.1),
            _ => Ok(Vec::new()),
        }
    }

    /// Encodes a JSON document. `message` is the name of a Protobuf message type; the default is the first one.
    pub fn encode(&self, document: &[u8], message: Option<&str>) -> Result<Encoded, Invalid> {
        self.encode_with(document, message, false, &Allowance::unlimited())
    }

    /// Like [`Schema::encode`], for a document whose types were guessed, such as a row of a CSV file. Avro and Protobuf fields
    /// convert between strings and other scalars, take null for an absent value, and take UTC for a missing offset.
    /// If a JSON schema rejects the document, it is tried again without its null members.
    pub fn encode_coercing(&self, document: &[u8], message: Option<&str>) -> Result<Encoded, Invalid> {
        self.encode_with(document, message, true, &Allowance::unlimited())
    }

    pub(crate) fn encode_with(
        &self,
        document: &[u8],
        message: Option<&str>,
        coerce: bool,
        allowance: &Allowance,
    ) -> Result<Encoded, Invalid> {
        allowance.begin(document)?;
        let bytes = match &self.0 {
            Parsed::Protobuf(protobuf) => return protobuf.encode(document, message, coerce, allowance),
            Parsed::Avro(avro) => avro.encode(document, coerce, allowance)?,
            Parsed::Json(json) => {
                let document = document.strip_prefix("\u{feff}".as_bytes()).unwrap_or(document);
                match json.validate_within(document, allowance) {
                    Ok(()) => document.to_vec(),
                    Err(_) if coerce => json.without_nulls(document)?,
                    Err(error) => return Err(error),
                }
            }
        };
        Ok(Encoded { message_indexes: Vec::new(), bytes })
    }
}
