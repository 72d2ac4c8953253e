//! Encodes the form's key and value with the topic's subjects. Plain JSON among encoded records would stop their consumers.

use caudal_broker_api::schemas::{SubjectWriter, TopicWriters};
use caudal_proto::batch::Record;
use caudal_proto::v1;
use caudal_schema::{Format, Frame, KEY_SCHEMA_HEADER, Layout, Payload, VALUE_SCHEMA_HEADER};
use maud::{Markup, html};

use super::draft::{Draft, Fields};
use crate::call::Call;
use crate::changes::{Command, Target};
use crate::encoded::as_text;
use crate::reply::Failure;
use crate::scan::decode::Decoded;
use crate::view::widgets::{Tone, message};

/// The value of `key_format` and `value_format` that selects the subject.
pub(super) const FORMAT: &str = "schema";

const PARTS: [&str; 2] = ["key", "value"];
const ID_HEADERS: [&str; 2] = [KEY_SCHEMA_HEADER, VALUE_SCHEMA_HEADER];

/// The subjects of the key and the value, or why they are unknown. The other formats work without them.
pub(super) struct Schemas(Result<[Option<SubjectWriter>; 2], Failure>);

/// For the key and the value.
pub(super) fn is_chosen(call: &Call) -> [bool; 2] {
    ["key_format", "value_format"].map(|name| call.parameters.text(name) == FORMAT)
}

impl Schemas {
    pub(super) async fn find(target: &Target) -> Schemas {
        let found = target.context.topic_writers(&target.topic).await;
        Schemas(found.map(|TopicWriters { key, value }| [key, value]).map_err(Failure::from))
    }

    /// The label of [`FORMAT`] for the key and the value; `None` if it is not offered.
    pub(super) fn labels(&self) -> [Option<String>; 2] {
        let label = |it: &SubjectWriter| format!("JSON, encoded with {} version {}", it.subject, it.version);
        match &self.0 {
            Ok(writers) => writers.each_ref().map(|writer| writer.as_ref().map(label)),
            Err(_) => [None, Some("JSON, encoded with the topic's subject".to_owned())],
        }
    }

    /// An empty form, in which the subjects are selected.
    pub(super) fn initial(&self) -> Fields {
        let [key_format, value_format] = self.labels().map(|label| if label.is_some() { FORMAT } else { "" });
        Fields { key_format, value_format, ..Fields::default() }
    }

    /// The JSON of a stored key and value, if the subjects can encode it again; and warnings if that changes their bytes.
    pub(super) async fn editable(
        &self,
        call: &Call,
        record: &Record,
        decoded: [Decoded; 2],
    ) -> Result<([Option<String>; 2], Vec<String>), Failure> {
        let writers = self.0.clone().unwrap_or_default();
        let record = record.clone();
        Ok(call.context.offload(move || editable(&record, &writers, decoded)).await?)
    }

    /// The preview may be skipped, so the form itself identifies the versions that it names.
    pub(super) fn pin(&self) -> (&'static str, String) {
        let ids = self.0.iter().flatten().map(|it| it.as_ref().map_or(0, |it| it.writer.id).to_string());
        ("schema_ids", ids.collect::<Vec<_>>().join("-"))
    }

    /// Adds the options with which `caudal produce` encodes likewise.
    pub(super) fn options(&self, call: &Call, command: Command) -> Command {
        let [has_key, has_value] = is_chosen(call);
        let key = self.0.as_ref().ok().and_then(|[key, _]| key.as_ref()).filter(|_| has_key);
        let command = command.option_if("--key-subject", key.map(|it| &it.subject));
        if has_value { command.flag("--encode") } else { command }
    }

    /// The record to send, and warnings about the parts that consumers of the subjects cannot read.
    pub(super) async fn encode(&self, call: &Call, draft: Draft) -> Result<(Draft, Markup), Failure> {
        let chosen = is_chosen(call);
        let writers = match &self.0 {
            Ok(writers) => writers.clone(),
            Err(failure) if chosen.contains(&true) => return Err(failure.clone()),
            Err(failure) => {
                return Ok((
                    draft,
                    message(Tone::Warning, &format!("the topic's schemas are unknown: {}", failure.message)),
                ));
            }
        };
        let (record, warnings) = call.context.offload(move || encode(draft.0, &writers, chosen)).await??;
        Ok((Draft(record), html! { @for warning in warnings { (message(Tone::Warning, &warning)) } }))
    }
}

fn editable(
    record: &Record,
    writers: &[Option<SubjectWriter>; 2],
    decoded: [Decoded; 2],
) -> ([Option<String>; 2], Vec<String>) {
    let mut texts = [None, None];
    let mut warnings = Vec::new();
    for (at, decoded) in decoded.into_iter().enumerate() {
        let (Some(Ok(json)), Some(SubjectWriter { subject, version, writer })) = (decoded, &writers[at])
        else {
            continue;
        };

        // The copy keeps its headers, and an id in one of them would contradict the new encoding.
        let has_id_header = record.headers.iter().any(|(name, _)| name == ID_HEADERS[at].as_bytes());
        let Some(text) = as_text(json.text.as_bytes(), at == 1).filter(|_| !has_id_header) else { continue };
        let encoded =
            if at == 0 { writer.encode_key(text.as_bytes()) } else { writer.encode(text.as_bytes()) };
        let Ok(encoded) = encoded else { continue };

        // Other bytes would be another key, and in Protobuf they may be another type of message.
        if Some(&encoded[..]) != [record.key.as_deref(), record.value.as_deref()][at] {
            if at == 0 || json.format == Format::Protobuf {
                continue;
            }
            warnings.push(format!(
                "the value is encoded again with {subject} version {version}, so its bytes will differ from the original's"
            ));
        }
        texts[at] = Some(json.text);
    }
    (texts, warnings)
}

fn encode(
    mut record: v1::Record,
    writers: &[Option<SubjectWriter>; 2],
    chosen: [bool; 2],
) -> Result<(v1::Record, Vec<String>), Failure> {
    let mut warnings = Vec::new();
    for (at, bytes) in [&mut record.key, &mut record.value].into_iter().enumerate() {
        let (Some(bytes), part) = (bytes, PARTS[at]) else { continue };
        match (&writers[at], chosen[at]) {
            (None, false) => {}
            (None, true) => {
                return Err(Failure::invalid(format!(
                    "the topic has no subject for its {part}s: choose another format"
                )));
            }
            (Some(SubjectWriter { subject, version, writer }), true) => {
                let encoded = if at == 0 { writer.encode_key(bytes) } else { writer.encode(bytes) };
                let mismatch = |why| {
                    Failure::invalid(format!("the {part} does not match {subject} version {version}: {why}"))
                };
                *bytes = encoded.map_err(mismatch)?.into();
            }
            (Some(SubjectWriter { subject, writer, .. }), false) => {
                let header = record.headers.iter().rfind(|it| it.key == ID_HEADERS[at]);
                let is_encoded = match writer.layout {
                    Layout::Framed => Frame::find(bytes, header.and_then(|it| it.value.as_deref())).is_some(),
                    Layout::Bare => writer.schema.validate(Payload::bare(bytes)).is_ok(),
                    Layout::Json => writer.schema.validate_json(bytes).is_ok(),
                };
                if !is_encoded {
                    warnings.push(format!("the {part} is not encoded with subject {subject}, so consumers that expect it will fail on this record"));
                }
            }
        }
    }
    Ok((record, warnings))
}
