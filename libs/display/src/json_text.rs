//! Bytes in JSON: text if they are UTF-8, otherwise base64 with a mark. Bytes that are JSON themselves can be embedded.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::json_syntax::{is_portable, unescaped_prefix};

/// How many bytes of a string are escaped at a time.
const ESCAPE_BLOCK_BYTES: usize = 128;

/// The text of these bytes, and `base64` if they had to be encoded.
pub fn json_text(bytes: &[u8]) -> (String, Option<&'static str>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.to_owned(), None),
        Err(_) => (STANDARD.encode(bytes), Some("base64")),
    }
}

/// The same for bytes that can be null, which is not the same as empty.
pub fn json_optional(bytes: Option<&[u8]>) -> (Option<String>, Option<&'static str>) {
    match bytes {
        None => (None, None),
        Some(bytes) => {
            let (text, encoding) = json_text(bytes);
            (Some(text), encoding)
        }
    }
}

/// The text of these bytes, if it is one JSON value that can become part of another document. One record must not make the others
/// unreadable, so strict parsers must accept it there.
pub fn embeddable(bytes: &[u8]) -> Option<&str> {
    is_portable(bytes).then(|| str::from_utf8(bytes.trim_ascii()).ok())?
}

/// Valid JSON without line breaks. They can occur only between tokens, so they become spaces.
pub fn on_one_line(json: &str) -> Cow<'_, str> {
    if has_control_character(json) { json.replace(['\r', '\n'], " ").into() } else { json.into() }
}

/// Appends a string, exactly as `serde_json` writes it.
pub(crate) fn write_string(text: &str, out: &mut Vec<u8>) {
    let (plain, rest) = text.as_bytes().split_at(unescaped_prefix(text.as_bytes()));
    if !rest.is_empty() && has_control_character(text) {
        return serde_json::to_writer(out, text).expect("invariant: a Vec accepts all writes");
    }

    out.push(b'"');
    out.extend_from_slice(plain);

    // A value that is JSON has a quote every few bytes, so this loop has no branch for them: it leaves a gap, which is a backslash.
    let is_escaped = |byte: u8| u8::from(byte == b'"') | u8::from(byte == b'\\');
    for block in rest.chunks(ESCAPE_BLOCK_BYTES) {
        let mut escaped = [b'\\'; 2 * ESCAPE_BLOCK_BYTES];
        let mut length = 0;
        for byte in block {
            length += usize::from(is_escaped(*byte));
            escaped[length] = *byte;
            length += 1;
        }
        out.extend_from_slice(&escaped[..length]);
    }
    out.push(b'"');
}

/// It does not stop at the first one, so that the compiler can vectorise it.
fn has_control_character(text: &str) -> bool {
    text.bytes().fold(u8::MAX, u8::min) < b' '
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json_syntax::DEPTH_MAX;

    #[test]
    fn only_json_that_strict_parsers_accept_is_embedded() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        let brackets = format!(r#"["\\", "\"{}"]"#, "[".repeat(200));
        for text in [&nested(DEPTH_MAX), &brackets, r#""\ud83d\ude00""#] {
            assert_eq!(embeddable(text.as_bytes()), Some(text));
        }
        for text in [&nested(DEPTH_MAX + 1), r#"{"a": "\ud800"}"#, "]"] {
            assert_eq!(embeddable(text.as_bytes()), None);
        }
    }
}
