//! A record as the fields of the form, and as a command.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_broker_api::errors::shown;
use caudal_display::size::show_size;
use caudal_proto::batch::Record;
use caudal_proto::redrive::{SOURCE_HEADER, is_bookkeeping};
use caudal_proto::v1;

use super::encoding::FORMAT;
use crate::changes::command::{Command, word};
use crate::encoded::{self, as_text, decode};
use crate::limits::FORM_BYTES_MAX;
use crate::reply::Failure;
use crate::url::Parameters;

/// The contents of the form for a copy of a record. Submitting them produces the same bytes, without the headers that
/// would make the copy a dead letter or a redriven record.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub key: String,
    pub key_format: &'static str,
    pub value: String,
    pub value_format: &'static str,
    pub headers: String,
    pub headers_format: &'static str,
}

impl Fields {
    /// The JSON of a key or a value takes the place of its bytes.
    pub(super) fn of(
        record: &Record,
        [key_json, value_json]: [Option<String>; 2],
    ) -> Result<Fields, Failure> {
        let cannot = |why: &str| {
            Failure::invalid(format!(
                "this record cannot be sent again from the console, because {why}: use caudal produce"
            ))
        };
        let encoded = |bytes: &[u8], is_text: bool| match is_text {
            true => (String::from_utf8_lossy(bytes).into_owned(), "text"),
            false => (STANDARD.encode(bytes), "base64"),
        };
        let (key, key_format) = match (key_json, &record.key) {
            (Some(json), _) => (json, FORMAT),
            (None, Some(key)) => encoded(key, !key.is_empty() && as_text(key, false).is_some()),
            (None, None) => (String::new(), "text"),
        };
        let (value, value_format) = match (value_json, &record.value) {
            (Some(json), _) => (json, FORMAT),
            (None, Some(value)) => encoded(value, as_text(value, true).is_some()),
            (None, None) => (String::new(), "null"),
        };
        let kept = || {
            record
                .headers
                .iter()
                .filter(|(name, _)| !is_bookkeeping(name) && name != SOURCE_HEADER.as_bytes())
        };
        let are_text = kept().all(|(_, value)| value.is_none_or(|value| as_trimmed_text(&value).is_some()));
        let mut headers = String::new();
        for (name, value) in kept() {
            let name = as_trimmed_text(&name).filter(|name| is_header_name(name, value.is_some()));
            headers += name.ok_or_else(|| cannot("the name of a header cannot be written as name=value"))?;
            headers.extend(value.map(|value| format!("={}", encoded(&value, are_text).0)));
            headers.push('\n');
        }
        if key.len() + value.len() + headers.len() > FORM_BYTES_MAX / 2 {
            return Err(cannot(&format!("it is larger than {}", show_size(FORM_BYTES_MAX as u64 / 2))));
        }
        Ok(Fields {
            key,
            key_format,
            value,
            value_format,
            headers,
            headers_format: if are_text { "text" } else { "base64" },
        })
    }
}

/// The bytes as text, if they survive the removal of the spaces around a header's name and value.
fn as_trimmed_text(bytes: &[u8]) -> Option<&str> {
    as_text(bytes, false).filter(|text| text.trim() == *text)
}

/// A line with a colon and no `=` was meant as a header in the notation of HTTP.
fn is_header_name(name: &str, has_value: bool) -> bool {
    !name.is_empty() && !name.contains('=') && (has_value || !name.contains(':'))
}

#[derive(Debug, PartialEq)]
pub(super) struct Draft(pub v1::Record);

impl Draft {
    /// An empty key is null unless it is encoded. A header without `=` has a null value, and spaces around its parts are removed.
    pub(super) fn parse(form: &Parameters) -> Result<Draft, Failure> {
        let has_value = form.text("value_format") != "null";
        if !has_value && !form.text("value").trim().is_empty() {
            return Err(Failure::invalid(
                "a tombstone has no value: clear the value, or choose another format",
            ));
        }
        let value = has_value.then(|| decode(form.text("value"), form.text("value_format"), "the value"));
        let headers = form.text("headers").lines().filter(|line| !line.trim().is_empty()).map(|line| {
            let (name, value) = line
                .split_once('=')
                .map_or((line.trim(), None), |(name, value)| (name.trim(), Some(value.trim())));
            if !is_header_name(name, value.is_some()) {
                return Err(Failure::invalid(format!(
                    "expected a header as name=value, but found {:?}",
                    shown(line)
                )));
            }
            let what = format!("the value of header {:?}", shown(name));
            let value = value.map(|value| decode(value, form.text("headers_format"), &what)).transpose()?;
            Ok(v1::RecordHeader { key: name.to_owned(), value })
        });
        let headers = headers.collect::<Result<_, _>>()?;
        Ok(Draft(v1::Record {
            id: None,
            key: encoded::key(form)?,
            value: value.transpose()?,
            headers,
            timestamp_ms: None,
        }))
    }

    /// Text goes into options. Anything else goes into the input in base64, where a format string describes it.
    pub(super) fn command(&self, topic: &str, mut command: Command) -> String {
        let v1::Record { key, value, headers, .. } = &self.0;
        let (mut format, mut input) = (String::new(), String::new());
        match key.as_ref().map(|key| (key, as_text(key, false))) {
            Some((_, Some(text))) => command = command.option("--key", text),
            Some((key, None)) => (format, input) = ("%k{base64},".to_owned(), STANDARD.encode(key) + ","),
            None => {}
        }
        let content = |header: &v1::RecordHeader| header.value.clone().unwrap_or_default();
        if headers.iter().all(|header| as_text(&content(header), false).is_some()) {
            for header in headers {
                command = command.option(
                    "--header",
                    format_args!("{}={}", header.key, String::from_utf8_lossy(&content(header))),
                );
            }
        } else {
            format += "%H,%h{%k=%v{base64},}";
            input += &format!("{},", headers.len());
            input.extend(
                headers.iter().map(|header| format!("{}={},", header.key, STANDARD.encode(content(header)))),
            );
        }
        let bytes = value.as_deref().unwrap_or_default();
        match as_text(bytes, true) {
            Some(text) if !text.contains('\n') => (format, input) = (format + "%v\\n", input + text),
            Some(text) => (format, input) = (format + "%V,%v\\n", format!("{input}{},{text}", text.len())),
            None => (format, input) = (format + "%v{base64}\\n", input + &STANDARD.encode(bytes)),
        }
        command = command.option_if("--format", Some(format).filter(|format| format != "%v\\n"));
        command = if value.is_none() { command.flag("--tombstone") } else { command };
        format!("printf '%s\\n' {} | {}", word(&input), command.on(topic))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use caudal_proto::batch::{Builder, Codec, records};
    use proptest::prelude::*;

    use super::*;

    fn submit(fields: &[(&str, &str)]) -> Result<Draft, Failure> {
        let fields = fields.iter().map(|(name, value)| (name, value.replace('\n', "\r\n")));
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        Draft::parse(&Parameters::parse("", form.as_bytes())?)
    }

    fn bytes() -> impl Strategy<Value = Option<Bytes>> {
        let text = "[a =é\n\r\t\u{200b}]{0,5}".prop_map(String::into_bytes);
        prop::option::of(prop_oneof![text, prop::collection::vec(any::<u8>(), 0..5)].prop_map(Bytes::from))
    }

    proptest! {
        #[test]
        fn a_record_is_sent_again_with_the_same_bytes(
            key in bytes(), value in bytes(), headers in prop::collection::vec(("[a-c]( ?é)?", bytes()), 0..3),
        ) {
            let mut builder = Builder::new();
            let pairs = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
            builder.push(0, key.as_deref(), value.as_deref(), pairs).unwrap();
            let record = records(&builder.finish(Codec::None, None).unwrap(), 0).unwrap().next().unwrap().unwrap();
            let form = Fields::of(&record, [None, None]).unwrap();
            let draft = submit(&[
                ("key", &form.key), ("key_format", form.key_format),
                ("value", &form.value), ("value_format", form.value_format),
                ("headers", &form.headers), ("headers_format", form.headers_format),
            ]);
            let headers = headers.into_iter().map(|(key, value)| v1::RecordHeader { key, value }).collect();
            prop_assert_eq!(draft, Ok(Draft(v1::Record { key, value, headers, timestamp_ms: None, id: None })));
        }
    }

    #[test]
    fn input_that_would_be_lost_or_misread_is_rejected() {
        for fields in [
            [("value", "0g"), ("value_format", "hex")],
            [("key", "a"), ("key_format", "base64")],
            [("value", "a"), ("value_format", "null")],
            [("headers", "Content-Type: text"), ("headers_format", "text")],
        ] {
            assert!(submit(&fields).is_err(), "{fields:?}");
        }
    }

    #[test]
    fn the_command_uses_a_format_only_where_it_must() {
        let command = |fields: &[(&str, &str)]| submit(fields).unwrap().command("t", Command::new("produce"));
        assert_eq!(
            command(&[("key", "k"), ("value", "it's"), ("headers", "a=b")]),
            r"printf '%s\n' 'it'\''s' | caudal produce t --key k --header a=b"
        );
        assert_eq!(
            command(&[("key", "ff"), ("key_format", "hex"), ("value", "a\nb")]),
            r"printf '%s\n' $'/w==,3,a\nb' | caudal produce t --format '%k{base64},%V,%v\n'"
        );
    }
}
