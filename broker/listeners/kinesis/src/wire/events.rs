//! Frames the messages of an AWS event stream.

use caudal_broker_api::errors::shown;

use super::Encoding;
use crate::error::Error;

pub(crate) const CONTENT_TYPE: &str = "application/vnd.amazon.eventstream";

/// The type of a header whose value is a string.
const STRING: u8 = 7;

pub(crate) fn event(name: &str, encoding: Encoding, payload: &[u8]) -> Vec<u8> {
    frame("event", &[(":event-type", name)], encoding, payload)
}

pub(crate) fn exception(error: &Error, encoding: Encoding) -> Vec<u8> {
    let name = error.kind.name();
    // botocore reads the last two if the type is not in its model of the stream.
    let headers = [
        (":exception-type", name.as_str()),
        (":error-code", &name),
        (":error-message", &shown(&error.message)),
    ];
    frame("exception", &headers, encoding, &error.encode(encoding))
}

/// Two lengths and their checksum, the headers, the payload, and a checksum of everything.
fn frame(kind: &str, more: &[(&str, &str)], encoding: Encoding, payload: &[u8]) -> Vec<u8> {
    let mut headers = Vec::new();
    for (name, value) in
        [(":message-type", kind), (":content-type", encoding.content_type())].iter().chain(more)
    {
        headers.push(name.len() as u8);
        headers.extend_from_slice(name.as_bytes());
        headers.push(STRING);
        headers.extend_from_slice(&(value.len() as u16).to_be_bytes());
        headers.extend_from_slice(value.as_bytes());
    }
    let total = 12 + headers.len() + payload.len() + 4;
    let mut frame = Vec::with_capacity(total);
    frame.extend_from_slice(&(total as u32).to_be_bytes());
    frame.extend_from_slice(&(headers.len() as u32).to_be_bytes());
    frame.extend_from_slice(&crc32fast::hash(&frame).to_be_bytes());
    frame.extend_from_slice(&headers);
    frame.extend_from_slice(payload);
    frame.extend_from_slice(&crc32fast::hash(&frame).to_be_bytes());
    frame
}
