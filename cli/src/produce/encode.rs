//! `--encode`: converts JSON keys and values with their schemas.

use caudal_client::{Client, ErrorKind};
use caudal_input::{Options, shell_word};
use caudal_schema::{Format, Frame, Invalid, Layout, Payload, Problem, Row, Writer};

use super::{Args, columns};
use crate::context::Context;
use crate::failure::Failure;
use crate::format::{Input, InputError};
use crate::schema::lookup::{self, Selector};

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Schemas")]
pub(super) struct EncodeArgs {
    /// Encode JSON values with the latest schema of the topic's subject
    #[arg(long)]
    encode: bool,
    /// Encode JSON values with this schema
    #[arg(long, value_name = "SUBJECT[@VERSION]")]
    subject: Option<Selector>,
    /// Encode keys with this schema
    #[arg(long, value_name = "SUBJECT[@VERSION]")]
    pub(super) key_subject: Option<Selector>,
    /// Encode JSON values as this Protobuf message type [default: the first]
    #[arg(long, value_name = "NAME")]
    message: Option<String>,
}

pub(super) struct Encoder {
    key: Option<Part>,
    value: Option<Part>,
    default_key: Option<String>,
    has_tombstones: bool,
    /// With `-f json`, a blank value is a record's, and not a blank line.
    skips_blank_values: bool,
}

/// How keys or values are encoded.
struct Part {
    writer: Writer,
    name: String,
}

impl Encoder {
    /// `None` if nothing is encoded.
    pub(super) async fn load(context: &Context, args: &Args) -> Result<Option<Encoder>, Failure> {
        let EncodeArgs { encode, subject, key_subject, message } = &args.schemas;
        let has_value = *encode || subject.is_some() || message.is_some();
        if !has_value && key_subject.is_none() {
            return Ok(None);
        }
        if args.format.steps.has_topic {
            return Err(Failure::usage(
                "a format with %t cannot be encoded: produce to each topic separately",
            ));
        }
        let (client, mut key, mut value) = (context.connect().await?, None, None);
        if let Some(selector) = key_subject {
            let mut part = Part::load(&client, selector, Layout::Framed).await?;
            // As in a value, a timestamp from CSV needs no offset.
            part.writer.coerces = args.export.has_csv_key() && part.writer.schema.time_type().is_some();
            key = Some(part);
        }
        if has_value {
            let found = lookup::of_topic(&client, &args.topic).await;
            let (own, layout) = found.map_err(|error| Failure::or_create(error, &args.topic))?;
            let selector = subject.clone().unwrap_or(Selector { subject: own, version: None });
            let mut part = Part::load(&client, &selector, layout).await?;
            if message.is_some()
                && (part.writer.schema.format(), layout) != (Format::Protobuf, Layout::Framed)
            {
                return Err(Failure::usage("--message applies only to Protobuf records with a schema id"));
            }
            (part.writer.message, part.writer.coerces) = (message.clone(), args.export.is_csv());
            value = Some(part);
        }
        let skips_blank_values = value.is_some() && !args.tombstone && !args.format.is_json;
        Ok(Some(Encoder {
            key,
            value,
            default_key: args.key.clone(),
            has_tombstones: args.tombstone,
            skips_blank_values,
        }))
    }

    /// Tells the reader of CSV which fields hold dates and times.
    pub(super) fn add_time_fields(&self, options: &mut Options) {
        for (name, time) in self.value.as_ref().map(Part::row).unwrap_or_default().fields {
            options.time_fields.extend(time.map(|time| (name, columns::time_field(time))));
        }
        let of_key = self.key.as_ref().and_then(|part| part.writer.schema.time_type());
        options.key_time = of_key.map(columns::time_field);
    }

    /// See [`columns::advice`].
    pub(super) fn column_advice(&self, names: &[&str]) -> String {
        self.value.as_ref().map(|part| columns::advice(&part.row(), names)).unwrap_or_default()
    }

    /// The encoded key and value as `caudal consume --decode` would print them. Each is `None` if it has no schema.
    pub(super) fn decode(&self, encoded: &Input) -> [Option<String>; 2] {
        [(&self.key, &encoded.key), (&self.value, &encoded.value)]
            .map(|(part, bytes)| part.as_ref()?.decode(bytes.as_ref()?))
    }

    /// Whether a record is only a blank line between JSON documents.
    pub(super) fn skips(&self, input: &Input) -> bool {
        let is_blank =
            input.key.is_none() && input.value.as_ref().is_some_and(|it| it.trim_ascii().is_empty());
        is_blank && self.skips_blank_values
    }

    pub(super) fn encode(&self, input: &mut Input) -> Result<(), InputError> {
        let line = input.line;
        let mismatch = |what: &str, part: &Part, why: Invalid, json: &[u8]| {
            let is_text = what == "value" && matches!(why.problem(), Problem::NotJson { .. });
            let is_time = |(name, time): &(String, Option<_>)| name == why.path() && time.is_some();
            let advice = if is_text {
                " (for indented JSON or for CSV, pass --input)".to_owned()
            } else if part.writer.coerces
                && part.row().fields.iter().any(is_time)
                && has_field(json, why.path())
            {
                let declaration = shell_word(&format!("{}=date:FORMAT", why.path()));
                format!(" (if the column has another format, pass --column {declaration})")
            } else {
                String::new()
            };
            InputError::Mismatch {
                line,
                what: format!("the {what} does not match {}: {why}{advice}", part.name),
            }
        };
        let key = input.key.as_deref().or(self.default_key.as_deref().map(str::as_bytes));
        if let (Some(part), Some(key)) = (&self.key, key) {
            input.key = Some(part.writer.encode_key(key).map_err(|why| mismatch("key", part, why, key))?);
        }
        let value = input.value.as_mut().filter(|value| !(self.has_tombstones && value.is_empty()));
        if let (Some(part), Some(value)) = (&self.value, value) {
            *value = part.writer.encode(value).map_err(|why| mismatch("value", part, why, value))?;
            if self.has_tombstones && value.is_empty() {
                let what = "the encoded value is empty, so --tombstone would delete its key".to_owned();
                return Err(InputError::Mismatch { line, what });
            }
        }
        Ok(())
    }
}

/// Whether a JSON object has a value other than null in this field.
fn has_field(json: &[u8], name: &str) -> bool {
    serde_json::from_slice::<serde_json::Value>(json).is_ok_and(|object| !object[name].is_null())
}

impl Part {
    fn row(&self) -> Row {
        self.writer.schema.row(self.writer.message.as_deref())
    }

    /// `None` if the result would exceed the limits of decoding.
    fn decode(&self, stored: &[u8]) -> Option<String> {
        let payload = match self.writer.layout {
            Layout::Framed => Frame::find(stored, None)?.payload,
            Layout::Bare => Payload::bare(stored),
            Layout::Json => return Some(String::from_utf8_lossy(stored).into_owned()),
        };
        self.writer.schema.decode(payload, usize::MAX).ok()
    }

    async fn load(client: &Client, selector: &Selector, layout: Layout) -> Result<Part, Failure> {
        let found = client.schemas().by_subject(&selector.subject, selector.version).await;
        let found = found.map_err(|error| match error.kind() {
            ErrorKind::NotFound => Failure::refused(format!(
                "{error}: add it with `caudal schema register`, or see `caudal schema list`"
            )),
            _ => error.into(),
        })?;
        let name = format!("{}@{}", selector.subject, found.version.as_ref().map_or(0, |it| it.version));
        let schema = lookup::parse(&found).map_err(|why| Failure::refused(why).about(&name))?;
        Ok(Part { writer: Writer::new(schema.into(), found.schema.id, layout), name })
    }
}
