//! JSON as people write it in schema files: with comments, and with errors that name a line.

use std::borrow::Cow;

use super::{Json, parse};
use crate::{Invalid, Problem};

/// Replaces each `// …` and `/* … */` outside strings with spaces, so that everything else keeps its line and column.
/// A comment that is not closed stays, for the parser to report.
pub fn blank_comments(text: &str) -> Cow<'_, str> {
    let bytes = text.as_bytes();
    let mut blanked = String::new();
    let mut copied = 0;
    let mut position = 0;
    let mut is_in_string = false;

    while position < bytes.len() {
        let length = match (is_in_string, &bytes[position..]) {
            (false, [b'/', b'/', ..]) => text[position..].find(['\r', '\n']).unwrap_or(text.len() - position),
            (false, [b'/', b'*', ..]) => match text[position + 2..].find("*/") {
                Some(inner) => inner + "/**/".len(),
                None => break,
            },
            (true, [b'\\', ..]) => {
                position += 2;
                continue;
            }
            _ => {
                is_in_string ^= bytes[position] == b'"';
                position += 1;
                continue;
            }
        };

        blanked.push_str(&text[copied..position]);
        for letter in text[position..position + length].chars() {
            blanked.push(if matches!(letter, '\r' | '\n') { letter } else { ' ' });
        }
        position += length;
        copied = position;
    }

    if copied == 0 {
        return Cow::Borrowed(text);
    }
    blanked.push_str(&text[copied..]);
    Cow::Owned(blanked)
}

/// The text as standard JSON on one line. `None` if it has no comments, or is invalid even without them.
pub fn without_comments(text: &str) -> Option<String> {
    match blank_comments(text) {
        Cow::Borrowed(_) => None,
        Cow::Owned(blanked) => parse(blanked.as_bytes()).ok().map(|value| value.to_string()),
    }
}

/// Like [`parse`], but a syntax error names its line and column instead of a byte.
pub(crate) fn parse_source(text: &str) -> Result<Json<'_>, Invalid> {
    parse(text.as_bytes()).map_err(|error| {
        let &Problem::NotJson { expected, position } = error.problem() else { return error };
        let Some((before, rest)) = text.split_at_checked(position) else { return error };

        let line = 1 + before.matches(['\r', '\n']).count() - before.matches("\r\n").count();
        let column = 1 + before.chars().rev().take_while(|letter| !matches!(letter, '\r' | '\n')).count();
        let remark = if rest.starts_with("/*") && !rest[2..].contains("*/") {
            ", where a comment begins that is not closed"
        } else if rest.starts_with("/*") || rest.starts_with("//") {
            "; this format does not allow comments"
        } else {
            ""
        };
        Invalid::mismatch(format_args!(
            "invalid JSON: expected {expected} at line {line}, column {column}{remark}"
        ))
    })
}
