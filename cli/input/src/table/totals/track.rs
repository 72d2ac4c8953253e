//! One reading of a report's structure.
//!
//! A total is no addend of later sums, so mistaking one row hides the totals after it. Several tracks therefore read the same rows,
//! and differ in the evidence that they need to treat a row as a total.

use super::evidence::Evidence;
use super::label::Label;
use super::sum::{Entry, Shape, Sum};
use crate::limits::{TOTAL_HINTS_MAX, TOTAL_LEVELS_MAX, TOTALS_MAX};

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
    below: Sum,
}

pub(super) struct Track {
    accepts: fn(&Evidence) -> bool,
    width: usize,
    /// The rows since the last subtotal, since the last total of subtotals, and so on; then the outer levels.
    levels: Vec<Sum>,
    /// The outermost is first.
    heads: Vec<Head>,
    heads_wanted: usize,
    /// What all rows so far have had, or only totals have lacked.
    usual: Shape,
    rows: u64,
    first_row: u64,
    /// The rows that were treated as totals.
    pub(super) totals: Vec<Evidence>,
}

impl Track {
    pub(super) fn new(accepts: fn(&Evidence) -> bool, width: usize) -> Track {
        let (levels, heads, heads_wanted) = (vec![Sum::new(0, width)], Vec::new(), HEADS_PER_GROUP);
        Track {
            accepts,
            width,
            levels,
            heads,
            heads_wanted,
            usual: Shape::MAX,
            rows: 0,
            first_row: 0,
            totals: Vec::new(),
        }
    }

    /// `of_group` is the evidence that the row is the sum of the preceding rows with the same first field.
    pub(super) fn read(&mut self, entry: &Entry, of_group: Option<&Evidence>) {
        let is_close = of_group.is_some() || self.levels.iter().any(|level| level.is_close(entry));
        if is_close && self.closes_level(entry, of_group) {
            return;
        }
        if entry.label != Label::Total {
            self.levels.iter_mut().for_each(|level| level.add(entry));
            self.heads.iter_mut().for_each(|head| head.below.add(entry));
            self.rows += 1;
            if self.rows == 1 {
                // The first row may be the grand total, and then belongs to no subtotal.
                self.first_row = entry.row;
                self.levels.insert(0, Sum::new(entry.row, self.width));
            }
        }
        let usual = self.usual;
        let has_gap = self.rows > 1 && self.usual & !entry.shape != 0;
        self.usual &= entry.shape;
        let is_head = self.heads_wanted > 0 || has_gap || entry.label != Label::None;
        self.heads_wanted = self.heads_wanted.saturating_sub(1);
        if entry.label != Label::Total && self.heads.iter().any(|head| head.below.is_close(&head.entry)) {
            self.close_heads(usual);
        }
        if is_head {
            if self.heads.len() == HEADS_MAX {
                self.heads.remove(HEADS_PER_GROUP);
            }
            let below = Sum::new(entry.row, self.width);
            self.heads.push(Head { entry: entry.clone(), below });
        }
        if self.rows.is_multiple_of(PRUNING_ROWS) {
            // Refunds can bring the sum back to the first row.
            self.heads.retain(|head| head.entry.row <= self.first_row || !head.below.has_passed(&head.entry));
        }
    }

    fn record(&mut self, total: Evidence) {
        let is_hint = !total.is_marked() && total.columns < 2;
        if self.totals.len() < if is_hint { TOTAL_HINTS_MAX } else { TOTALS_MAX } {
            self.totals.push(total);
        }
    }

    /// Whether the row is treated as the total of rows above it.
    #[cold]
    fn closes_level(&mut self, entry: &Entry, of_group: Option<&Evidence>) -> bool {
        let levels = self.levels.iter().enumerate().rev();
        let matches =
            levels.filter_map(|(index, level)| Some((index, level.compare(entry).filter(self.accepts)?)));
        // If the first row is zero, a total also matches without it.
        let best = matches.max_by_key(|(_, sum)| (sum.score() as i64, sum.first != self.first_row + 1));
        // No level begins after a group without a subtotal.
        let best = best.or_else(|| Some((0, of_group.copied().filter(self.accepts)?)));
        let Some((index, evidence)) = best else { return false };
        self.record(evidence);
        let restarted = Sum::new(entry.row, self.width);
        let inner = self.levels.len() - OUTER_LEVELS;
        self.levels[..inner.min(index + 1)].fill(restarted.clone());
        if index >= inner && inner < TOTAL_LEVELS_MAX {
            self.levels.insert(0, restarted);
        }
        true
    }

    /// Finds the heads whose rows are complete.
    #[cold]
    fn close_heads(&mut self, usual: Shape) {
        for index in (0..self.heads.len()).rev() {
            let head = &self.heads[index];
            let Some(mut evidence) = head.below.compare(&head.entry) else { continue };
            // A grand total is already reached at the head of its last group, which has the same gaps.
            evidence.gaps |= usual & !head.entry.shape;
            if !(self.accepts)(&evidence) {
                continue;
            }
            self.record(evidence);
            let entry = self.heads.swap_remove(index).entry;
            self.heads.truncate(index);
            (self.heads_wanted, self.usual) = (HEADS_PER_GROUP, self.usual | evidence.gaps);
            let sums = self.levels.iter_mut().chain(self.heads.iter_mut().map(|head| &mut head.below));
            for sum in sums.filter(|sum| sum.since < entry.row && entry.label != Label::Total) {
                sum.remove(&entry, evidence.gaps);
            }
        }
    }
}
