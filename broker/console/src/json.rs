//! Splits JSON into tokens without converting them, so that numbers keep all their digits.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use crate::limits::JSON_INDENT_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token {
    /// `{` or `[`.
    Open,
    Close,
    Comma,
    Colon,
    /// A string that a colon follows.
    Key,
    String,
    /// A number, `true`, `false` or `null`.
    Literal,
}

/// Whether the text is a JSON object or array or, if it `is_cut`, the beginning of one.
pub(crate) fn is_document(text: &str, is_cut: bool) -> bool {
    // A cut may end in the middle of a number, which the parser reports as another error.
    let text = if is_cut { text.trim_end_matches(['-', '+', '.', 'e', 'E']) } else { text };
    text.trim_start().starts_with(['{', '['])
        && serde_json::from_str::<IgnoredAny>(text).map_or_else(|error| is_cut && error.is_eof(), |_| true)
}

/// The tokens as they are written, without the white space between them. Text that is not JSON yields arbitrary tokens.
pub(crate) fn tokens(mut rest: &str) -> impl Iterator<Item = (Token, &str)> {
    std::iter::from_fn(move || {
        rest = rest.trim_ascii_start();
        let (token, length) = match rest.bytes().next()? {
            b'{' | b'[' => (Token::Open, 1),
            b'}' | b']' => (Token::Close, 1),
            b',' => (Token::Comma, 1),
            b':' => (Token::Colon, 1),
            b'"' => {
                let length = string_length(rest.as_bytes());
                let is_key = rest[length..].trim_ascii_start().starts_with(':');
                (if is_key { Token::Key } else { Token::String }, length)
            }
            _ => {
                let ends = |byte: u8| byte.is_ascii_whitespace() || b"{}[],:\"".contains(&byte);
                (Token::Literal, rest.bytes().position(ends).unwrap_or(rest.len()))
            }
        };
        let text;
        (text, rest) = rest.split_at(length);
        Some((token, text))
    })
}

/// The tokens, each with its indentation if it begins a line.
pub(crate) fn indented(text: &str) -> impl Iterator<Item = (Option<String>, Token, &str)> {
    let mut depth = 0_usize;
    let mut previous = Token::Colon;
    tokens(text).map(move |(token, text)| {
        depth = depth.saturating_sub(usize::from(token == Token::Close));
        // An empty object or array stays on one line.
        let breaks = previous == Token::Comma || (previous == Token::Open) != (token == Token::Close);
        let indent = breaks.then(|| "  ".repeat(depth.min(JSON_INDENT_MAX)));
        (depth, previous) = (depth + usize::from(token == Token::Open), token);
        (indent, token, text)
    })
}

/// Includes both quotes.
fn string_length(bytes: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    bytes.len()
}

/// The content of a string token; `None` if the token is not a complete string.
pub(crate) fn unquoted(token: &str) -> Option<Cow<'_, str>> {
    match token.contains('\\') {
        true => serde_json::from_str(token).ok().map(Cow::Owned),
        false => token.strip_prefix('"')?.strip_suffix('"').map(Cow::Borrowed),
    }
}

/// Whether `accepts` is true for a string or a literal at this path of keys, which dots separate. Arrays add nothing to a path.
pub(crate) fn has_field(text: &str, wanted: &str, accepts: impl Fn(Token, &str) -> bool) -> bool {
    let (mut path, mut parents) = (String::new(), Vec::new());
    tokens(text).any(|(token, text)| {
        match token {
            Token::Open => parents.push(path.len()),
            Token::Close => path.truncate(parents.pop().unwrap_or(0)),
            Token::Key => {
                path.truncate(parents.last().copied().unwrap_or(0));
                path.extend([".", &unquoted(text).unwrap_or_default()]);
            }
            Token::String | Token::Literal => return path.get(1..) == Some(wanted) && accepts(token, text),
            Token::Comma | Token::Colon => {}
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str =
        r#" {"id": 18446744073709551617, "a\"b" : [-1.10e+400, true, {"é": "x\\"}], "z": null}"#;

    #[test]
    fn numbers_and_strings_stay_as_they_are_written() {
        let joined: String = tokens(TEXT).map(|(_, text)| text).collect();
        assert_eq!(joined, TEXT.replace(' ', ""));
        let keys: Vec<_> = tokens(TEXT).filter(|(token, _)| *token == Token::Key).collect();
        assert_eq!(
            keys.iter().filter_map(|(_, key)| unquoted(key)).collect::<Vec<_>>(),
            ["id", "a\"b", "é", "z"]
        );
    }

    #[test]
    fn every_beginning_of_a_document_is_recognized_only_if_it_is_cut() {
        assert!(is_document(TEXT, false));
        for end in (2..TEXT.len()).filter(|end| TEXT.is_char_boundary(*end)) {
            assert!(is_document(&TEXT[..end], true) && !is_document(&TEXT[..end], false), "{}", &TEXT[..end]);
        }
        for text in ["[INFO] started", "{a: 1}", "{} {}", "12", ""] {
            assert!(!is_document(text, true), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_split_without_loss(text in "[\\[\\]{}:,\"\\\\ a1é注\n]{0,24}") {
            let solid = |text: &str| text.replace([' ', '\n'], "");
            let joined: String = tokens(&text).map(|(_, text)| text).collect();
            proptest::prop_assert_eq!(solid(&joined), solid(&text));
            has_field(&text, "a", |_, _| false);
        }
    }
}
