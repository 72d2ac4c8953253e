//! Reads records with a format.

use std::io::{self, BufRead, Read};

use super::blank_lines::BlankLines;
use super::number::Form;
use super::steps::{Extent, Field, Step, Steps, Target};
use super::text::Coding;

/// The longest text that is read. It is longer than the largest possible batch, so that the broker's limit applies first.
pub(crate) const TEXT_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The largest number of headers in one record.
const HEADERS_MAX: u64 = 10_000;

/// The largest number of digits in a decimal number.
const DIGITS_MAX: usize = 20;

/// A record from the input.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Input {
    /// Set if the format contains `%t`.
    pub topic: Option<String>,
    /// Set if the format contains `%p`.
    pub partition: Option<i32>,
    /// Set if the format contains `%d`, in milliseconds since the epoch.
    pub timestamp: Option<i64>,
    /// Set if the format contains `%k`. An empty key is not null.
    pub key: Option<Vec<u8>>,
    /// Set if the format contains `%v`.
    pub value: Option<Vec<u8>>,
    /// In order. A value of `None` is null.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    /// The record's id. No format sets it.
    pub id: Option<String>,
    /// The input line on which the record begins, from 1.
    pub line: u64,
}

/// Why the input does not fit the format.
#[derive(Debug, thiserror::Error)]
pub enum InputError {
    /// The bytes differ from the format.
    #[error("input line {line}: {what}")]
    Mismatch {
        /// The line on which the record begins.
        line: u64,
        /// What was expected.
        what: String,
    },
    /// The input is UTF-16, so its lines do not end with the byte that the format contains.
    #[error(
        "the input is UTF-16, which cannot be split into lines: convert it with `iconv -f UTF-16 -t UTF-8`"
    )]
    Utf16,
    /// CSV or JSON is invalid or ambiguous.
    #[error(transparent)]
    Export(#[from] caudal_input::Error),
    /// The input ended while records were being skipped.
    #[error("--skip-records is larger than the number of records in the input ({0})")]
    TooFewRecords(u64),
    /// Reading failed.
    #[error("cannot read the input: {0}")]
    Io(#[from] io::Error),
}

/// Reads records from bytes.
pub struct Parser<R> {
    input: BlankLines<R>,
    steps: Vec<Step>,
    skips_blank_lines: bool,
    newlines: u64,
    consumed: u64,
    ended: bool,
}

/// The lengths that were read for the current record.
#[derive(Default)]
struct Lengths {
    topic: u64,
    key: u64,
    value: u64,
    headers: u64,
}

/// A failure in one step, before the line number is known.
enum StepError {
    What(String),
    /// The input ended inside the step.
    End,
    Io(io::Error),
}

impl From<io::Error> for StepError {
    fn from(error: io::Error) -> StepError {
        StepError::Io(error)
    }
}

impl<R: BufRead> Parser<R> {
    /// Reads `input` with a format.
    pub fn new(input: R, steps: Steps) -> Parser<R> {
        let (input, skips_blank_lines) = (BlankLines::new(input), steps.skips_blank_lines());
        Parser { input, steps: steps.steps, skips_blank_lines, newlines: 0, consumed: 0, ended: false }
    }

    /// The next record; `None` at the end of the input.
    pub fn next_record(&mut self) -> Result<Option<Input>, InputError> {
        if self.skips_blank_lines {
            // A terminal reports the end of the input only once.
            let Some(skipped) = self.input.skip()? else { return Ok(None) };
            self.newlines += skipped;
        }
        let line = self.newlines + 1;
        let began = self.consumed;
        let mut record = Input { line, ..Input::default() };
        let steps = std::mem::take(&mut self.steps);
        let outcome = self.take_steps(&steps, &mut record);
        self.steps = steps;
        match outcome {
            Ok(()) if self.ended && self.consumed == began => Ok(None),
            Ok(()) => Ok(Some(record)),
            Err(StepError::End) if self.consumed == began => Ok(None),
            Err(StepError::End) => Err(InputError::Mismatch {
                line,
                what: "the input ends in the middle of a record".to_owned(),
            }),
            Err(StepError::What(what)) => Err(InputError::Mismatch { line, what }),
            Err(StepError::Io(error)) => Err(InputError::Io(error)),
        }
    }

    fn take_steps(&mut self, steps: &[Step], record: &mut Input) -> Result<(), StepError> {
        let mut lengths = Lengths::default();
        for (at, step) in steps.iter().enumerate() {
            let last = at + 1 == steps.len();
            match step {
                Step::Literal(bytes) => self.literal(bytes)?,
                Step::Fixed(target, number) => set(*target, *number, &mut lengths, record)?,
                Step::Number(target, form) => {
                    let number = self.number(*form)?;
                    set(*target, number, &mut lengths, record)?;
                }
                Step::Text(field, coding, extent) => {
                    let length = match field {
                        Field::Topic => lengths.topic,
                        Field::Key => lengths.key,
                        Field::Value => lengths.value,
                    };
                    let bytes = self.text(extent, length, last)?;
                    // A record of such a format is one line, so the key's delimiter was found in a later one.
                    if self.skips_blank_lines && matches!(field, Field::Key) && bytes.contains(&b'\n') {
                        let what = "the line has no key delimiter: correct it or --format; a key with a newline needs its length (%K)";
                        return Err(StepError::What(what.to_owned()));
                    }
                    put(*field, *coding, bytes, record)?;
                }
                Step::Headers(inner) => self.headers(inner, lengths.headers, record)?,
            }
        }
        Ok(())
    }

    fn headers(&mut self, inner: &[Step], count: u64, record: &mut Input) -> Result<(), StepError> {
        if count > HEADERS_MAX {
            return Err(StepError::What(format!("too many headers: {count} (the limit is {HEADERS_MAX})")));
        }
        for _ in 0..count {
            let mut header = Input::default();
            self.take_steps(inner, &mut header)?;
            let key = String::from_utf8(header.key.unwrap_or_default())
                .map_err(|_| StepError::What("a header key is not valid UTF-8".to_owned()))?;
            record.headers.push((key, Some(header.value.unwrap_or_default())));
        }
        Ok(())
    }

    fn literal(&mut self, expected: &[u8]) -> Result<(), StepError> {
        let bytes = self.exactly(expected.len() as u64)?;
        if bytes == expected {
            return Ok(());
        }
        let (expected, found) = (expected.escape_ascii(), bytes.escape_ascii());
        Err(StepError::What(format!("expected \"{expected}\" but found \"{found}\"")))
    }

    fn number(&mut self, form: Form) -> Result<u64, StepError> {
        let bytes = match form.width() {
            Some(width) => self.exactly(width as u64)?,
            None if form == Form::Bool => self.word()?,
            None => self.digits()?,
        };
        form.read(&bytes).ok_or_else(|| {
            StepError::What(format!("\"{}\" is not a number in the expected format", bytes.escape_ascii()))
        })
    }

    /// Reads `true` or `false`. The first byte tells which it is.
    fn word(&mut self) -> Result<Vec<u8>, StepError> {
        let length = if self.input.fill_buf()?.first() == Some(&b't') { 4 } else { 5 };
        self.exactly(length)
    }

    fn digits(&mut self) -> Result<Vec<u8>, StepError> {
        let mut digits = Vec::new();
        loop {
            let next = self.input.fill_buf()?.first().copied();
            match next {
                Some(byte) if byte.is_ascii_digit() && digits.len() <= DIGITS_MAX => digits.push(byte),
                None if digits.is_empty() => return Err(StepError::End),
                Some(byte) if digits.is_empty() => {
                    let found = byte.escape_ascii();
                    return Err(StepError::What(format!("expected a digit but found \"{found}\"")));
                }
                _ => return Ok(digits),
            }
            self.input.consume(1);
            self.consumed += 1;
        }
    }

    fn text(&mut self, extent: &Extent, length: u64, last: bool) -> Result<Vec<u8>, StepError> {
        match extent {
            Extent::Length => self.exactly(length),
            Extent::Before(delimiter) => self.before(delimiter, last),
            Extent::Rest => self.rest(),
        }
    }

    fn exactly(&mut self, length: u64) -> Result<Vec<u8>, StepError> {
        if length > TEXT_BYTES_MAX {
            return Err(too_long());
        }
        let mut bytes = Vec::new();
        self.input.by_ref().take(length).read_to_end(&mut bytes)?;
        self.count(&bytes);
        if (bytes.len() as u64) < length { Err(StepError::End) } else { Ok(bytes) }
    }

    fn before(&mut self, delimiter: &[u8], last: bool) -> Result<Vec<u8>, StepError> {
        let Some(end) = delimiter.last() else { return Err(StepError::End) };
        let mut bytes = Vec::new();
        loop {
            let room = TEXT_BYTES_MAX + 1 - bytes.len() as u64;
            let read = self.input.by_ref().take(room).read_until(*end, &mut bytes)?;
            if bytes.ends_with(delimiter) {
                self.count(&bytes);
                bytes.truncate(bytes.len() - delimiter.len());
                return Ok(bytes);
            }
            if bytes.len() as u64 > TEXT_BYTES_MAX {
                return Err(too_long());
            }
            if read == 0 {
                self.count(&bytes);
                self.ended = true;
                return if last { Ok(bytes) } else { Err(StepError::End) };
            }
        }
    }

    fn rest(&mut self) -> Result<Vec<u8>, StepError> {
        let mut bytes = Vec::new();
        self.input.by_ref().take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > TEXT_BYTES_MAX {
            return Err(too_long());
        }
        self.count(&bytes);
        self.ended = true;
        Ok(bytes)
    }

    fn count(&mut self, bytes: &[u8]) {
        self.consumed += bytes.len() as u64;
        self.newlines += bytes.iter().filter(|byte| **byte == b'\n').count() as u64;
    }
}

impl<R: Read> Parser<io::BufReader<R>> {
    /// Whether nothing of the next record has arrived yet.
    pub fn is_drained(&self) -> bool {
        let is_skipped = |byte: &u8| self.skips_blank_lines && matches!(byte, b'\r' | b'\n');
        self.input.get_ref().buffer().iter().all(is_skipped)
    }
}

fn too_long() -> StepError {
    StepError::What(format!("a field is longer than {TEXT_BYTES_MAX} bytes"))
}

fn set(target: Target, number: u64, lengths: &mut Lengths, record: &mut Input) -> Result<(), StepError> {
    match target {
        Target::Length(Field::Topic) => lengths.topic = number,
        Target::Length(Field::Key) => lengths.key = number,
        Target::Length(Field::Value) => lengths.value = number,
        Target::Headers => lengths.headers = number,
        Target::Partition => {
            let partition = i32::try_from(number);
            record.partition =
                Some(partition.map_err(|_| StepError::What(format!("{number} is not a valid partition")))?);
        }
        Target::Timestamp => {
            let timestamp = i64::try_from(number);
            record.timestamp =
                Some(timestamp.map_err(|_| StepError::What(format!("{number} is not a valid timestamp")))?);
        }
    }
    Ok(())
}

fn put(field: Field, coding: Coding, bytes: Vec<u8>, record: &mut Input) -> Result<(), StepError> {
    let windows = bytes.ends_with(b"\r");
    let Some(bytes) = coding.read(bytes) else {
        let advice = if windows { "; it ends with a \\r: end the format with \\r\\n" } else { "" };
        return Err(StepError::What(format!("the {field:?} is not valid {coding:?}{advice}").to_lowercase()));
    };
    match field {
        Field::Topic => {
            let name = String::from_utf8(bytes);
            record.topic =
                Some(name.map_err(|_| StepError::What("the topic name is not valid UTF-8".to_owned()))?);
        }
        Field::Key => record.key = Some(bytes),
        Field::Value => record.value = Some(bytes),
    }
    Ok(())
}

#[cfg(test)]
mod tests;
