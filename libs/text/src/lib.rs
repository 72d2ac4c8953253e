//! Decodes files of settings, and locates errors in them.

use encoding_rs::{DecoderResult, UTF_8};

/// Characters that look like one of TOML's, and a name for that one: word processors and web pages insert them.
const LOOK_ALIKES: &[(&str, &str)] = &[
    ("\u{201c}\u{201d}\u{201e}\u{201f}", "the quote \""),
    ("\u{2018}\u{2019}\u{201a}\u{201b}", "the quote '"),
    ("\u{a0}\u{2002}\u{2003}\u{2009}\u{200b}\u{202f}\u{3000}\u{feff}", "a space"),
];

/// Decodes UTF-8, or UTF-16 if a byte order mark says so.
///
/// # Errors
/// The first line that is not valid, or that has a NUL character: UTF-16 without a mark would otherwise pass as UTF-8.
pub fn decode(bytes: &[u8]) -> Result<String, usize> {
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.unwrap_or_default());
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);

    match text.split_once('\0') {
        Some((before, _)) => Err(lines(before)),
        None if result == DecoderResult::InputEmpty => Ok(text),
        None => Err(lines(&text)),
    }
}

fn lines(before: &str) -> usize {
    before.matches('\n').count() + 1
}

/// The line of the byte `at`, from 1, and a parser's `message`, which is extended if that line has a misleading character.
pub fn locate(text: &str, at: usize, message: &str) -> (usize, String) {
    let before = text.get(..at).unwrap_or_default();
    let line = lines(before);
    let strange = text.split('\n').nth(line - 1).unwrap_or_default().chars().find_map(|character| {
        let (_, plain) = LOOK_ALIKES.iter().find(|(like, _)| like.contains(character))?;
        Some((character, plain))
    });
    let mut why = message.to_owned();
    if let Some((character, plain)) = strange {
        why += &format!("; the character U+{:04X} on this line is not {plain}", u32::from(character));
    }
    (line, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# río\r\nshards = 3\r\n";

    fn in_utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_utf_8_or_what_its_byte_order_mark_says() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            in_utf16(&marked, u16::to_le_bytes),
            in_utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:x?}");
        }
        for empty in [&b""[..], b"\xff\xfe", b"\xfe\xff", b"\xef\xbb\xbf"] {
            assert_eq!(decode(empty).as_deref(), Ok(""));
        }
    }

    #[test]
    fn another_encoding_is_named_with_the_line_where_it_shows() {
        assert_eq!(decode(b"shards = 3\n# r\xedo\n"), Err(2));
        let mut cut = in_utf16("\u{feff}a\nb\nc", u16::to_le_bytes);
        cut.pop();
        assert_eq!(decode(&cut), Err(3));
        assert_eq!(decode(b"\xff\xfea\0\n\0\0\xd8a\0"), Err(2), "half of a character");
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(decode(&in_utf16("a = 1\nb = 2\n", unit)), Err(1), "UTF-16 without a mark");
        }
    }
}
