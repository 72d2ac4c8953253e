//! One reading of a report's structure, in constant memory.
//!
//! A total is no addend of later sums, so mistaking one row hides the totals after it. Several tracks therefore read the same rows,
//! and differ in the evidence that they need to treat a row as a total.

use super::label::{self, Label};
use super::sum::{Entry, Evidence, Rank, Shape, Sum};
use crate::limits::TOTAL_LEVELS_MAX;
use crate::table::rows::Row;

/// How many rows at the beginning of a group may be totals of the rows below them.
const HEADS_PER_GROUP: usize = 3;

/// Beyond this many, the oldest head is dropped, except those of the first group.
const HEADS_MAX: usize = 16;

/// The levels that never restart: all rows except the first, and all rows.
const OUTER_LEVELS: usize = 2;

/// How often, in rows, heads are checked for having missed their sum.
const PRUNING_ROWS: u64 = 16;

/// A row that may be the total of the rows below it.
struct Head {
    entry: Entry,
    has_word: bool,
    below: Sum,
}

pub(super) struct Track {
    threshold: Rank,
    width: usize,
    /// The rows since the last subtotal, since the last total of subtotals, and so on; then the outer levels.
    levels: Vec<Sum>,
    /// The outermost is first.
    heads: Vec<Head>,
    heads_wanted: usize,
    /// What all rows so far have had, or only totals have lacked.
    usual: Shape,
    rows: u64,
    first_line: u64,
    /// The last row that was treated as data.
    pub(super) last_line: u64,
}

impl Track {
    pub(super) fn new(threshold: Rank, width: usize) -> Track {
        let (levels, heads, heads_wanted) = (vec![Sum::new(0, width)], Vec::new(), HEADS_PER_GROUP);
        Track {
            threshold,
            width,
            levels,
            heads,
            heads_wanted,
            usual: Shape::MAX,
            rows: 0,
            first_line: 0,
            last_line: 0,
        }
    }

    /// Appends the lines that this row shows to be possible totals to `found`.
    pub(super) fn read(&mut self, row: &Row, entry: &Entry, found: &mut Vec<(u64, Evidence)>) {
        if self.levels.iter().any(|level| level.is_close(entry)) && self.closes_level(row, entry, found) {
            return;
        }
        if entry.label != Label::Total {
            self.levels.iter_mut().for_each(|level| level.add(entry));
            self.heads.iter_mut().for_each(|head| head.below.add(entry));
            (self.rows, self.last_line) = (self.rows + 1, entry.line);
            if self.rows == 1 {
                // The first row may be the grand total, and then belongs to no subtotal.
                self.first_line = entry.line;
                self.levels.insert(0, Sum::new(entry.line, self.width));
            }
        }
        let has_gap = self.rows > 1 && self.usual & !entry.shape != 0;
        self.usual &= entry.shape;
        let is_head = self.heads_wanted > 0 || has_gap || entry.label != Label::None;
        self.heads_wanted = self.heads_wanted.saturating_sub(1);
        if entry.label != Label::Total && self.heads.iter().any(|head| head.below.is_close(&head.entry)) {
            self.close_heads(found);
        }
        if is_head {
            if self.heads.len() == HEADS_MAX {
                self.heads.remove(HEADS_PER_GROUP);
            }
            let below = Sum::new(entry.line, self.width);
            self.heads.push(Head { entry: entry.clone(), has_word: label::has_word(row), below });
        }
        if self.rows.is_multiple_of(PRUNING_ROWS) {
            // Refunds can bring the sum back to the first row.
            self.heads
                .retain(|head| head.entry.line <= self.first_line || !head.below.has_passed(&head.entry));
        }
    }

    fn accepts(&self, evidence: &Evidence) -> bool {
        let is_believable = evidence.is_direct || evidence.is_marked() || evidence.is_several;
        self.threshold == Rank::Possible || (is_believable && evidence.rank() >= self.threshold)
    }

    /// Whether the row is treated as the total of rows above it.
    #[cold]
    fn closes_level(&mut self, row: &Row, entry: &Entry, found: &mut Vec<(u64, Evidence)>) -> bool {
        let matches = self.levels.iter().enumerate().rev().filter_map(|(index, level)| {
            let evidence = level.compare(entry, || label::has_word(row))?;
            Some((
                index,
                Evidence { is_direct: level.since != self.first_line && evidence.rows > 1, ..evidence },
            ))
        });
        let best = matches.max_by_key(|(_, evidence)| (evidence.rank(), evidence.is_direct));
        let Some((index, evidence)) = best else { return false };
        found.push((entry.line, evidence));
        if !self.accepts(&evidence) {
            return false;
        }
        let restarted = Sum::new(entry.line, self.width);
        let inner = self.levels.len() - OUTER_LEVELS;
        self.levels[..inner.min(index + 1)].fill(restarted.clone());
        if index >= inner && inner < TOTAL_LEVELS_MAX {
            self.levels.insert(0, restarted);
        }
        true
    }

    /// Finds the heads whose rows are complete.
    #[cold]
    fn close_heads(&mut self, found: &mut Vec<(u64, Evidence)>) {
        for index in (0..self.heads.len()).rev() {
            let head = &self.heads[index];
            let Some(evidence) = head.below.compare(&head.entry, || head.has_word) else { continue };
            found.push((head.entry.line, evidence));
            if !self.accepts(&evidence) {
                continue;
            }
            let entry = self.heads.swap_remove(index).entry;
            self.heads.truncate(index);
            (self.heads_wanted, self.usual) = (HEADS_PER_GROUP, self.usual | evidence.gaps);
            let sums = self.levels.iter_mut().chain(self.heads.iter_mut().map(|head| &mut head.below));
            for sum in sums.filter(|sum| sum.since < entry.line && entry.label != Label::Total) {
                sum.remove(&entry, evidence.gaps);
            }
        }
    }
}
