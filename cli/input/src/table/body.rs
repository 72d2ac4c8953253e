//! The rows below the header. Both passes read them here, so that they skip the same ones.

use std::sync::Arc;

use super::layout::Layout;
use super::rows::{Row, Rows};
use super::totals;
use crate::encoding::Text;
use crate::limits::LISTED_LINES_MAX;
use crate::{Error, Options, Problem, Totals};

/// Rows that were skipped for one reason.
#[derive(Default)]
pub(super) struct Skipped {
    lines: Vec<String>,
    unlisted: u64,
}

impl Skipped {
    pub(super) fn add(&mut self, line: u64) {
        if self.lines.len() < LISTED_LINES_MAX {
            self.lines.push(line.to_string());
        } else {
            self.unlisted += 1;
        }
    }

    pub(super) fn warning(&self, what: &str) -> Option<String> {
        let lines = self.lines.join(", ");
        match (self.lines.len(), self.unlisted) {
            (0, _) => None,
            (1, _) => Some(format!("skipped line {lines}: {what}")),
            (_, 0) => Some(format!("skipped lines {lines}: {what}")),
            (_, more) => Some(format!("skipped lines {lines} and {more} more: {what}")),
        }
    }
}

pub(super) struct Body {
    rows: Rows,
    layout: Arc<Layout>,
    skips_totals: bool,
    is_ragged: bool,
    /// The number of fields in the first row, and its line.
    width: Option<(usize, u64)>,
    pub(super) headers: Skipped,
    pub(super) rules: Skipped,
    pub(super) totals: Skipped,
}

impl Body {
    pub(super) fn new(text: Text, layout: Arc<Layout>, options: &Options) -> Body {
        Body {
            rows: Rows::new(text, layout.delimiter, options),
            layout,
            skips_totals: options.totals == Some(Totals::Skip),
            is_ragged: options.ragged,
            width: None,
            headers: Skipped::default(),
            rules: Skipped::default(),
            totals: Skipped::default(),
        }
    }

    /// Returns false at the end.
    pub(super) fn read(&mut self, row: &mut Row) -> Result<bool, Error> {
        let header = &self.layout.header;
        while self.rows.read(row)? {
            if row.line <= self.layout.header_line {
                continue;
            }
            if header.iter().enumerate().all(|(index, name)| row.trimmed(index) == name) {
                self.headers.add(row.line);
            } else if header.iter().all(|name| row.fields.iter().any(|field| field == name)) {
                return Err(Problem::ReorderedHeader.at(row.line));
            } else if row.values().all(|text| text.bytes().all(|byte| byte == b'-')) {
                self.rules.add(row.line);
            } else if self.skips_totals && totals::is_labelled(row) {
                self.totals.add(row.line);
            } else {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The header and the rows may differ in empty fields at their end. The rows must agree with each other, because an unquoted
    /// delimiter shifts the values of a row even if its last field is empty.
    pub(super) fn check_width(&mut self, row: &Row) -> Result<(), Error> {
        let (header, found) = (&self.layout.header, row.fields.len());
        if (header.len()..found).any(|index| !row.trimmed(index).is_empty()) {
            return Err(Problem::ExtraFields { expected: header.len(), found }.at(row.line));
        }
        if self.is_ragged {
            return Ok(());
        }
        if header.iter().skip(found).any(|name| !name.is_empty()) {
            return Err(Problem::MissingFields { expected: header.len(), found }.at(row.line));
        }
        let (expected, other) = *self.width.get_or_insert((found, row.line));
        if found == expected { Ok(()) } else { Err(Problem::Ragged { expected, other, found }.at(row.line)) }
    }
}
