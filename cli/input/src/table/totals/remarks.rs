//! Notes below a table, such as `Generated on 1 March`.

use super::label::Label;
use super::sum::{Entry, FILLED, Rank, Shape};
use crate::limits::TOTAL_HINTS_MAX;
use crate::table::rows::Row;

/// Fewer words may be the name in a row whose other fields are empty.
const SENTENCE_WORDS_MIN: usize = 5;

#[derive(Default)]
pub(super) struct Remarks {
    /// What all rows of data have.
    usual: Option<Shape>,
    /// The rows with a single text since the last row of data, and whether each reads like a note.
    lines: Vec<(u64, bool)>,
    may_be_truncated: bool,
    /// The line on which a row would continue the data.
    next_line: u64,
    /// Whether the first of `lines` looks like a row of the table: it follows the data at once, and has several fields.
    may_be_data: bool,
}

impl Remarks {
    pub(super) fn read(&mut self, row: &Row, entry: &Entry) {
        let gaps = self.usual.unwrap_or(0) & !entry.shape;
        let is_remark =
            entry.amounts.is_empty() && (gaps & FILLED).count_ones() > 1 && row.values().count() == 1;
        if is_remark && self.lines.len() < TOTAL_HINTS_MAX {
            let text = row.values().next().unwrap_or_default();
            let is_prose =
                text.split(' ').count() >= SENTENCE_WORDS_MIN || text.contains(": ") || text.ends_with(':');
            if self.lines.is_empty() {
                self.may_be_data = entry.line == self.next_line && row.fields.len() > 1;
            }
            self.lines.push((entry.line, is_prose));
            self.may_be_truncated = row.is_unterminated && row.fields.len() == 1;
        } else {
            self.lines.clear();
            if entry.label == Label::None {
                self.usual = Some(self.usual.unwrap_or(Shape::MAX) & entry.shape);
                self.next_line = entry.line + 1 + row.fields.as_slice().matches('\n').count() as u64;
            }
        }
    }

    pub(super) fn ranks(&self) -> impl Iterator<Item = (u64, Rank)> {
        let (start, rank) = match self.lines.iter().position(|(_, is_prose)| *is_prose) {
            Some(start) if !self.may_be_truncated && !self.may_be_data => (start, Rank::Certain),
            Some(start) => (start, Rank::Likely),
            None if self.lines.len() == 1 => (0, Rank::Likely),
            None => (self.lines.len(), Rank::Possible),
        };
        self.lines[start..].iter().map(move |(line, _)| (*line, rank))
    }
}
