//! What a search looks for: a text, a regular expression, `field = value`, or the dead letters of a queue.

use std::ops::Range;
use std::sync::Arc;

use caudal_proto::batch::Record;
use caudal_proto::redrive::{Progress, is_letter_of};

use super::decode::{Decoder, Part};
use super::pattern::Pattern;
use crate::escapes;
use crate::json::{self, Token};
use crate::limits::SEARCH_BYTES_MAX;
use crate::reply::Failure;

/// The values of the parameters `match` and `in`, with their labels. The first is the default.
pub(crate) const KINDS: [(&str, &str); 3] =
    [("text", "Text"), ("regex", "Regular expression"), ("field", "Field = value")];
pub(crate) const PARTS: [(&str, &str); 4] =
    [("all", "Anywhere"), ("key", "Key"), ("value", "Value"), ("headers", "Headers")];

#[derive(Debug, Clone)]
pub(crate) struct Filter {
    test: Test,
    in_key: bool,
    in_value: bool,
    in_headers: bool,
    decoder: Option<Arc<Decoder>>,
}

#[derive(Debug, Clone)]
enum Test {
    Pattern(Pattern),
    /// A field of a JSON document, or a header. A value in quotes matches only strings.
    Field {
        path: String,
        value: String,
        is_quoted: bool,
        /// Finds `value` anywhere.
        needle: Pattern,
    },
    /// A dead letter of this queue that has not been redriven.
    PendingLetter {
        queue: String,
        progress: Progress,
    },
}

impl Filter {
    /// `None` if the text is empty.
    pub(crate) fn parse(text: &str, kind: &str, part: &str) -> Result<Option<Filter>, Failure> {
        if text.is_empty() {
            return Ok(None);
        }
        if text.len() > SEARCH_BYTES_MAX {
            return Err(Failure::invalid(format!("the search text is longer than {SEARCH_BYTES_MAX} bytes")));
        }
        let test = match kind {
            "regex" => Test::Pattern(Pattern::regex(text)?),
            "field" => field(text)?,
            _ => Test::Pattern(Pattern::text(text)?),
        };
        let includes = |name| part == name || !matches!(part, "key" | "value" | "headers");
        Ok(Some(Filter {
            test,
            in_key: includes("key"),
            in_value: includes("value"),
            in_headers: includes("headers"),
            decoder: None,
        }))
    }

    pub(crate) fn pending_letters(queue: &str, progress: Progress) -> Filter {
        let test = Test::PendingLetter { queue: queue.to_owned(), progress };
        Filter { test, in_key: false, in_value: false, in_headers: false, decoder: None }
    }

    /// Searches the JSON of the keys and values that have a schema.
    pub(super) fn decoding(self, decoder: Option<Arc<Decoder>>) -> Filter {
        Filter { decoder, ..self }
    }

    fn passes(&self, record: &Record, part: Part) -> bool {
        let json = self.decoder.as_ref().and_then(|decoder| decoder.searchable(record, part));
        json.as_deref().map(str::as_bytes).or(part.of(record)).is_some_and(|bytes| self.test.passes(bytes))
    }

    pub(crate) fn matches(&self, partition: i32, record: &Record) -> bool {
        if let Test::PendingLetter { queue, progress } = &self.test {
            return progress.is_pending(partition, record.offset) && is_letter_of(record, queue);
        }
        let header = |name: &[u8], content: Option<&[u8]>| match &self.test {
            Test::Field { path, value, .. } => {
                let is_equal = |bytes: &[u8]| bytes == value.as_bytes();
                name == path.as_bytes() && content.is_some_and(|bytes| in_either_form(bytes, is_equal))
            }
            test => test.passes(name) || content.is_some_and(|bytes| test.passes(bytes)),
        };
        (self.in_key && self.passes(record, Part::Key))
            || (self.in_value && self.passes(record, Part::Value))
            || (self.in_headers
                && record.headers.iter().any(|(name, content)| header(&name, content.as_deref())))
    }

    /// The first match in a key or a value, to highlight it.
    pub(crate) fn find(&self, text: &str, is_key: bool) -> Option<Range<usize>> {
        let Test::Pattern(pattern) = &self.test else { return None };
        let is_searched = if is_key { self.in_key } else { self.in_value };
        if !is_searched {
            return None;
        }
        let bytes = text.as_bytes();
        let found = pattern.find(bytes).or_else(|| {
            let found = pattern.find(&escapes::resolved(bytes)?)?;
            Some(escapes::original_position(bytes, found.start)..escapes::original_position(bytes, found.end))
        })?;
        Some(text.floor_char_boundary(found.start)..text.ceil_char_boundary(found.end))
    }
}

/// Whether the bytes pass as they are written, or with their JSON escapes resolved.
fn in_either_form(bytes: &[u8], passes: impl Fn(&[u8]) -> bool) -> bool {
    passes(bytes) || escapes::resolved(bytes).is_some_and(|resolved| passes(&resolved))
}

impl Test {
    fn passes(&self, bytes: &[u8]) -> bool {
        match self {
            Test::Pattern(pattern) => in_either_form(bytes, |bytes| pattern.is_match(bytes)),
            Test::PendingLetter { .. } => false,
            // Parsing is slow, and a document without escapes can have the value only as it is written.
            Test::Field { needle, .. } if !needle.is_match(bytes) && !bytes.contains(&b'\\') => false,
            Test::Field { path, value, is_quoted, .. } => str::from_utf8(bytes).is_ok_and(|text| {
                json::has_field(text, path, |token, text| match token {
                    Token::String => json::unquoted(text).is_some_and(|text| text == *value),
                    _ => !is_quoted && text == value,
                })
            }),
        }
    }
}

fn field(text: &str) -> Result<Test, Failure> {
    let expected = || Failure::invalid("expected a field and a value, such as customer.id = 42");
    let (path, value) = text.split_once('=').ok_or_else(expected)?;
    let (path, value) = (path.trim(), value.strip_prefix('=').unwrap_or(value).trim());
    let path = path.strip_prefix("$.").or(path.strip_prefix('.')).unwrap_or(path);
    if path.is_empty() || path.ends_with(['!', '<', '>']) {
        return Err(expected());
    }
    let quoted = json::unquoted(value);
    let is_quoted = quoted.is_some();
    let value = quoted.unwrap_or(value.into()).into_owned();
    Ok(Test::Field { path: path.to_owned(), needle: Pattern::exact(&value)?, value, is_quoted })
}

/// Whether a search text has the form `customer.id = 42`, unlike a sentence, a URL or base64.
pub(crate) fn looks_like_field(text: &str) -> bool {
    let is_path = |path: &str| path.chars().all(|c| c.is_alphanumeric() || "._-$@".contains(c));
    matches!(field(text), Ok(Test::Field { path, value, .. }) if is_path(&path) && !value.is_empty())
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec, records};

    use super::*;

    fn finds(text: &str, kind: &str, part: &str) -> bool {
        let value = r#"{"id":9007199254740993,"to":{"city":"M\u00e1laga","zip":"29"},"items":[{"n":1},{"n":2}],"x":"Größe (a+b)"}"#;
        let mut builder = Builder::new();
        builder.push(0, Some(b"\xffuser-7"), Some(value.as_bytes()), [("trace", Some(&b"abc"[..]))]).unwrap();
        let batch = builder.finish(Codec::None, None).unwrap();
        let record = records(&batch, 0).unwrap().next().unwrap().unwrap();
        Filter::parse(text, kind, part).unwrap().unwrap().matches(0, &record)
    }

    #[test]
    fn a_text_is_found_in_any_case_but_only_in_the_chosen_part() {
        for (text, home) in
            [("USER-7", "key"), ("GRÖßE (A+B)", "value"), ("ABC", "headers"), ("trace", "headers")]
        {
            for (part, _) in PARTS {
                assert_eq!(finds(text, "text", part), part == "all" || part == home, "{text} in {part}");
            }
        }
        assert!(!finds("u.er", "text", "all") && finds(r"^\xffu.er-\d$", "regex", "all"));
    }

    #[test]
    fn escapes_hide_no_match_in_any_part() {
        let written = br#"{"caf\u00e9":"Jos\u00e9 \ud83d\ude00 a\/b \"c\""}"#;
        let mut builder = Builder::new();
        let headers = [("json", Some(&written[..])), ("name", Some(&br"Jos\u00e9"[..]))];
        builder.push(0, Some(written), Some(written), headers).unwrap();
        let record =
            records(&builder.finish(Codec::None, None).unwrap(), 0).unwrap().next().unwrap().unwrap();
        let finds = |text, kind, part| Filter::parse(text, kind, part).unwrap().unwrap().matches(0, &record);
        for (part, _) in PARTS {
            for text in ["josé", "CAFÉ", "😀", "a/b \"c\"", r"Jos\u00e9"] {
                assert!(finds(text, "text", part), "{text} in {part}");
            }
            assert!(finds("Jos(é|e) 😀", "regex", part) && !finds("Jose", "text", part));
        }
        assert!(
            finds("name = José", "field", "headers") && finds("café = José 😀 a/b \"c\"", "field", "key")
        );
        let text = str::from_utf8(written).unwrap();
        let found = Filter::parse("é 😀", "text", "").unwrap().unwrap().find(text, false).unwrap();
        assert_eq!(&text[found], r"\u00e9 \ud83d\ude00");
    }

    #[test]
    fn a_field_is_compared_exactly() {
        for text in [
            "id = 9007199254740993",
            "to.city=Málaga",
            ".to.zip == 29",
            "to.zip = \"29\"",
            "items.n = 2",
            "trace = abc",
        ] {
            assert!(finds(text, "field", "all"), "{text}");
        }
        for text in [
            "id = 9007199254740992",
            "id = \"9007199254740993\"",
            "zip = 29",
            "n = 2",
            "to.zip = 2",
            "trace = ab",
        ] {
            assert!(!finds(text, "field", "all"), "{text}");
        }
    }

    #[test]
    fn a_field_is_found_with_and_without_escapes() {
        let passes = |text, document: &str| field(text).unwrap().passes(document.as_bytes());

        for document in [r#"{"sum":"(a+b)"}"#, r#"{"sum":"(a\u002bb)"}"#] {
            assert!(passes("sum = (a+b)", document) && passes("sum = \"(a+b)\"", document), "{document}");
            assert!(!passes("sum = (A+B)", document) && !passes("total = (a+b)", document), "{document}");
        }
        assert!(passes("sum = \"\"", r#"{"sum":""}"#) && passes("sum = 1e+3", r#"{"sum":1e+3}"#));
    }

    #[test]
    fn an_invalid_search_says_why() {
        let error = |text: &str, kind| Filter::parse(text, kind, "").unwrap_err().message;
        assert!(error("(a", "regex").ends_with("not valid: unclosed group"));
        assert!(error("(a{100}){100}", "regex").contains("too large"));
        assert!(
            error("id", "field").contains("customer.id = 42")
                && error("id != 1", "field").contains("expected")
        );
        assert!(error(&"a".repeat(SEARCH_BYTES_MAX + 1), "text").contains("longer than"));
    }

    proptest::proptest! {
        #[test]
        fn any_text_finds_itself(text in "\\PC{1,12}") {
            let found = Filter::parse(&text, "text", "").unwrap().unwrap().find(&text, false);
            proptest::prop_assert_eq!(found.map(|found| found.start), Some(0));
        }
    }
}
