//! The sums of a range of rows, and the evidence that another row is their total.

use super::label::Label;

/// The relative error of adding doubles.
const PRECISION: f64 = 1e-9;

/// A report may add amounts before it rounds them to cents, which changes each by up to this much.
const ROUNDING: f64 = 0.005;

/// Rounding explains no larger part of a total.
const ROUNDING_SHARE_MAX: f64 = 1e-3;

/// Smaller integers often are the sum of their neighbours by chance.
const SIGNIFICANT_MIN: f64 = 10.0;

/// A smaller integer is weak evidence if the other columns do not match.
const PRECISE_MIN: f64 = 100.0;

/// Two bits for each of the first 64 columns: whether the field has a value, and whether that is a number or begins with a digit.
pub(super) type Shape = u128;

/// The bits of a [`Shape`] that say whether a field has a value.
pub(super) const FILLED: Shape = Shape::MAX / 3;

/// What the search for totals needs to know about a row.
#[derive(Clone, Default)]
pub(in crate::table) struct Entry {
    pub(super) line: u64,
    pub(super) label: Label,
    pub(super) shape: Shape,
    /// A column and its value with each decimal mark, which is only known at the end.
    pub(super) amounts: Vec<(usize, [f64; 2])>,
}

impl Entry {
    pub(in crate::table) fn start(&mut self, line: u64, label: Label) {
        (self.line, self.label, self.shape) = (line, label, 0);
        self.amounts.clear();
    }

    /// Adds a field that is not null.
    pub(in crate::table) fn push(&mut self, column: usize, text: &str, amount: Option<[f64; 2]>) {
        let is_numeric = amount.is_some() || text.starts_with(|first: char| first.is_ascii_digit());
        let bits: Shape = if is_numeric { 0b11 } else { 0b01 };
        self.shape |= bits.checked_shl(2 * column as u32).unwrap_or(0);
        self.amounts.extend(amount.map(|amount| (column, amount)));
    }
}

/// What becomes of a row that may be a total.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It is kept, with a warning.
    Possible,
    /// The user decides.
    Likely,
    /// It is skipped, with a warning.
    Certain,
}

/// Why a row may be a total.
#[derive(Clone, Copy, Default)]
pub(super) struct Evidence {
    /// How many rows it is the sum of; 0 if only its label or its place is suspect.
    pub(super) rows: u64,
    /// The line before those rows, and the last of them.
    pub(super) since: u64,
    pub(super) end: u64,
    /// Whether they are all rows since the header or the previous total. Other ranges match by chance more often.
    pub(super) is_direct: bool,
    pub(super) label: Label,
    /// What all of those rows have, and this one lacks.
    pub(super) gaps: Shape,
    /// Whether several columns match independently.
    pub(super) is_several: bool,
    /// Whether all of its numbers match.
    pub(super) is_complete: bool,
}

impl Evidence {
    pub(super) fn is_marked(&self) -> bool {
        self.label != Label::None || self.gaps != 0
    }

    pub(super) fn rank(&self) -> Rank {
        match (self.label, self.gaps != 0, self.is_several) {
            (Label::Total, ..) if self.rows == 0 => Rank::Likely,
            _ if self.rows == 0 => Rank::Possible,
            (Label::Total, ..) | (Label::Word, true, _) | (Label::Word, _, true) => Rank::Certain,
            (Label::None, true, true) if self.rows > 2 => Rank::Certain,
            (Label::None, false, false) => Rank::Possible,
            _ => Rank::Likely,
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Column {
    sums: [f64; 2],
    /// The last value other than zero.
    last: [f64; 2],
}

/// The rows after a line, without their totals.
#[derive(Clone)]
pub(super) struct Sum {
    pub(super) since: u64,
    rows: u64,
    end: u64,
    shape: Shape,
    columns: Vec<Column>,
}

impl Sum {
    pub(super) fn new(since: u64, width: usize) -> Sum {
        Sum { since, rows: 0, end: since, shape: Shape::MAX, columns: vec![Column::default(); width] }
    }

    #[inline]
    pub(super) fn add(&mut self, entry: &Entry) {
        (self.rows, self.end) = (self.rows + 1, entry.line);
        self.shape &= entry.shape;
        for (index, [point, comma]) in &entry.amounts {
            let Column { sums, last } = &mut self.columns[*index];
            *sums = [sums[0] + point, sums[1] + comma];
            if *point != 0.0 && *comma != 0.0 {
                *last = [*point, *comma];
            }
        }
    }

    /// Takes back a row that has turned out to be a total.
    pub(super) fn remove(&mut self, entry: &Entry, gaps: Shape) {
        self.rows -= 1;
        self.shape |= gaps;
        for (index, [point, comma]) in &entry.amounts {
            let sums = &mut self.columns[*index].sums;
            *sums = [sums[0] - point, sums[1] - comma];
        }
    }

    /// Whether further rows are unlikely to lead to this total, even if subtotals are removed.
    pub(super) fn has_passed(&self, total: &Entry) -> bool {
        let is_open = |value: f64, sum: f64| sum.abs() < 4.0 * value.abs();
        !total
            .amounts
            .iter()
            .any(|(index, values)| (0..2).any(|mark| is_open(values[mark], self.columns[*index].sums[mark])))
    }

    /// The columns in which the row has the nonzero sum, with that sum and its last addend.
    fn matches(&self, total: &Entry, is_rounded: bool) -> impl Iterator<Item = (usize, f64, f64)> {
        let rounding = if is_rounded { ROUNDING * (self.rows + 1) as f64 } else { 0.0 };
        total.amounts.iter().filter_map(move |(index, values)| {
            let Column { sums, last } = &self.columns[*index];
            let mark = (0..2).find(|mark| {
                let (difference, size) = ((values[*mark] - sums[*mark]).abs(), values[*mark].abs());
                difference < size * ROUNDING_SHARE_MAX && difference < size * PRECISION + rounding
            })?;
            Some((*index, sums[mark], last[mark]))
        })
    }

    /// A quick test that almost every row fails, and every total passes.
    #[inline]
    pub(super) fn is_close(&self, total: &Entry) -> bool {
        let is_close = |value: f64, sum: f64| (value - sum).abs() < value.abs() * ROUNDING_SHARE_MAX;
        total.amounts.iter().any(|(index, [point, comma])| {
            let sums = &self.columns[*index].sums;
            is_close(*point, sums[0]) | is_close(*comma, sums[1])
        })
    }

    /// How many numbers of the row could be sums. Zero is none, nor is a constant such as the year.
    fn amounts(&self, total: &Entry) -> usize {
        let is_constant = |index: usize, value: f64| {
            let Column { sums, last } = &self.columns[index];
            self.rows > 1 && value == last[0] && sums[0] == value * self.rows as f64
        };
        total
            .amounts
            .iter()
            .filter(|(index, values)| !values.contains(&0.0) && !is_constant(*index, values[0]))
            .count()
    }

    /// `has_word` says whether any field of the row has a label, which is slow to find out.
    pub(super) fn compare(&self, total: &Entry, has_word: impl FnOnce() -> bool) -> Option<Evidence> {
        self.matches(total, true).next()?;
        let label = if total.label == Label::None && has_word() { Label::Word } else { total.label };
        let (has_label, gaps) = (label != Label::None, self.shape & !total.shape);
        let (mut equal, mut sums, mut is_significant, mut is_precise) = (0, 0, false, false);
        let (mut first_share, mut is_independent) = (None, false);
        for (index, sum, last) in self.matches(total, has_label || gaps != 0) {
            equal += 1;
            let is_copy = (last / sum - 1.0).abs() < PRECISION;
            let is_serial = (sum, last) == (3.0, 2.0) && (index == 0 || gaps == 0);
            if has_label || !(is_copy || is_serial) {
                sums += 1;
                is_significant |= sum.abs() >= SIGNIFICANT_MIN || sum.fract() != 0.0;
                is_precise |= sum.abs() >= PRECISE_MIN || sum.fract() != 0.0;
                // A quantity and its cost at a fixed price match together.
                is_independent |= (*first_share.get_or_insert(last / sum) - last / sum).abs() > PRECISION;
            }
        }
        let amounts = self.amounts(total);
        let has_text = total.shape & !(total.shape >> 1) & FILLED != 0;
        let is_total = match self.rows {
            _ if has_label => sums > 0,
            1 => equal == amounts && (gaps != 0 || amounts > 1),
            _ => sums == amounts || (is_significant && (gaps != 0 || (has_text && sums * 3 >= amounts))),
        };
        let is_several =
            sums > 1 && sums * 2 >= amounts && is_significant && (is_independent || self.rows == 1);
        let (rows, since, end, is_complete) = (self.rows, self.since, self.end, sums == amounts);
        // The customer `Total Wine` may order as many as the two before it.
        let is_name = label == Label::Word && gaps == 0 && !(is_complete || is_several || is_precise);
        let label = if is_name { Label::None } else { label };
        is_total.then_some(Evidence {
            rows,
            since,
            end,
            is_direct: false,
            label,
            gaps,
            is_several,
            is_complete,
        })
    }
}
