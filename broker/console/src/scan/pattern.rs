//! Compiles the text or the regular expression of a search, and matches it against text and binary data.

use std::fmt::{Display, Write};
use std::ops::Range;

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ast::parse::Parser;

use crate::limits::REGEX_BYTES_MAX;
use crate::reply::Failure;

#[derive(Debug, Clone)]
pub(super) struct Pattern {
    /// Its `.` and its classes match a character of UTF-8.
    characters: Regex,
    /// Its `.`, its classes and `\xff` match a byte. `None` for a text, and if the expression has a class beyond ASCII.
    bytes: Option<Regex>,
}

impl Pattern {
    /// Matches the text in upper or lower case.
    pub(super) fn text(text: &str) -> Result<Pattern, Failure> {
        Ok(Pattern { characters: compile(&RegexBuilder::new(&in_any_case(text)))?, bytes: None })
    }

    /// Matches the text only as it is written.
    pub(super) fn exact(text: &str) -> Result<Pattern, Failure> {
        Ok(Pattern { characters: compile(&RegexBuilder::new(&regex::escape(text)))?, bytes: None })
    }

    pub(super) fn regex(expression: &str) -> Result<Pattern, Failure> {
        // Errors are about the expression as the user has written it.
        Parser::new().parse(expression).map_err(|error| invalid(error.kind()))?;

        Ok(Pattern {
            characters: compile(
                RegexBuilder::new(&with_ascii_classes(expression)).size_limit(REGEX_BYTES_MAX),
            )?,
            bytes: RegexBuilder::new(expression).unicode(false).size_limit(REGEX_BYTES_MAX).build().ok(),
        })
    }

    /// Binary data may contain text, so it is searched in both ways.
    pub(super) fn is_match(&self, data: &[u8]) -> bool {
        let in_binary = |bytes: &Regex| str::from_utf8(data).is_err() && bytes.is_match(data);
        self.characters.is_match(data) || self.bytes.as_ref().is_some_and(in_binary)
    }

    /// The first match in a text.
    pub(super) fn find(&self, text: &[u8]) -> Option<Range<usize>> {
        self.characters.find(text).map(|found| found.range())
    }
}

/// Unlike `(?i)`, this also covers a case that has several characters: `ß` finds `SS`.
fn in_any_case(text: &str) -> String {
    let mut pattern = String::new();
    for c in text.chars() {
        let mut cases = vec![c.to_string(), c.to_lowercase().to_string(), c.to_uppercase().to_string()];
        cases.sort();
        cases.dedup();
        let cases: Vec<String> = cases.iter().map(|case| regex::escape(case)).collect();
        write!(pattern, "(?:{})", cases.join("|")).expect("invariant: writing to a string succeeds");
    }
    pattern
}

/// Restricts `\d`, `\s`, `\w` and word boundaries to ASCII, as RE2 does. One Unicode `\w` would nearly fill the size limit.
fn with_ascii_classes(expression: &str) -> String {
    let mut result = String::new();
    let mut rest = expression;
    while let Some((before, after)) = rest.split_once('\\') {
        let name = ["b{start}", "b{end}", "b{start-half}", "b{end-half}"]
            .into_iter()
            .find(|it| after.starts_with(it));
        let escape;
        (escape, rest) = after.split_at(name.map_or_else(|| after.ceil_char_boundary(1), str::len));

        // A class may be nested in another, so the replacements are also valid between brackets.
        result.push_str(before);
        match escape {
            "d" => result.push_str("[[:digit:]]"),
            "D" => result.push_str("[[:^digit:]]"),
            "s" => result.push_str("[[:space:]]"),
            "S" => result.push_str("[[:^space:]]"),
            "w" => result.push_str("[[:word:]]"),
            "W" => result.push_str("[[:^word:]]"),
            _ if escape.starts_with(['b', 'B', '<', '>']) => result.extend([r"(?-u:\", escape, ")"]),
            _ => result.extend([r"\", escape]),
        }
    }
    result + rest
}

fn compile(builder: &RegexBuilder) -> Result<Regex, Failure> {
    builder.build().map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => {
            invalid("it is too large; use smaller repetition counts or classes")
        }
        other => invalid(other.to_string().rsplit("error: ").next().unwrap_or_default()),
    })
}

fn invalid(why: impl Display) -> Failure {
    Failure::invalid(format!("the regular expression is not valid: {why}"))
}
