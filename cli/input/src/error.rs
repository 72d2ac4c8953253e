//! Why an input is rejected, and the flag that settles it.

use std::io;

use crate::limits::{COLUMNS_MAX, EXCERPT_CHARS, RECORD_BYTES_MAX, RECORD_ID_BYTES_MAX, TOTALS_MAX};

/// Why an input cannot be read.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Error {
    #[error("input line {line}: {problem}")]
    At { line: u64, problem: Box<Problem> },
    #[error("the input is empty")]
    Empty,
    #[error("the input is {format}: {advice}")]
    WrongFormat { format: &'static str, advice: &'static str },
    #[error("there is no column {name:?}: the columns are {columns:?}")]
    UnknownColumn { name: String, columns: Vec<String> },
    #[error(
        "two columns would be named {0:?}: rename one with --rename-column, or omit it with --skip-column"
    )]
    DuplicateName(String),
    #[error("the file changed while it was being read")]
    Changed,
    #[error("cannot copy the input to a temporary file: {0}; set TMPDIR, or redirect a file with `< FILE`")]
    Spool(io::Error),
    #[error("cannot read the input: {0}")]
    Io(io::Error),
}

/// What is invalid or ambiguous in a line.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Problem {
    #[error("the text is not valid {0}: correct it, or pass --encoding, such as --encoding windows-1252")]
    Encoding(&'static str),
    #[error(
        "the text is not valid {0}: it ends in the middle of a character; check that it is complete, or pass --encoding, \
             such as --encoding windows-1252"
    )]
    TruncatedCharacter(&'static str),
    #[error(
        "the text has a NUL character: if it is UTF-16 without a byte order mark, pass --encoding utf-16le or --encoding \
             utf-16be; otherwise remove the character"
    )]
    Nul,
    #[error("the text is UTF-16 in the other byte order: exchange utf-16le and utf-16be in --encoding")]
    ByteOrder,
    #[error("both {0:?} and {1:?} could be the delimiter: pass --delimiter")]
    Delimiter(char, char),
    #[error("a quote is not closed: close it, or pass --quotes none if quotes are ordinary characters")]
    UnclosedQuote,
    #[error(
        "a quoted field has text after its closing quote on line {0}: correct the quotes, or pass --quotes backslash or \
             --quotes none"
    )]
    TextAfterQuote(u64),
    #[error("the record is larger than {} MiB: look for an unclosed quote or bracket, or split it", RECORD_BYTES_MAX >> 20)]
    TooLarge,
    #[error("the row has more than {COLUMNS_MAX} fields: check --delimiter")]
    TooWide,
    #[error(
        "cannot tell whether this is the header, because {0}: pass --header-line with the header's line, or --names if there \
             is no header"
    )]
    Header(&'static str),
    #[error("no row begins on this line: check --header-line")]
    NoHeader,
    #[error("the header is repeated with its columns in another order: produce each export separately")]
    ReorderedHeader,
    #[error(
        "expected {expected} fields as on line {other}, but found {found}: correct the row, omit it with --skip-lines, or \
             pass --ragged if only empty fields at the end differ"
    )]
    Ragged { expected: usize, other: u64, found: usize },
    #[error(
        "expected {expected} fields, but found {found}: quote values that contain the delimiter, omit the row with \
             --skip-lines, or check --delimiter and --header-line"
    )]
    ExtraFields { expected: usize, found: usize },
    #[error(
        "expected {expected} fields, but found {found}: check that the file is complete, omit the row with --skip-lines, or \
             pass --ragged to fill it with nulls"
    )]
    MissingFields { expected: usize, found: usize },
    #[error(
        "the row looks like a total or a footer, which would distort sums: pass --totals skip to omit {0}, or --totals keep"
    )]
    Totals(String),
    #[error(
        "more than {TOTALS_MAX} rows look like totals: export the data without them, or pass --totals keep"
    )]
    TooManyTotals,
    #[error("{value:?} in column {column:?} is not {expected}: pass --null {} if it means no value, omit the row with \
             --skip-lines, or pass {}", shell_word(.value), declare(.column, "text"))]
    Mismatch { column: String, value: String, expected: String },
    #[error(
        "{value:?} in column {column:?} has either a decimal mark or a thousands separator: pass --decimal point or \
             --decimal comma"
    )]
    AmbiguousMark { column: String, value: String },
    #[error("{value:?} in column {column:?} has a different decimal mark than {other}: correct it, or pass {}",
            declare(.column, "text"))]
    MixedMarks { column: String, value: String, other: String },
    #[error("{value:?} in column {column:?} {cause}: pass {} or {}", declare(.column, "text"), declare(.column, "number"))]
    AmbiguousNumber { column: String, value: String, cause: &'static str },
    #[error("{value:?} in column {column:?} {explanation}")]
    Count { column: String, value: String, explanation: String },
    #[error("the key column {0:?} is empty: omit the row with --skip-lines, or choose another --key-column")]
    EmptyKey(String),
    #[error("the document has no field {0:?} with a string or a 64-bit integer: check --key-column")]
    MissingKey(String),
    #[error("the id column {0:?} is empty: omit the row with --skip-lines, or choose another --id-field")]
    EmptyId(String),
    #[error("the document has no field {0:?} with a string or a 64-bit integer: check --id-field")]
    MissingId(String),
    #[error("the id has {0} bytes, and the limit is {RECORD_ID_BYTES_MAX}: choose another --id-field")]
    LongId(usize),
    #[error("invalid JSON: {0}")]
    Json(String),
}

impl Problem {
    pub(crate) fn of_id(id: &str) -> Option<Problem> {
        (id.len() > RECORD_ID_BYTES_MAX).then_some(Problem::LongId(id.len()))
    }

    pub(crate) fn at(self, line: u64) -> Error {
        Error::At { line, problem: Box::new(self) }
    }
}

/// Our implementations of `Read` wrap an [`Error`] in an `io::Error`.
impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        error.downcast().unwrap_or_else(Error::Io)
    }
}

/// The beginning of a value, for a message.
pub(crate) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The flag that declares a column's type, ready to be pasted into a shell.
pub(crate) fn declare(column: &str, kind: &str) -> String {
    format!("--column {}", shell_word(&format!("{column}={kind}")))
}

/// The text in quotes, ready to be pasted into a shell.
pub fn shell_word(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
