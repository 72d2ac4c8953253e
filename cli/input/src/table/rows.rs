//! The rows of CSV, with their line numbers.

use std::io::{self, Read};

use csv::StringRecord;

use crate::encoding::Text;
use crate::limits::{COLUMNS_MAX, RECORD_BYTES_MAX};
use crate::{Error, LineRange, Options, Problem, Quotes};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// DOS programs end a file with this byte.
const END_OF_FILE: u8 = 0x1a;

#[derive(Default)]
pub(super) struct Row {
    pub(super) line: u64,
    pub(super) fields: StringRecord,
    /// Whether the input ends within its line.
    pub(super) is_unterminated: bool,
}

impl Row {
    /// The field without surrounding white space; empty if the row is shorter.
    pub(super) fn trimmed(&self, index: usize) -> &str {
        trim(self.fields.get(index).unwrap_or_default())
    }

    /// The fields that are not blank.
    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(trim).filter(|field| !field.is_empty())
    }
}

/// The same as `str::trim`, but faster for the usual field.
pub(super) fn trim(text: &str) -> &str {
    match text.as_bytes() {
        [] | [b'!'..=b'~'] | [b'!'..=b'~', .., b'!'..=b'~'] => text,
        _ => text.trim(),
    }
}

pub(super) struct Rows(csv::Reader<Strict>);

impl Rows {
    pub(super) fn new(text: Text, delimiter: u8, options: &Options) -> Rows {
        let (quotes, mut skipped) = (options.quotes, options.skip_lines.clone());
        skipped.extend(options.header_line.map(|line| LineRange(0..=line.saturating_sub(1))));
        let reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(delimiter)
            .quoting(quotes != Quotes::None)
            .escape((quotes == Quotes::Backslash).then_some(b'\\'))
            .from_reader(Strict {
                text,
                delimiter,
                quotes,
                skipped,
                row: Vec::new(),
                omitted: 0,
                position: 0,
                line: 0,
                is_unterminated: false,
            });
        Rows(reader)
    }

    /// How many rows `--skip-lines` and `--header-line` have omitted so far.
    pub(super) fn omitted(&self) -> u64 {
        self.0.get_ref().omitted
    }

    /// Reads the next row that has a value. Returns false at the end.
    pub(super) fn read(&mut self, row: &mut Row) -> Result<bool, Error> {
        loop {
            match self.0.read_record(&mut row.fields).map_err(csv::Error::into_kind) {
                Ok(true) => {
                    (row.line, row.is_unterminated) =
                        (self.0.get_ref().line, self.0.get_ref().is_unterminated)
                }
                Ok(false) => return Ok(false),
                Err(csv::ErrorKind::Io(error)) => return Err(error.into()),
                Err(_) => return Err(Problem::Encoding("UTF-8").at(self.0.get_ref().line)),
            }
            if row.fields.len() > COLUMNS_MAX {
                return Err(Problem::TooWide.at(row.line));
            }
            if row.values().next().is_some() {
                return Ok(true);
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    FieldStart,
    Unquoted,
    Quoted,
    Escaped,
    /// After a quote that either closes the field or is doubled.
    AfterQuote,
    Closed,
}

/// Passes one row at a time to the `csv` crate, which accepts any input: a missing quote would silently join rows, without a
/// limit. This rejects such rows, and removes the spaces around fields, which would hide an opening quote.
struct Strict {
    text: Text,
    delimiter: u8,
    quotes: Quotes,
    skipped: Vec<LineRange>,
    row: Vec<u8>,
    omitted: u64,
    position: usize,
    line: u64,
    is_unterminated: bool,
}

impl Strict {
    fn is_skipped(&self, line: u64) -> bool {
        self.skipped.iter().any(|range| range.0.contains(&line))
    }

    /// Leaves `row` empty at the end of the input.
    fn next_row(&mut self) -> Result<(), Error> {
        use State::{AfterQuote, Closed, Escaped, FieldStart, Quoted, Unquoted};
        self.row.clear();
        (self.position, self.line) = (0, self.text.line());
        let (mut state, mut quote_line) = (FieldStart, self.line);
        loop {
            let byte = match self.text.next_buffered() {
                Some(byte) => byte,
                None if self.row.len() > RECORD_BYTES_MAX => return Err(Problem::TooLarge.at(self.line)),
                None if !self.text.fill()?.is_empty() => continue,
                None if matches!(state, Quoted | Escaped) => {
                    return Err(Problem::UnclosedQuote.at(quote_line));
                }
                None if matches!(self.row[..], [] | [END_OF_FILE]) => {
                    self.row.clear();
                    return Ok(());
                }
                None => {
                    self.is_unterminated = true;
                    b'\n'
                }
            };
            state = match (state, byte) {
                (Quoted, b'"') => AfterQuote,
                (Quoted, b'\\') if self.quotes == Quotes::Backslash => Escaped,
                (Quoted | Escaped, _) | (AfterQuote, b'"') => Quoted,
                _ if byte == self.delimiter || byte == b'\n' || byte == b'\r' => {
                    while state == Unquoted && self.row.pop_if(|last| *last == b' ').is_some() {}
                    if byte != self.delimiter {
                        self.row.push(b'\n');
                        return Ok(());
                    }
                    FieldStart
                }
                // Concatenated files have a mark before each header.
                (Unquoted, _) if byte == BYTE_ORDER_MARK[2] && self.row == BYTE_ORDER_MARK[..2] => {
                    self.row.clear();
                    state = FieldStart;
                    continue;
                }
                (FieldStart, b' ') => continue,
                (FieldStart, b'"') if self.quotes != Quotes::None => {
                    quote_line = self.text.line();
                    Quoted
                }
                (FieldStart | Unquoted, _) => Unquoted,
                (AfterQuote | Closed, b' ') => {
                    state = Closed;
                    continue;
                }
                _ if self.is_skipped(self.line) && self.text.line() == self.line => Unquoted,
                _ => return Err(Problem::TextAfterQuote(self.text.line()).at(quote_line)),
            };
            self.row.push(byte);
            // Most bytes do not change the state.
            match state {
                Quoted => self.row.extend_from_slice(self.text.next_run([b'"', b'\\'])),
                Unquoted => {
                    self.row.extend_from_slice(self.text.next_run([self.delimiter, BYTE_ORDER_MARK[2]]))
                }
                _ => {}
            }
        }
    }
}

impl Read for Strict {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.row.len() || self.is_skipped(self.line) {
            self.next_row().map_err(io::Error::other)?;
            if self.row.is_empty() {
                break;
            }
            if self.is_skipped(self.line) {
                let mut text = self
                    .row
                    .iter()
                    .filter(|byte| !byte.is_ascii_whitespace() && ![self.delimiter, b'"'].contains(byte));
                // Excel's `sep=` line is not a row.
                let is_directive = text.clone().map(u8::to_ascii_lowercase).eq(*b"sep=");
                self.omitted += u64::from(!is_directive && text.next().is_some());
            }
        }
        let read = (&self.row[self.position..]).read(buffer)?;
        self.position += read;
        Ok(read)
    }
}
