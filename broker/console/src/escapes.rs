//! Resolves the escapes of JSON for a search, so that `José` is found in `"Jos\u00e9"`.
//!
//! The bytes need not be a JSON document: a log line or a header may only contain one. Invalid escapes stay as they are.

/// The bytes with each escape replaced by its character; `None` if they have no backslash.
pub(crate) fn resolved(bytes: &[u8]) -> Option<Vec<u8>> {
    if !bytes.contains(&b'\\') {
        return None;
    }
    let mut result = Vec::with_capacity(bytes.len());
    let mut rest = bytes;
    while let Some(plain) = rest.iter().position(|byte| *byte == b'\\') {
        result.extend_from_slice(&rest[..plain]);
        let (character, length) = first_escape(&rest[plain..]).unwrap_or(('\\', 1));
        result.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        rest = &rest[plain + length..];
    }
    result.extend_from_slice(rest);
    Some(result)
}

/// The position in `bytes` that corresponds to this one in the result of [`resolved`].
pub(crate) fn original_position(bytes: &[u8], position: usize) -> usize {
    let mut original = 0;
    let mut passed = 0;
    while passed < position && original < bytes.len() {
        let escape = first_escape(&bytes[original..]);
        passed += escape.map_or(1, |(character, _)| character.len_utf8());
        original += escape.map_or(1, |(_, length)| length);
    }
    original
}

/// The character and the length of the escape with which the bytes begin.
fn first_escape(bytes: &[u8]) -> Option<(char, usize)> {
    let character = match bytes.strip_prefix(b"\\")?.first()? {
        b'"' => '"',
        b'\\' => '\\',
        b'/' => '/',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => return unicode_escape(bytes),
    };
    Some((character, 2))
}

/// A character beyond U+FFFF is written as two escapes, which are a surrogate pair.
fn unicode_escape(bytes: &[u8]) -> Option<(char, usize)> {
    const LENGTH: usize = "\\u0000".len();
    let first = code_unit(bytes)?;
    let second = code_unit(&bytes[LENGTH..]);
    let character = char::decode_utf16([first].into_iter().chain(second)).next()?.ok()?;
    Some((character, LENGTH * character.len_utf16()))
}

fn code_unit(bytes: &[u8]) -> Option<u16> {
    let mut unit = 0;
    for digit in bytes.strip_prefix(b"\\u")?.get(..4)? {
        unit = unit * 16 + char::from(*digit).to_digit(16)? as u16;
    }
    Some(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_escape_is_resolved_once() {
        for (written, expected) in [
            (r"Jos\u00e9 JOS\u00C9", "José JOSÉ"),
            (r"\ud83d\ude00\u00e9\u00e9", "😀éé"),
            (r#"\"\/\b\f\n\r\t"#, "\"/\u{8}\u{c}\n\r\t"),
            (r"\\u00e9 \\\u00e9", r"\u00e9 \é"),
            (r"\ud83d\u00e9 \ude00 \u+0e9 \x \u00e \", r"\ud83dé \ude00 \u+0e9 \x \u00e \"),
        ] {
            assert_eq!(String::from_utf8(resolved(written.as_bytes()).unwrap()).unwrap(), expected);
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_found_where_it_was_written(before in "\\PC{0,8}", text in "\\PC{1,8}") {
            let escaped = |text: &str| text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect::<String>();
            let written = format!("é{}{}!", escaped(&before), escaped(&text));
            let expected = format!("é{before}{text}!");
            proptest::prop_assert_eq!(resolved(written.as_bytes()).unwrap(), expected.as_bytes());
            let start = original_position(written.as_bytes(), "é".len() + before.len());
            let end = original_position(written.as_bytes(), expected.len() - 1);
            proptest::prop_assert_eq!(&written[start..end], escaped(&text));
        }
    }
}
