//! `-f json`: reads the objects that `caudal consume -f json` prints.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::format::{Input, InputError};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// `value` is required and unknown fields are errors, so that other JSON cannot become a tombstone or lose its fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document<'a> {
    // These describe the source. The target may have other partitions.
    #[serde(default, rename = "topic")]
    _topic: IgnoredAny,
    #[serde(default, rename = "partition")]
    _partition: IgnoredAny,
    #[serde(default, rename = "offset")]
    _offset: IgnoredAny,
    #[serde(default, rename = "version")]
    _version: IgnoredAny,
    timestamp: Option<i64>,
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    key_encoding: Option<Encoding>,
    #[serde(borrow)]
    value: &'a RawValue,
    value_encoding: Option<Encoding>,
    #[serde(borrow, default)]
    headers: Vec<Header<'a>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header<'a> {
    #[serde(borrow)]
    key: &'a RawValue,
    key_encoding: Option<Encoding>,
    #[serde(borrow)]
    value: &'a RawValue,
    value_encoding: Option<Encoding>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Base64,
    /// The field itself is the data, as `consume --decode` prints it.
    Json,
}

/// Converts an input whose value is one line into the record that the line describes. Returns `None` for a blank line.
pub(super) fn parse(input: Input) -> Result<Option<Input>, InputError> {
    let line = input.line;
    let text = input.value.unwrap_or_default();
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&text).trim_ascii();
    if text.is_empty() {
        return Ok(None);
    }
    match record(text) {
        Ok(record) => Ok(Some(Input { line, ..record })),
        Err(what) => Err(InputError::Mismatch { line, what }),
    }
}

fn record(text: &[u8]) -> Result<Input, String> {
    let document = document(text).map_err(|why| {
        format!(
            "{why}; -f json reads one object per line, as `caudal consume -f json` prints it: to produce other JSON as \
             values, use --input json"
        )
    })?;
    let mut headers = Vec::with_capacity(document.headers.len());
    for header in document.headers {
        let key = bytes("a header's key", header.key.get(), header.key_encoding)?;
        let key =
            key.and_then(|key| String::from_utf8(key).ok()).ok_or("a header's key must be UTF-8 text")?;
        headers.push((key, bytes("a header's value", header.value.get(), header.value_encoding)?));
    }
    Ok(Input {
        // In Kafka, -1 means that a record has no timestamp.
        timestamp: document.timestamp.filter(|timestamp| *timestamp != -1),
        key: bytes("the key", document.key.map_or("null", RawValue::get), document.key_encoding)?,
        value: bytes("the value", document.value.get(), document.value_encoding)?,
        headers,
        ..Input::default()
    })
}

fn document(text: &[u8]) -> Result<Document<'_>, String> {
    // Serde would also take the elements of an array for the fields.
    if !text.starts_with(b"{") {
        return Err("expected a JSON object".to_owned());
    }
    // Serde sees only this line, so its line number would contradict that of the input.
    serde_json::from_slice(text)
        .map_err(|error| error.to_string().replace(" at line 1 column ", " at column "))
}

/// The data of a field, given as its JSON text. `None` is null.
fn bytes(field: &str, json: &str, encoding: Option<Encoding>) -> Result<Option<Vec<u8>>, String> {
    if let Some(Encoding::Json) = encoding {
        return Ok(Some(json.as_bytes().to_vec()));
    }
    let text: Option<String> = serde_json::from_str(json).map_err(|_| {
        format!(
            "{field} is neither a valid string nor null: to send its JSON text, set its encoding to \"json\""
        )
    })?;
    match (text, encoding) {
        (Some(text), Some(Encoding::Base64)) => {
            STANDARD.decode(text).map(Some).map_err(|error| format!("{field} is not valid base64: {error}"))
        }
        (text, _) => Ok(text.map(String::into_bytes)),
    }
}

#[cfg(test)]
mod tests {
    use caudal_display::record::write_document;
    use proptest::prelude::*;

    use super::*;

    fn read(line: &[u8]) -> Result<Option<Input>, String> {
        parse(Input { line: 7, value: Some(line.to_vec()), ..Input::default() })
            .map_err(|error| error.to_string())
    }

    fn data() -> impl Strategy<Value = Option<Vec<u8>>> {
        prop::option::of(prop_oneof![any::<Vec<u8>>(), any::<String>().prop_map(String::into_bytes)])
    }

    proptest! {
        #[test]
        fn every_printed_record_is_read_back(
            key in data(),
            value in data(),
            headers in prop::collection::vec((any::<String>(), data()), 0..4),
            timestamp in 0..i64::MAX,
        ) {
            let pairs = headers.iter().map(|(key, value)| (key.as_bytes(), value.as_deref()));
            let mut line = Vec::new();
            write_document(("t", 1, 2), timestamp, (key.as_deref(), value.as_deref()), [None, None], pairs, &mut line);
            let expected = Input { line: 7, timestamp: Some(timestamp), key, value, headers, ..Input::default() };
            prop_assert_eq!(read(&line), Ok(Some(expected)));
        }
    }

    #[test]
    fn decoded_fields_keep_their_json_text() {
        let line =
            br#"{"key":"a","key_encoding":"json","value":{"b":1.10,"a":1e400},"value_encoding":"json"}"#;
        let record = read(line).unwrap().unwrap();
        assert_eq!(record.key.unwrap(), br#""a""#);
        assert_eq!(record.value.unwrap(), br#"{"b":1.10,"a":1e400}"#);
        let null = read(br#"{"value":null,"value_encoding":"json"}"#).unwrap().unwrap();
        assert_eq!(null.value.unwrap(), b"null", "a decoded null is not a tombstone");
    }

    #[test]
    fn only_the_value_is_required() {
        let expected = Input { line: 7, value: Some(b"v".to_vec()), ..Input::default() };
        assert_eq!(read(b"\xef\xbb\xbf{\"value\":\"v\",\"timestamp\":-1}\r"), Ok(Some(expected)));
        assert_eq!(read(b" \r"), Ok(None));
    }

    #[test]
    fn other_json_is_rejected_with_its_line() {
        for (line, why) in [
            (r#"{"key":"k"}"#, "missing field `value`"),
            (r#"{"id":1,"value":"v"}"#, "unknown field `id`"),
            (r#"["t",0,0,0,null,null,"v",null,[]]"#, "--input json"),
            ("{", "one object per line"),
            (r#"{"value":"a"}{"value":"b"}"#, "trailing characters at column"),
            (r#"{"value":{"a":1}}"#, "neither a valid string nor null"),
            (r#"{"value":"!","value_encoding":"base64"}"#, "the value is not valid base64"),
            (r#"{"value":"00","value_encoding":"hex"}"#, "unknown variant `hex`"),
            (
                r#"{"value":"","headers":[{"key":"/w==","key_encoding":"base64","value":""}]}"#,
                "must be UTF-8",
            ),
        ] {
            let error = read(line.as_bytes()).unwrap_err();
            assert!(error.starts_with("input line 7: ") && error.contains(why), "{line}: {error}");
        }
    }
}
