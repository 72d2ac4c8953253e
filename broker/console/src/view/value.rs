//! Keys, values and headers of records: as formatted JSON, as text, or in hexadecimal.

use std::fmt::Write;
use std::ops::Range;

use caudal_display::size::show_size;
use caudal_proto::batch::Headers;
use maud::{Markup, html};

use super::text::{plural, visible};
use crate::json::{self, Token};

/// The bytes of a value that its one-line form contains, and those before a match that are kept.
const LINE_BYTES: usize = 240;
const BEFORE_MATCH_BYTES: usize = 32;

/// The beginning of some bytes, and how to show it.
pub(crate) struct Value<'a> {
    bytes: &'a [u8],
    /// `None` if the bytes are binary.
    text: Option<&'a str>,
    size: usize,
}

impl<'a> Value<'a> {
    pub(crate) fn new(all: &'a [u8], limit: usize) -> Value<'a> {
        let bytes = &all[..all.len().min(limit)];
        let text = match str::from_utf8(bytes) {
            // The limit has cut a character.
            Err(error) if error.error_len().is_none() && bytes.len() < all.len() => {
                str::from_utf8(&bytes[..error.valid_up_to()]).ok()
            }
            other => other.ok(),
        };
        let is_binary = |byte: u8| byte < b' ' && !b"\n\r\t\x1b".contains(&byte);
        Value { bytes, text: text.filter(|text| !text.bytes().any(is_binary)), size: all.len() }
    }

    pub(crate) fn in_hex(self) -> Value<'a> {
        Value { text: None, ..self }
    }

    pub(crate) fn text(&self) -> Option<&'a str> {
        self.text
    }

    fn is_cut(&self) -> bool {
        self.bytes.len() < self.size
    }

    fn json(&self) -> Option<&'a str> {
        self.text.filter(|text| json::is_document(text, self.is_cut()))
    }

    /// The format and the size: `JSON, 1.20 KiB`.
    pub(crate) fn description(&self) -> String {
        let format = self.json().map(|_| "JSON").or(self.text.map(|_| "Text")).unwrap_or("Bytes");
        format!("{format}, {}", show_size(self.size as u64))
    }

    /// One line, in which `found` is visible and highlighted.
    pub(crate) fn line(&self, found: Option<Range<usize>>) -> Markup {
        let Some(text) = self.text else {
            let shown = &self.bytes[..self.bytes.len().min(LINE_BYTES / 3)];
            return html! { span.tag { "hex" } @for byte in shown { (format_args!(" {byte:02x}")) } };
        };
        let found = found.unwrap_or(0..0);
        let start = if found.end > 2 * BEFORE_MATCH_BYTES {
            found.start.saturating_sub(BEFORE_MATCH_BYTES)
        } else {
            0
        };
        let start = text.floor_char_boundary(start);
        let end = text.floor_char_boundary(start + LINE_BYTES);
        let found = found.start..found.end.min(end);
        let before = html! { @if start > 0 { "…" } (visible(&text[start..found.start])) };
        let after = html! { (visible(&text[found.end..end])) @if end < self.size { "…" } };
        html! {
            @if text.is_empty() { span.tag { "empty" } }
            @if found.is_empty() {
                (before) (after)
            } @else {
                // In a narrow column, the stylesheet shortens the text on both sides of the match.
                span.found {
                    @if found.start > 0 { span.before { bdi dir="ltr" { (before) } } }
                    mark { (visible(&text[found.clone()])) }
                    @if found.end < self.size { span.after { (after) } }
                }
            }
        }
    }

    pub(crate) fn block(&self) -> Markup {
        html! {
            pre.hex[self.text.is_none()] {
                code {
                    @if let Some(text) = self.json() { (formatted(text)) }
                    @else if let Some(text) = self.text { (visible(text)) }
                    @else { (hex_dump(self.bytes)) }
                }
            }
            @if self.is_cut() {
                p.hint { "Showing the first " (show_size(self.bytes.len() as u64)) " of " (show_size(self.size as u64)) "." }
            }
        }
    }
}

pub(crate) fn null() -> Markup {
    html! { span.tag { "null" } }
}

/// The headers that fit into `limit` bytes.
pub(crate) fn headers(headers: &Headers, limit: usize) -> Markup {
    let mut left = limit;
    let fitting = headers.iter().map_while(|(name, value)| {
        let room = Some(left).filter(|left| *left > 0)?;
        // A header without any bytes takes space on the page too.
        left = left.saturating_sub(32 + name.len() + value.as_ref().map_or(0, |value| value.len()));
        Some((name, value, room))
    });
    let fitting: Vec<_> = fitting.collect();
    let whole = |value: &Value<'_>| match value.text.filter(|text| text.len() > LINE_BYTES) {
        Some(text) => html! { (visible(text)) @if value.is_cut() { "…" } },
        None if value.text.is_none() && value.size > LINE_BYTES / 3 => value.block(),
        None => value.line(None),
    };
    html! {
        dl.headers aria-label="Headers" {
            @for (name, value, room) in &fitting {
                dt { (Value::new(name, *room).line(None)) }
                dd { (value.as_ref().map_or_else(null, |value| whole(&Value::new(value, *room)))) }
            }
        }
        @if fitting.len() < headers.len() { p.hint { (plural(headers.len() - fitting.len(), "more header")) } }
    }
}

/// Indents JSON. Only white space changes: numbers, escapes and the order of keys stay as they are written.
fn formatted(text: &str) -> Markup {
    html! {
        @for (indent, token, text) in json::indented(text) {
            @if let Some(indent) = indent { "\n" (indent) }
            @match token {
                Token::Key => span.key { (visible(text)) },
                Token::String => span.string { (visible(text)) },
                Token::Literal => span.literal { (text) },
                Token::Colon => ": ",
                Token::Open | Token::Close | Token::Comma => (text),
            }
        }
    }
}

/// As `hexdump -C` prints bytes.
fn hex_dump(bytes: &[u8]) -> String {
    let mut dump = String::new();
    for (row, bytes) in bytes.chunks(16).enumerate() {
        let digits: String = bytes.iter().map(|byte| format!("{byte:02x} ")).collect();
        let plain = |byte: &u8| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '.' };
        let text: String = bytes.iter().map(plain).collect();
        writeln!(dump, "{:08x}  {digits:48} |{text}|", row * 16)
            .expect("invariant: writing to a string succeeds");
    }
    dump
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text that a browser shows.
    fn shown(markup: Markup) -> String {
        let html = markup.into_string();
        let text: String = html.split('<').filter_map(|part| Some(part.split_once('>')?.1)).collect();
        text.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">")
    }

    #[test]
    fn json_is_indented_and_keeps_every_digit() {
        let value = Value::new(br#"{"z":9223372036854775807,"a":[1.10,{}],"z":"<b>"}"#, 100);
        let expected =
            "{\n  \"z\": 9223372036854775807,\n  \"a\": [\n    1.10,\n    {}\n  ],\n  \"z\": \"<b>\"\n}";
        assert_eq!(
            (shown(value.block()), value.description()),
            (expected.to_owned(), "JSON, 49 B".to_owned())
        );
    }

    #[test]
    fn binary_is_hexadecimal_but_text_that_is_cut_within_a_character_is_text() {
        assert_eq!(shown(Value::new(b"\0A", 9).block()), format!("00000000  {:48} |.A|\n", "00 41"));
        assert_eq!(shown(Value::new("aé".as_bytes(), 2).block()), "aShowing the first 2 B of 3 B.");
        assert_eq!(Value::new(b"a\xc3", 2).text(), None);
    }

    #[test]
    fn deep_json_grows_only_linearly() {
        let deep = "[".repeat(5000) + &"]".repeat(5000);
        let size = Value::new(deep.as_bytes(), deep.len()).block().into_string().len();
        assert!((deep.len() * 2..deep.len() * 60).contains(&size), "{size}");
    }

    proptest::proptest! {
        #[test]
        fn a_match_is_visible_wherever_it_is(before in "[a注<]{0,300}", after in "[a注<]{0,300}") {
            let text = format!("{before}needle{after}");
            let line = Value::new(text.as_bytes(), 4096).line(Some(before.len()..before.len() + 6)).into_string();
            proptest::prop_assert!(line.contains("<mark>needle</mark>"));
            let tags = 4 + if before.is_empty() { 0 } else { 4 } + if after.is_empty() { 0 } else { 2 };
            proptest::prop_assert_eq!(line.matches('<').count(), tags);
        }

        #[test]
        fn any_bytes_can_be_shown(bytes: Vec<u8>, limit in 0..40_usize) {
            let value = Value::new(&bytes, limit);
            proptest::prop_assert!(shown(value.block()).len() + shown(value.line(None)).len() < 1000);
        }
    }
}
