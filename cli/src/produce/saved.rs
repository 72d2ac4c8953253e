//! Byte order marks and line ends that the program which saved the input has added, and that are not meant as data.
//!
//! Records are exactly the bytes of the input, so nothing is removed. The user gets a warning that says how to remove it.

use std::io::{self, Read};

use crate::format::{Input, InputError};

/// The marks at the beginning of UTF-8 and UTF-16 files.
const MARKS: [&[u8]; 3] = [UTF_8, b"\xff\xfe", b"\xfe\xff"];
const UTF_8: &[u8] = b"\xef\xbb\xbf";

/// Reads the first bytes, until they are a mark or cannot be one.
pub(super) fn beginning(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while MARKS.iter().any(|mark| mark.len() > bytes.len() && mark.starts_with(&bytes)) {
        if input.take(1).read_to_end(&mut bytes)? == 0 {
            break;
        }
    }
    Ok(bytes)
}

/// The warning for an input that begins with these bytes.
///
/// # Errors
/// The input is UTF-16: its lines cannot be separated at a byte.
pub(super) fn of_mark(beginning: &[u8]) -> Result<Option<&'static str>, InputError> {
    match beginning {
        UTF_8 => Ok(Some(
            "warning: the input begins with a byte order mark, which becomes part of the first record; `tail -c +4` \
             removes it",
        )),
        mark if MARKS.contains(&mark) => Err(InputError::Utf16),
        _ => Ok(None),
    }
}

/// The warning for an input with this first record.
pub(super) fn of_line_end(first: &Input) -> Option<&'static str> {
    let texts = [&first.key, &first.value];
    let ends = texts.into_iter().flatten().any(|text| text.ends_with(b"\r"));
    ends.then_some(
        "warning: the input lines end with \\r\\n, and the \\r becomes part of each record; to remove it, end the \
         format with \\r\\n: -f '%v\\r\\n'; for a CSV export, pass --input csv",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begins(mut input: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let beginning = beginning(&mut input).unwrap();
        (beginning, input.to_vec())
    }

    #[test]
    fn no_more_is_read_than_a_mark_needs() {
        for (input, read) in [
            (&b"a line\n"[..], 1),
            (b"", 0),
            (b"\xef\xbb\xbfa", 3),
            (b"\xef\xbbx", 3),
            (b"\xefx", 2),
            (b"\xff\xfea\0", 2),
            (b"\xfe\xff\0a", 2),
            (b"\xff\xff", 2),
        ] {
            assert_eq!(begins(input), (input[..read].to_vec(), input[read..].to_vec()));
        }
    }

    #[test]
    fn marks_are_named_and_utf_16_is_refused() {
        assert!(of_mark(b"\xef\xbb\xbf").unwrap().is_some());
        assert!(of_mark(b"\xef\xbbx").unwrap().is_none() && of_mark(b"").unwrap().is_none());
        let error = of_mark(b"\xff\xfe").unwrap_err().to_string();
        assert!(error.contains("iconv -f UTF-16 -t UTF-8"), "{error}");
        assert!(of_mark(b"\xfe\xff").is_err());
    }
}
