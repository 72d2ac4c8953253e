//! Splits a request's body into JSON documents, and finds their keys. A document keeps its bytes.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use serde::de::{Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;

use crate::limits::{HTTP_EXPANDED_BYTES_MAX, HTTP_RECORD_BYTES};
use crate::rest::browsers::Content;

/// More documents exceed the limit of bytes, however short they are.
const DOCUMENTS_MAX: usize = HTTP_EXPANDED_BYTES_MAX / HTTP_RECORD_BYTES;

/// The positions of a document, of the elements of an array, or of the lines that are not blank.
pub(super) fn split(body: &[u8], content: Content) -> Result<Vec<Range<u32>>, String> {
    let text =
        str::from_utf8(body).map_err(|error| format!("it is not UTF-8 at byte {}", error.valid_up_to()))?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.trim_ascii().is_empty() {
        return Err("it is empty: send a JSON document, an array or JSON Lines".to_owned());
    }
    if content == Content::JsonLines {
        return split_lines(body, text);
    }
    let mut parser = serde_json::Deserializer::from_str(text);
    let documents = match text.trim_ascii_start().starts_with('[') {
        true => parser.deserialize_seq(Elements { body }),
        false => Deserialize::deserialize(&mut parser).map(|document| vec![range_of(document, body)]),
    };
    let documents = documents
        .map_err(|error| if error.is_data() { too_large() } else { format!("it is not JSON: {error}") })?;
    let advice = |error| format!("{error}; for JSON Lines, send Content-Type: application/x-ndjson");
    parser.end().map(|()| documents).map_err(advice)
}

fn split_lines(body: &[u8], text: &str) -> Result<Vec<Range<u32>>, String> {
    let mut documents = Vec::new();
    for (number, line) in (1_u64..).zip(text.lines()).filter(|(_, line)| !line.trim_ascii().is_empty()) {
        if documents.len() == DOCUMENTS_MAX {
            return Err(too_large());
        }
        let document = serde_json::from_str(line).map_err(|error| {
            let has_lost_newlines = number == 1 && line.len() == text.len() && line.contains("}{");
            let hint =
                if has_lost_newlines { "; curl -d removes newlines, so use --data-binary" } else { "" };
            format!("line {number} is not JSON: {error}{hint}")
        })?;
        documents.push(range_of(document, body));
    }
    Ok(documents)
}

/// `document` is a slice of `body`.
fn range_of(document: &RawValue, body: &[u8]) -> Range<u32> {
    let start = document.get().as_ptr().addr() - body.as_ptr().addr();
    start as u32..(start + document.get().len()) as u32
}

pub(super) fn too_large() -> String {
    format!(
        "its records take more than {HTTP_EXPANDED_BYTES_MAX} bytes, counting the key, the headers and \
         {HTTP_RECORD_BYTES} bytes for each: send several requests"
    )
}

/// Stops at the limit, because a body can have millions of elements.
struct Elements<'a> {
    body: &'a [u8],
}

impl<'a> Visitor<'a> for Elements<'a> {
    type Value = Vec<Range<u32>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut documents = Vec::new();
        while let Some(document) = elements.next_element()? {
            if documents.len() == DOCUMENTS_MAX {
                return Err(A::Error::custom("too many elements"));
            }
            documents.push(range_of(document, self.body));
        }
        Ok(documents)
    }
}

/// The JSON of a field. A name with dots is a path through objects, unless a member has that very name.
pub(super) fn field<'a>(mut document: &'a str, mut path: &str) -> Option<&'a str> {
    // Each level is parsed again, so the depth is limited.
    for _ in 0..8 {
        let (first, rest) = path.split_once('.').unwrap_or((path, ""));
        let mut parser = serde_json::Deserializer::from_str(document);
        let [exact, parent] = parser.deserialize_map(Members([path, first])).ok()?;
        if exact.is_some() {
            return exact.filter(|value| *value != "null");
        }
        (document, path) = (parent?, rest);
    }
    None
}

/// Finds the last member with each of these names, and keeps no others.
struct Members<'n>([&'n str; 2]);

impl<'a> Visitor<'a> for Members<'_> {
    type Value = [Option<&'a str>; 2];

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = [None; 2];
        while let Some((name, value)) = members.next_entry::<&'a RawValue, &'a RawValue>()? {
            let name = text(name.get()).map_err(A::Error::custom)?;
            for (wanted, found) in self.0.iter().zip(&mut found) {
                if name == *wanted {
                    *found = Some(value.get());
                }
            }
        }
        Ok(found)
    }
}

/// A string without its quotes, or else the JSON itself.
pub(super) fn text(json: &str) -> Result<Cow<'_, str>, String> {
    match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if content.contains('\\') => {
            serde_json::from_str(json).map(Cow::Owned).map_err(|error| error.to_string())
        }
        Some(content) => Ok(content.into()),
        None => Ok(json.into()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn texts(body: &str, content: Content) -> Result<Vec<&str>, String> {
        let ranges = split(body.as_bytes(), content)?;
        Ok(ranges.into_iter().map(|range| &body[range.start as usize..range.end as usize]).collect())
    }

    #[test]
    fn documents_keep_their_bytes() {
        let document = r#"{"b": 12345678901234567890.10, "a": "\u00e9"}"#;
        assert_eq!(texts(&format!("\u{feff} {document}\n"), Content::Json).unwrap(), [document]);
        assert_eq!(
            texts(&format!(" [{document}, [1], null]"), Content::Json).unwrap(),
            [document, "[1]", "null"]
        );
        assert_eq!(
            texts(&format!("{document}\r\n\r\n[1, 2]"), Content::JsonLines).unwrap(),
            [document, "[1, 2]"]
        );
    }

    #[test]
    fn an_error_says_where_and_what_to_do() {
        let array = |count| format!("[{}]", vec!["0"; count].join(","));
        for (body, content, words) in [
            (array(DOCUMENTS_MAX + 1), Content::Json, "several requests"),
            ("0\n".repeat(DOCUMENTS_MAX + 1), Content::JsonLines, "several requests"),
            ("{}\n{}".to_owned(), Content::Json, "x-ndjson"),
            ("{}\n\n{".to_owned(), Content::JsonLines, "line 3"),
            ("[1, 2".to_owned(), Content::Json, "not JSON"),
            (" \n".to_owned(), Content::JsonLines, "empty"),
        ] {
            assert!(texts(&body, content).unwrap_err().contains(words), "{body}");
        }
    }

    #[test]
    fn a_key_is_found_by_its_name_or_its_path() {
        let document = r#"{"id": 0, "\u0069d": 1.50, "a": {"b": "x\ny"}, "a.c": true, "none": null}"#;
        let key = |path| field(document, path).map(|value| text(value).unwrap().into_owned());
        assert_eq!(["id", "a.b", "a.c"].map(|path| key(path).unwrap()), ["1.50", "x\ny", "true"]);
        assert_eq!(["none", "b", "id.x"].map(key), [None, None, None]);
    }

    proptest! {
        #[test]
        fn any_text_gives_valid_documents_or_an_error(body in r#"[\[\]{}",:1a\\ \n]{0,24}"#, is_lines: bool) {
            for document in texts(&body, if is_lines { Content::JsonLines } else { Content::Json }).unwrap_or_default() {
                prop_assert!(serde_json::from_str::<serde::de::IgnoredAny>(document).is_ok());
                field(document, "a.a").map(text);
            }
        }
    }
}
