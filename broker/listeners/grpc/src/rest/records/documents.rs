//! Splits a request's body into JSON documents, and finds their keys. A document keeps its bytes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::limits::HTTP_RECORDS_MAX;
use crate::rest::browsers::Content;

/// A document, the elements of an array, or the lines that are not blank.
pub(super) fn split(body: &[u8], content: Content) -> Result<Vec<&RawValue>, String> {
    let text =
        str::from_utf8(body).map_err(|error| format!("it is not UTF-8 at byte {}", error.valid_up_to()))?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.trim_ascii().is_empty() {
        return Err("it is empty: send a JSON document, an array or JSON Lines".to_owned());
    }
    if content == Content::JsonLines {
        let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim_ascii().is_empty());
        let parse = |(count, (number, line)): (usize, (u64, _))| match count < HTTP_RECORDS_MAX {
            true => serde_json::from_str(line).map_err(|error| format!("line {number} is not JSON: {error}")),
            false => Err(too_many()),
        };
        return lines.enumerate().map(parse).collect();
    }
    let mut parser = serde_json::Deserializer::from_str(text);
    let documents = match text.trim_ascii_start().starts_with('[') {
        true => parser.deserialize_seq(Elements),
        false => serde::Deserialize::deserialize(&mut parser).map(|document| vec![document]),
    };
    let documents = documents
        .map_err(|error| if error.is_data() { too_many() } else { format!("it is not JSON: {error}") })?;
    let advice = |error| format!("{error}; for JSON Lines, send Content-Type: application/x-ndjson");
    parser.end().map(|()| documents).map_err(advice)
}

fn too_many() -> String {
    format!("it has more than {HTTP_RECORDS_MAX} records: send several requests")
}

/// Stops at the limit, because a body can have millions of elements.
struct Elements;

impl<'a> Visitor<'a> for Elements {
    type Value = Vec<&'a RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut documents = Vec::new();
        while let Some(document) = elements.next_element()? {
            if documents.len() == HTTP_RECORDS_MAX {
                return Err(A::Error::custom("too many elements"));
            }
            documents.push(document);
        }
        Ok(documents)
    }
}

/// The JSON of a field. A name with dots is a path through objects, unless a member has that very name.
pub(super) fn field<'a>(mut document: &'a RawValue, mut path: &str) -> Option<&'a RawValue> {
    // Each level is parsed again, so the depth is limited.
    for _ in 0..8 {
        let mut members: BTreeMap<Cow<'_, str>, &RawValue> = serde_json::from_str(document.get()).ok()?;
        if let Some(value) = members.remove(path) {
            return Some(value).filter(|value| value.get() != "null");
        }
        let (name, rest) = path.split_once('.')?;
        (document, path) = (members.remove(name)?, rest);
    }
    None
}

/// A string without its quotes, or else the JSON itself.
pub(super) fn text(value: &RawValue) -> Result<Vec<u8>, String> {
    match value.get().starts_with('"') {
        true => serde_json::from_str::<String>(value.get())
            .map(String::into_bytes)
            .map_err(|error| error.to_string()),
        false => Ok(value.get().into()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn texts(body: &str, content: Content) -> Result<Vec<&str>, String> {
        Ok(split(body.as_bytes(), content)?.into_iter().map(RawValue::get).collect())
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
        assert_eq!(texts(&array(HTTP_RECORDS_MAX), Content::Json).unwrap().len(), HTTP_RECORDS_MAX);
        assert_eq!(
            texts(&"0\n".repeat(HTTP_RECORDS_MAX), Content::JsonLines).unwrap().len(),
            HTTP_RECORDS_MAX
        );
        for (body, content, words) in [
            (array(HTTP_RECORDS_MAX + 1), Content::Json, "more than 1000"),
            ("0\n".repeat(HTTP_RECORDS_MAX + 1), Content::JsonLines, "more than 1000"),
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
        let document =
            serde_json::from_str(r#"{"id": 1.50, "a": {"b": "x\ny"}, "a.c": true, "none": null}"#).unwrap();
        let key = |path| field(document, path).map(|value| String::from_utf8(text(value).unwrap()).unwrap());
        assert_eq!(["id", "a.b", "a.c"].map(|path| key(path).unwrap()), ["1.50", "x\ny", "true"]);
        assert_eq!(["none", "b", "id.x"].map(key), [None, None, None]);
    }

    proptest! {
        #[test]
        fn any_text_gives_valid_documents_or_an_error(body in r#"[\[\]{}",:1a\\ \n]{0,24}"#, is_lines: bool) {
            for document in split(body.as_bytes(), if is_lines { Content::JsonLines } else { Content::Json }).unwrap_or_default() {
                prop_assert!(serde_json::from_str::<serde::de::IgnoredAny>(document.get()).is_ok());
                field(document, "a.a").map(text);
            }
        }
    }
}
