//! The rows below the header. Both passes read them here, so that they skip the same ones.

use std::fmt;
use std::sync::Arc;

use super::layout::Layout;
use super::rows::{Row, Rows};
use crate::encoding::Text;
use crate::limits::LISTED_LINES_MAX;
use crate::{Error, Options, Problem};

/// The rows that a message names.
#[derive(Default)]
pub(super) struct Lines {
    listed: Vec<String>,
    unlisted: u64,
}

impl Lines {
    pub(super) fn add(&mut self, line: u64) {
        if self.listed.len() < LISTED_LINES_MAX {
            self.listed.push(line.to_string());
        } else {
            self.unlisted += 1;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    pub(super) fn skipped(&self, what: &str) -> Option<String> {
        (!self.is_empty()).then(|| format!("skipped {self}: {what}"))
    }
}

impl FromIterator<u64> for Lines {
    fn from_iter<I: IntoIterator<Item = u64>>(numbers: I) -> Lines {
        let mut lines = Lines::default();
        numbers.into_iter().for_each(|line| lines.add(line));
        lines
    }
}

impl fmt::Display for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.listed.join(", ");
        match (self.listed.len(), self.unlisted) {
            (1, _) => write!(f, "line {lines}"),
            (_, 0) => write!(f, "lines {lines}"),
            (_, more) => write!(f, "lines {lines} and {more} more"),
        }
    }
}

pub(super) struct Body {
    rows: Rows,
    layout: Arc<Layout>,
    /// The lines to skip, in order.
    totals: Vec<u64>,
    count: u64,
    headers: Lines,
    rules: Lines,
    comments: Lines,
}

impl Body {
    pub(super) fn new(text: Text, layout: Arc<Layout>, options: &Options, totals: &[u64]) -> Body {
        Body {
            rows: Rows::new(text, layout.delimiter, options),
            layout,
            totals: totals.to_vec(),
            count: 0,
            headers: Lines::default(),
            rules: Lines::default(),
            comments: Lines::default(),
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let skipped = [
            (&self.headers, "the header is repeated"),
            (&self.rules, "nothing but dashes"),
            (&self.comments, "a comment"),
        ];
        skipped.into_iter().filter_map(|(lines, what)| lines.skipped(what))
    }

    /// All rows so far, including skipped ones, but not the header.
    pub(super) fn rows_read(&self) -> u64 {
        self.count + self.rows.omitted() - u64::from(self.layout.has_header)
    }

    /// Returns false at the end.
    pub(super) fn read(&mut self, row: &mut Row) -> Result<bool, Error> {
        let header = &self.layout.header;
        while self.rows.read(row)? {
            self.count += 1;
            if row.line <= self.layout.header_line {
                continue;
            }
            if header.iter().enumerate().all(|(index, name)| row.trimmed(index) == name) {
                self.headers.add(row.line);
            } else if header.iter().all(|name| row.fields.iter().any(|field| field == name)) {
                return Err(Problem::ReorderedHeader.at(row.line));
            } else if row.values().all(|text| text.bytes().all(|byte| byte == b'-')) {
                self.rules.add(row.line);
            } else if row.fields.len() == 1 && header.len() > 1 && row.trimmed(0).starts_with("# ") {
                self.comments.add(row.line);
            } else if self.totals.binary_search(&row.line).is_err() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails if the row has a value beyond the header.
    pub(super) fn check_width(&self, row: &Row) -> Result<(), Error> {
        let (expected, found) = (self.layout.header.len(), row.fields.len());
        if (expected..found).any(|index| !row.trimmed(index).is_empty()) {
            return Err(Problem::ExtraFields { expected, found }.at(row.line));
        }
        Ok(())
    }
}
