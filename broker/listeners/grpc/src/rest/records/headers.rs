//! Selects the headers of a request that are copied into each of its records.

use caudal_broker_api::errors::{Refusal, invalid, shown};
use caudal_proto::delay::is_deliver_at;
use percent_encoding::percent_decode;
use tonic::codegen::http::{HeaderMap, HeaderName};

/// The name and the value of a record's header.
pub(super) type Header = (String, Vec<u8>);

pub(super) const CONTENT_TYPE: &str = "content-type";

/// Consumers can pass the first on to the services that they call. The others are W3C's and Zipkin's trace context.
const ALWAYS_KEPT: [&str; 5] = ["idempotency-key", "traceparent", "tracestate", "baggage", "b3"];

/// A header whose name contains one of these is never stored: everybody who may read the topic could log in with it.
const CREDENTIAL_WORDS: [&str; 12] = [
    "authorization",
    "authentication",
    "cookie",
    "credential",
    "password",
    "secret",
    "token",
    "jwt",
    "api-key",
    "api_key",
    "apikey",
    "access-key",
];

/// `listed` is the parameter `headers`. `content_type` is stored in place of the request's own.
pub(super) fn select(
    headers: &HeaderMap,
    listed: &str,
    content_type: Option<&[u8]>,
) -> Result<Vec<Header>, Refusal> {
    let mut listed = parse_names(listed)?;
    listed.retain(|name| content_type.is_none() || name != CONTENT_TYPE);
    let mut kept = Vec::new();
    for (name, value) in headers {
        let text = name.as_str();
        if let Some(attribute) = text.strip_prefix("ce-") {
            // The prefix of CloudEvents' Kafka binding.
            kept.push((format!("ce_{attribute}"), decode_attribute(value.as_bytes()).into_bytes()));
        } else if ALWAYS_KEPT.contains(&text)
            || is_deliver_at(text)
            || text.starts_with("x-b3-")
            || listed.contains(name)
        {
            kept.push((text.to_owned(), value.as_bytes().to_vec()));
        }
    }
    kept.extend(content_type.map(|value| (CONTENT_TYPE.to_owned(), value.to_vec())));
    Ok(kept)
}

fn parse_names(listed: &str) -> Result<Vec<HeaderName>, Refusal> {
    let mut names = Vec::new();
    for text in listed.split(',').map(str::trim).filter(|text| !text.is_empty()) {
        let Ok(name) = text.parse::<HeaderName>() else {
            return Err(invalid("headers", format!("{:?} is not the name of a header", shown(text))));
        };
        if CREDENTIAL_WORDS.iter().any(|word| name.as_str().contains(word)) {
            let why = format!("{:?} may contain credentials, which are never stored: remove it", shown(text));
            return Err(invalid("headers", why));
        }
        names.push(name);
    }
    Ok(names)
}

/// CloudEvents' HTTP binding quotes and percent-encodes an attribute, and its Kafka binding has plain UTF-8.
///
/// Some SDKs encode nothing. So a value that does not decode is kept as it was sent, instead of losing the event.
fn decode_attribute(value: &[u8]) -> String {
    let value = unquote(value);
    if let Ok(decoded) = percent_decode(&value).decode_utf8() {
        return decoded.into_owned();
    }
    // Python and Node.js send the text of a header as Latin-1.
    String::from_utf8(value)
        .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect())
}

/// The content of an HTTP quoted string, or any other value unchanged.
fn unquote(value: &[u8]) -> Vec<u8> {
    let [b'"', quoted @ .., b'"'] = value else { return value.to_vec() };
    let mut content = Vec::with_capacity(quoted.len());
    let mut bytes = quoted.iter();
    while let Some(byte) = bytes.next() {
        content.extend(if *byte == b'\\' { bytes.next() } else { Some(byte) });
    }
    content
}

#[test]
fn an_attribute_is_decoded_once_and_is_always_utf8() {
    for (sent, stored) in [
        (&b"Euro%20%E2%82%ac"[..], "Euro €"),
        (b"a%2520b+c", "a%20b+c"),
        (br#""a \"b\" %25""#, r#"a "b" %"#),
        (b"\"", "\""),
        (b"100%", "100%"),
        (b"%C0%A0", "%C0%A0"),
        (b"Jos\xe9", "José"),
    ] {
        assert_eq!(decode_attribute(sent), stored);
    }
}
