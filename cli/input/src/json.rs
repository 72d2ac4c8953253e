//! Splits JSON into records: each top-level object, and each element of a top-level array.
//!
//! `serde_json` validates each document, but does not rewrite it, so numbers keep their digits and fields their order.

use std::fs::File;
use std::io::{Cursor, Read};
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;

use crate::encoding::{self, Text};
use crate::error::excerpt;
use crate::keys::Keys;
use crate::limits::{CHUNK_BYTES, EXCERPT_CHARS, RECORD_BYTES_MAX};
use crate::source::Source;
use crate::{Error, Options, Problem, Reader, Record, Summary, fields};

pub(crate) fn open(
    mut input: File,
    options: &Options,
    checked: &AtomicU64,
) -> Result<(Summary, Box<dyn Reader>), Error> {
    let mut summary = Summary::default();
    if !input.metadata()?.is_file() {
        let mut beginning = Vec::new();
        input.by_ref().take(4).read_to_end(&mut beginning)?;
        let encoding = encoding::choose(&beginning, options.encoding)?;
        summary.encoding = encoding.name();
        let text = Text::new(Cursor::new(beginning).chain(input), encoding);
        return Ok((summary, Box::new(Documents::new(text, options))));
    }
    let source = Source::new(input)?;
    let encoding = encoding::choose(&source.beginning()?, options.encoding)?;
    summary.encoding = encoding.name();
    let mut documents = Documents::new(Text::new(source.clone(), encoding), options);
    let (mut group, mut count, mut has_list) = (Vec::new(), 0, false);
    let mut keys = Keys::default();
    while documents.read(&mut group)? {
        for record in group.drain(..) {
            if let Some(key) = &record.key {
                keys.add(key, record.line);
            }
            count += 1;
            has_list = count == 1 && record.value.windows(4).any(|bytes| bytes == br#"":[{"#);
        }
        checked.store(count, Ordering::Relaxed);
    }
    summary.warnings.extend(keys.warning());
    if has_list {
        let warning =
            "the input is a single record; to produce a list inside it, pipe it through `jq .FIELD`";
        summary.warnings.push(warning.to_owned());
    }
    let documents = || Documents::new(Text::new(source.clone(), encoding), options);
    Ok((summary, Box::new(Documents { copy: Some(Box::new(documents())), ..documents() })))
}

/// The position between documents.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Beginning,
    TopLevel,
    ArrayStart,
    AfterElement,
    AfterComma,
}

struct Documents {
    text: Text,
    key_field: Option<String>,
    id_field: Option<String>,
    copy: Option<Box<dyn Reader>>,
    place: Place,
    /// The line on which the current document begins.
    line: u64,
    /// The current document as written; empty between documents.
    raw: Vec<u8>,
    /// The same without white space.
    compact: Vec<u8>,
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl Reader for Documents {
    fn take_copy(&mut self) -> Option<Box<dyn Reader>> {
        self.copy.take()
    }

    fn read(&mut self, group: &mut Vec<Record>) -> Result<bool, Error> {
        if self.text.fill()?.is_empty() {
            if !self.raw.is_empty() {
                // A number may have been cut off, so even a valid document is not returned.
                self.finish()?;
            }
            return match self.place {
                Place::Beginning => Err(Error::Empty),
                Place::TopLevel => Ok(false),
                _ => Err(self.invalid("the input ends before the array is closed")),
            };
        }
        while let Some(byte) = self.text.next_buffered() {
            let in_scalar = !self.raw.is_empty() && self.depth == 0 && !self.in_string;
            if in_scalar && matches!(byte, b',' | b']') {
                group.push(self.finish()?);
            }
            if (!self.raw.is_empty() || self.begins_document(byte)?) && self.append(byte) {
                group.push(self.finish()?);
            }
        }
        if self.raw.len() > RECORD_BYTES_MAX {
            return Err(Problem::TooLarge.at(self.line));
        }
        Ok(true)
    }
}

impl Documents {
    fn new(text: Text, options: &Options) -> Documents {
        Documents {
            text,
            key_field: options.key_column.clone(),
            id_field: options.id_field.clone(),
            copy: None,
            place: Place::Beginning,
            line: 1,
            raw: Vec::with_capacity(CHUNK_BYTES),
            compact: Vec::with_capacity(CHUNK_BYTES),
            depth: 0,
            in_string: false,
            is_escaped: false,
        }
    }

    fn invalid(&self, cause: &str) -> Error {
        Problem::Json(cause.to_owned()).at(self.text.line())
    }

    /// Handles a byte between documents.
    fn begins_document(&mut self, byte: u8) -> Result<bool, Error> {
        use Place::{AfterComma, AfterElement, ArrayStart, Beginning, TopLevel};
        let (place, begins) = match (self.place, byte) {
            (place, b' ' | b'\t' | b'\r' | b'\n') => (place, false),
            (_, b'/' | b'#') => return Err(self.invalid("comments are not allowed")),
            (_, b'`') => return Err(self.invalid("remove the Markdown code fence")),
            (Beginning | TopLevel, b'[') => (ArrayStart, false),
            (Beginning | TopLevel, b'{') => (TopLevel, true),
            (Beginning, _) => return Err(self.invalid("expected `{` or `[`; for CSV, pass --input csv")),
            (TopLevel, _) => return Err(self.invalid("expected `{` or `[`")),
            (ArrayStart | AfterElement, b']') => (TopLevel, false),
            (AfterElement, b',') => (AfterComma, false),
            (AfterElement, _) => return Err(self.invalid("expected `,` or `]`")),
            (AfterComma, b']') => return Err(self.invalid("trailing comma")),
            (ArrayStart | AfterComma, _) => (AfterElement, true),
        };
        (self.place, self.line) = (place, self.text.line());
        Ok(begins)
    }

    /// Adds a byte to the document. Returns whether that is now complete, or can no longer be valid.
    fn append(&mut self, byte: u8) -> bool {
        self.raw.push(byte);
        if self.in_string {
            self.compact.push(byte);
            self.in_string = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            return byte == b'\n';
        }
        match byte {
            b' ' | b'\t' | b'\r' | b'\n' => return false,
            b'"' => self.in_string = true,
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        self.compact.push(byte);
        self.depth == 0 && matches!(byte, b'}' | b']')
    }

    fn finish(&mut self) -> Result<Record, Error> {
        let invalid = |error: serde_json::Error| {
            // The position in the message is relative to the document.
            let message = error.to_string();
            let cause = message.split(" at line ").next().unwrap_or_default();
            // Column 0 is the line break that ends the previous line.
            let lines = error.line().saturating_sub(1 + usize::from(error.column() == 0));
            // An entire array is often on one line.
            let line = self.raw.split(|byte| *byte == b'\n').nth(lines).unwrap_or_default();
            let near = line.get(error.column().saturating_sub(EXCERPT_CHARS / 2)..).unwrap_or_default();
            let near = excerpt(String::from_utf8_lossy(near).trim());
            Problem::Json(format!("{cause} near `{near}`")).at(self.line + lines as u64)
        };
        let names = [self.key_field.as_deref(), self.id_field.as_deref()];
        let [key, id] = fields::find(&self.raw, names).map_err(invalid)?;

        let text = |field: &String, value: Option<Value>, missing: fn(String) -> Problem| match value {
            Some(Value::String(text)) if !text.is_empty() => Ok(text),
            Some(Value::Number(number)) if !number.is_f64() => Ok(number.to_string()),
            _ => Err(missing(field.clone()).at(self.line)),
        };
        let key = self.key_field.as_ref().map(|field| text(field, key, Problem::MissingKey)).transpose()?;
        let id = self.id_field.as_ref().map(|field| text(field, id, Problem::MissingId)).transpose()?;
        if let Some(problem) = id.as_deref().and_then(Problem::of_id) {
            return Err(problem.at(self.line));
        }

        let record =
            Record { line: self.line, key: key.map(String::into_bytes), id, value: self.compact.clone() };
        self.raw.clear();
        self.compact.clear();
        Ok(record)
    }
}
