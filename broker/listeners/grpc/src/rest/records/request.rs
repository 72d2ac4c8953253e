//! What the query and the headers of a POST request say about its records.

use caudal_broker_api::errors::{Refusal, invalid, shown};
use caudal_broker_api::relay::Condition;
use caudal_proto::delay::{self, DELIVER_AT};
use tonic::codegen::http::HeaderMap;
use tonic::codegen::http::request::Parts;

use super::headers::{self, CONTENT_TYPE, Header};
use super::idempotency_key::IdPrefix;
use super::{Query, condition};
use crate::rest::browsers::{Content, has_media_type, media_type};

const EVENT: &str = "application/cloudevents+json";
const EVENT_BATCH: &str = "application/cloudevents-batch+json";

/// All media types of Confluent's REST Proxy begin with this.
const REST_PROXY: &str = "application/vnd.kafka";

/// How a body becomes records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// A record for each JSON document.
    Documents(Content),
    /// One record, which must be JSON only if the topic has a schema: the data of a CloudEvent in binary mode.
    EventData,
    /// One record, byte for byte, whatever schema the topic has.
    Raw,
}

pub(super) enum Key {
    None,
    /// The key of all records.
    Shared(String),
    /// The name or the path of a field in each record.
    Field(String),
}

/// Where the records get their ids from.
pub(super) enum IdSource {
    /// The request's `Idempotency-Key`.
    Request(IdPrefix),
    /// The name or the path of a field in each record.
    Field(String),
}

pub(super) struct Request {
    pub(super) topic: String,
    pub(super) format: Format,
    pub(super) key: Key,
    pub(super) ids: Option<IdSource>,
    pub(super) condition: Option<Condition>,
    pub(super) partition: Option<i32>,
    /// The headers of each record.
    pub(super) headers: Vec<Header>,
    /// Whether the query gives a delivery time, so that a queue must forward the topic.
    pub(super) is_delayed: bool,
}

impl Request {
    pub(super) fn parse(topic: &str, head: &Parts) -> Result<Request, Refusal> {
        let known = ["key", "key_field", "id_field", "partition", "headers", "raw", "deliver_at"];
        let query = Query::parse(head.uri.query().unwrap_or_default(), &known)?;
        let key = match (query.text("key"), query.text("key_field")) {
            (None, None) => Key::None,
            (Some(key), None) => Key::Shared(key.to_owned()),
            (None, Some(field)) => Key::Field(field.to_owned()),
            (Some(_), Some(_)) => return Err(invalid("query", "key and key_field exclude each other")),
        };
        let ids = match query.text("id_field") {
            Some(field) => Some(IdSource::Field(field.to_owned())),
            None => IdPrefix::of(&head.headers).map(IdSource::Request),
        };
        let condition = condition::parse(&head.headers)?;
        if condition.is_some() && matches!(key, Key::None) {
            return Err(invalid("query", "a conditional write needs a key: pass key or key_field"));
        }

        let format = format(topic, &query, &head.headers)?;
        let listed = query.text("headers").unwrap_or_default();
        let mut headers = headers::select(&head.headers, listed, content_type(format, &head.headers))?;
        let due = query.text("deliver_at").map(delivery_time).transpose()?;
        let is_delayed = due.is_some();
        if let Some(value) = due {
            headers.retain(|(name, _)| !delay::is_deliver_at(name));
            headers.push((DELIVER_AT.to_owned(), value.into_bytes()));
        }
        let partition = query.number("partition")?;
        Ok(Request { topic: topic.to_owned(), format, key, ids, condition, partition, headers, is_delayed })
    }
}

/// The value of the header for the parameter `deliver_at`.
fn delivery_time(text: &str) -> Result<String, Refusal> {
    // The plus sign of a delay arrives as a space, unless the client has encoded it.
    let signed = text.strip_prefix(' ').map_or_else(|| text.to_owned(), |rest| format!("+{rest}"));
    if delay::parse_delay(signed.as_bytes()).is_some() {
        return Ok(signed);
    }

    let hint = if text.trim().contains(' ') { "; in a URL, write + as %2B" } else { "" };
    match delay::parse_time(text.as_bytes()) {
        Ok(ms) => Ok(ms.to_string()),
        Err(error) => Err(invalid("deliver_at", format!("{error}{hint}"))),
    }
}

fn format(topic: &str, query: &Query, headers: &HeaderMap) -> Result<Format, Refusal> {
    match query.text("raw") {
        Some("" | "true" | "1") => return Ok(Format::Raw),
        None | Some("false" | "0") => {}
        Some(_) => return Err(invalid("raw", "expected no value, true or false")),
    }
    if media_type(headers).to_ascii_lowercase().starts_with(REST_PROXY) {
        return Err(rest_proxy_envelope(topic));
    }
    if headers.contains_key("ce-specversion") && !has_media_type(headers, EVENT_BATCH) {
        return Ok(Format::EventData);
    }
    Content::of(headers).map(Format::Documents).ok_or_else(|| {
        let why = "expected application/json, or application/x-ndjson for JSON Lines; \
                   to store any other body as one record, add the parameter raw";
        invalid("Content-Type", why)
    })
}

/// An envelope is valid JSON, so it would otherwise be stored as one record without a key.
fn rest_proxy_envelope(topic: &str) -> Refusal {
    let why = format!(
        "the protocol of Confluent's REST Proxy is not supported: send the values without the envelope, as in \
         `curl 'HOST:PORT/v1/topics/{}/records?key=KEY' -H 'Content-Type: application/json' -d '[VALUE, VALUE]'`; for \
         different keys, pass key_field=FIELD or send a request for each; for a binary value, add the parameter raw",
        shown(topic)
    );
    invalid("Content-Type", why)
}

/// The media type of each record, if consumers need it. CloudEvents' Kafka binding tells its modes apart by it.
fn content_type(format: Format, headers: &HeaderMap) -> Option<&[u8]> {
    match format {
        Format::Documents(_) if has_media_type(headers, EVENT_BATCH) => Some(EVENT.as_bytes()),
        Format::Documents(_) if !has_media_type(headers, EVENT) => None,
        _ => headers.get(CONTENT_TYPE).map(|value| value.as_bytes()),
    }
}
