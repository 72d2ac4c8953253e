//! Bytes in JSON: text if they are UTF-8, otherwise base64 with a mark. Bytes that are JSON themselves can be embedded.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::IgnoredAny;

/// A value that is nested more deeply is not embedded. Common parsers stop at 64 or 128 levels.
const EMBEDDED_DEPTH_MAX: usize = 60;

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

/// The text of these bytes, if it is one JSON value that can become part of another document.
pub fn embeddable(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok().filter(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())?;
    is_portable(text).then(|| text.trim_ascii())
}

/// Whether strict parsers accept this valid JSON within a document. One record must not make the others unreadable.
fn is_portable(json: &str) -> bool {
    let (mut depth, mut bytes) = (0_usize, json.bytes().enumerate());
    while let Some((start, byte)) = bytes.next() {
        match byte {
            b'[' | b'{' if depth == EMBEDDED_DEPTH_MAX => return false,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b'"' => {
                let mut is_escaped = false;
                let ends = |(_, byte): &(usize, u8)| {
                    let was_escaped = is_escaped;
                    is_escaped = !was_escaped && *byte == b'\\';
                    !was_escaped && *byte == b'"'
                };
                let string = &json[start..=bytes.find(ends).map_or(start, |(end, _)| end)];
                // Only a parser that builds the string rejects half of a surrogate pair.
                if string.contains("\\u") && serde_json::from_str::<String>(string).is_err() {
                    return false;
                }
            }
            _ => {}
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_that_strict_parsers_accept_is_embedded() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        let brackets = format!(r#"["\\", "\"{}"]"#, "[".repeat(200));
        for text in [&nested(EMBEDDED_DEPTH_MAX), &brackets, r#""\ud83d\ude00""#] {
            assert_eq!(embeddable(text.as_bytes()), Some(text));
        }
        for text in [&nested(EMBEDDED_DEPTH_MAX + 1), r#"{"a": "\ud800"}"#, "]"] {
            assert_eq!(embeddable(text.as_bytes()), None);
        }
    }
}
