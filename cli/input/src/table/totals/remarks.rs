//! Notes below a table, such as `Generated on 1 March`.

use super::evidence::Rank;
use super::label::Label;
use super::sum::{Entry, FILLED, Shape};
use crate::limits::TOTAL_HINTS_MAX;
use crate::table::rows::Row;

/// Fewer words do not read like a note.
const SENTENCE_WORDS_MIN: usize = 5;

/// These begin a note, but hardly a name or a title.
const OPENINGS: &[&str] = &[
    "Source:",
    "Sources:",
    "Quelle:",
    "Fuente:",
    "Note:",
    "Notes:",
    "Generated",
    "Exported",
    "Report generated",
    "©",
];

#[derive(Default)]
pub(super) struct Remarks {
    /// What all rows of data have.
    usual: Option<Shape>,
    /// The rows with a single text since the last row of data.
    lines: Vec<(u64, Option<Rank>)>,
    /// The line after the last row of data, and the distance of that row from the one before it.
    next_line: u64,
    spacing: u64,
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
            let has_opening = OPENINGS.iter().any(|opening| text.starts_with(opening));
            let is_apart = entry.line > self.next_line + self.spacing + self.lines.len() as u64;
            let replaces_number = gaps & (entry.shape << 1) & !FILLED != 0;
            let may_be_data = if row.fields.len() == 1 { row.is_unterminated } else { !is_apart };
            let rank = match (has_opening || is_apart || replaces_number, is_prose) {
                (true, true) if !may_be_data => Some(Rank::Certain),
                (true, _) => Some(Rank::Likely),
                (false, _) => is_prose.then_some(Rank::Possible),
            };
            // A note continues to the end of the file.
            self.lines.push((entry.line, rank.max(self.lines.last().and_then(|(_, rank)| *rank))));
        } else {
            self.lines.clear();
            if entry.label < Label::Phrase {
                self.spacing = self.usual.map_or(0, |_| entry.line.saturating_sub(self.next_line));
                self.usual = Some(self.usual.unwrap_or(Shape::MAX) & entry.shape);
                self.next_line = entry.line + 1 + row.fields.as_slice().matches('\n').count() as u64;
            }
        }
    }

    pub(super) fn ranks(&self) -> impl Iterator<Item = (u64, Rank)> {
        self.lines.iter().filter_map(|(line, rank)| Some((*line, (*rank)?)))
    }
}
