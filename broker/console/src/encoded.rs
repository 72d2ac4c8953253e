//! Bytes in forms and URLs: as text, in hexadecimal or in base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use caudal_display::escape::is_plain;

use crate::reply::Failure;
use crate::url::Parameters;

/// The values of the fields that select a format, with their labels.
pub(crate) const ENCODINGS: [(&str, &str); 3] = [("text", "Text"), ("hex", "Hex"), ("base64", "Base64")];

/// The bytes as text, if a browser would submit that text unchanged.
pub(crate) fn as_text(bytes: &[u8], is_multiline: bool) -> Option<&str> {
    str::from_utf8(bytes)
        .ok()
        .filter(|text| text.chars().all(|c| is_plain(c) || c == '\t' || (is_multiline && c == '\n')))
}

pub(crate) fn decode(text: &str, format: &str, what: &str) -> Result<Bytes, Failure> {
    let bytes = match format {
        "hex" => hex::decode(text.replace(char::is_whitespace, "")).ok(),
        "base64" => STANDARD.decode(text.split_whitespace().collect::<String>()).ok(),
        // Browsers submit every line break as CRLF.
        _ => Some(text.replace("\r\n", "\n").into_bytes()),
    };
    bytes.map(Bytes::from).ok_or_else(|| {
        Failure::invalid(format!("{what} is not valid {format}: correct it, or choose another format"))
    })
}

/// The key in the fields `key` and `key_format`. An empty one is `None`, unless it is encoded.
pub(crate) fn key(form: &Parameters) -> Result<Option<Bytes>, Failure> {
    let text = form.text("key");
    let format = form.text("key_format");
    let has_key = !text.is_empty() || matches!(format, "hex" | "base64");
    has_key.then(|| decode(text, format, "the key")).transpose()
}
