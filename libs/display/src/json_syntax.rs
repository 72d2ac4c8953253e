//! Checks the syntax of JSON in one pass, without building anything.
//!
//! Each function takes the text at which its token begins, and returns what follows that token; `None` if it is invalid.

/// A value that is nested more deeply is rejected. Common parsers stop at 64 or 128 levels.
pub(crate) const DEPTH_MAX: usize = 60;

/// Whether this is one JSON value that strict parsers accept within a document. It must be UTF-8.
pub(crate) fn is_portable(text: &[u8]) -> bool {
    value(skip_space(text), 0).is_some_and(|rest| skip_space(rest).is_empty())
}

#[inline]
fn value(text: &[u8], depth: usize) -> Option<&[u8]> {
    match text {
        [b'"', rest @ ..] => string(rest),
        [b'{', rest @ ..] => items(rest, b'}', depth + 1),
        [b'[', rest @ ..] => items(rest, b']', depth + 1),
        [b't', ..] => text.strip_prefix(b"true"),
        [b'f', ..] => text.strip_prefix(b"false"),
        [b'n', ..] => text.strip_prefix(b"null"),
        _ => number(text),
    }
}

/// The rest of an object or an array, which ends with `closing`.
fn items(text: &[u8], closing: u8, depth: usize) -> Option<&[u8]> {
    if depth > DEPTH_MAX {
        return None;
    }
    let mut text = skip_space(text);
    if let Some(rest) = text.strip_prefix(&[closing]) {
        return Some(rest);
    }

    loop {
        if closing == b'}' {
            let after_name = string(text.strip_prefix(b"\"")?)?;
            text = skip_space(skip_space(after_name).strip_prefix(b":")?);
        }
        match skip_space(value(text, depth)?) {
            [b',', rest @ ..] => text = skip_space(rest),
            rest => return rest.strip_prefix(&[closing]),
        }
    }
}

/// The rest of a string.
#[inline]
fn string(mut text: &[u8]) -> Option<&[u8]> {
    loop {
        text = match &text[unescaped_prefix(text)..] {
            [b'"', rest @ ..] => return Some(rest),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', rest @ ..] => rest,
            rest => escaped_character(rest)?,
        };
    }
}

/// One `\u` escape, or two that form a surrogate pair. Parsers that build strings reject half of a pair.
fn escaped_character(text: &[u8]) -> Option<&[u8]> {
    match code_unit(text)? {
        (0xd800..0xdc00, rest) => {
            code_unit(rest).filter(|(low, _)| (0xdc00..0xe000).contains(low)).map(|(_, rest)| rest)
        }
        (0xdc00..0xe000, _) => None,
        (_, rest) => Some(rest),
    }
}

fn code_unit(text: &[u8]) -> Option<(u32, &[u8])> {
    let (digits, rest) = text.strip_prefix(br"\u")?.split_first_chunk::<4>()?;
    let unit = digits.iter().try_fold(0, |unit, digit| Some(unit * 16 + char::from(*digit).to_digit(16)?))?;
    Some((unit, rest))
}

#[inline]
fn number(text: &[u8]) -> Option<&[u8]> {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    let mut rest = text.strip_prefix(b"0").or_else(|| digits(text))?;
    if let [b'.', fraction @ ..] = rest {
        rest = digits(fraction)?;
    }

    match rest {
        [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] => digits(exponent),
        _ => Some(rest),
    }
}

/// At least one digit.
#[inline]
fn digits(text: &[u8]) -> Option<&[u8]> {
    let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (count > 0).then(|| &text[count..])
}

#[inline]
fn skip_space(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b'\t' | b'\r' | b'\n', rest @ ..] = text {
        text = rest;
    }
    text
}

/// The number of bytes before the first quote, backslash or control character.
#[inline]
pub(crate) fn unescaped_prefix(text: &[u8]) -> usize {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);

    // Eight bytes at a time. The lowest byte whose top bit is set in the result is the first that is below `limit`.
    let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word & (ONES << 7);
    let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    let (words, tail) = text.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = below(word, b' ') | equal(word, b'"') | equal(word, b'\\');
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }

    words.len() * 8 + tail.iter().take_while(|byte| !matches!(byte, ..b' ' | b'"' | b'\\')).count()
}
