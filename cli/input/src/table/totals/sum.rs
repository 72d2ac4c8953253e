//! The sums of a range of rows, and the evidence that another row is their total.

use super::evidence::{Evidence, STRONG};
use super::label::Label;
use crate::table::rows::Row;

/// The relative error of adding doubles.
const PRECISION: f64 = 1e-9;

/// A report may add amounts before it rounds them to cents, which changes each by up to this much.
const ROUNDING: f64 = 0.005;

/// Rounding explains no larger part of a total.
const ROUNDING_SHARE_MAX: f64 = 1e-3;

/// The score of each addend from the third to the sixth: an ordinary row is rarely as large as many others together.
const ADDEND_SCORE: f64 = 2.0;

/// What a row loses for having an id of its own.
const ID_PENALTY: f64 = 6.0;

/// Two bits for each of the first 64 columns: whether the field has a value, and whether that is a number or begins with a digit.
pub(super) type Shape = u128;

/// The bits of a [`Shape`] that say whether a field has a value.
pub(super) const FILLED: Shape = Shape::MAX / 3;

/// What the search for totals needs to know about a row.
#[derive(Clone, Default)]
pub(in crate::table) struct Entry {
    pub(super) line: u64,
    /// Its position among the rows with numbers, from 1.
    pub(super) row: u64,
    pub(in crate::table) label: Label,
    /// A hash of the field with the label.
    pub(super) word: u64,
    /// The number at the end of the first field, as in `R17`.
    id: Option<u64>,
    pub(super) has_text: bool,
    pub(super) shape: Shape,
    /// A column and its value with each decimal mark, which is only known at the end.
    pub(super) amounts: Vec<(usize, [f64; 2])>,
}

impl Entry {
    pub(in crate::table) fn start(&mut self, row: &Row, finds_label: bool) {
        self.line = row.line;
        (self.label, self.word) = if finds_label { Label::of(row) } else { (Label::None, 0) };
        self.id = row
            .trimmed(0)
            .rsplit(|letter: char| !letter.is_ascii_digit())
            .next()
            .and_then(|id| id.parse().ok());
        self.has_text = false;
        self.shape = 0;
        self.amounts.clear();
    }

    /// Adds a field that is not null.
    pub(in crate::table) fn push(&mut self, column: usize, text: &str, amount: Option<[f64; 2]>) {
        let is_numeric = amount.is_some() || text.starts_with(|first: char| first.is_ascii_digit());
        let bits: Shape = if is_numeric { 0b11 } else { 0b01 };
        self.shape |= bits.checked_shl(2 * column as u32).unwrap_or(0);
        self.has_text |= amount.is_none() || column == 0;
        self.amounts.extend(amount.map(|amount| (column, amount)));
    }
}

#[derive(Clone, Copy, Default)]
struct Column {
    sums: [f64; 2],
    /// The last value other than zero.
    last: [f64; 2],
    /// How many values are not zero.
    addends: u64,
}

/// The rows after the row `since`, without their totals.
#[derive(Clone)]
pub(super) struct Sum {
    pub(super) since: u64,
    rows: u64,
    end: u64,
    last_line: u64,
    last_id: Option<u64>,
    shape: Shape,
    columns: Vec<Column>,
}

impl Sum {
    pub(super) fn new(since: u64, width: usize) -> Sum {
        Sum {
            since,
            rows: 0,
            end: since,
            last_line: 0,
            last_id: None,
            shape: Shape::MAX,
            columns: vec![Column::default(); width],
        }
    }

    /// Begins again after the row `since`, without allocating.
    pub(super) fn restart(&mut self, since: u64) {
        self.columns.fill(Column::default());
        *self = Sum { columns: std::mem::take(&mut self.columns), ..Sum::new(since, 0) };
    }

    #[inline]
    pub(super) fn add(&mut self, entry: &Entry) {
        self.rows += 1;
        self.end = entry.row;
        self.last_line = entry.line;
        self.last_id = entry.id;
        self.shape &= entry.shape;
        for (index, [point, comma]) in &entry.amounts {
            let Column { sums, last, addends } = &mut self.columns[*index];
            *sums = [sums[0] + point, sums[1] + comma];
            if *point != 0.0 && *comma != 0.0 {
                *last = [*point, *comma];
                *addends += 1;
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

    /// Whether these rows have the same sums as many more `others`, in several columns and beyond chance.
    pub(super) fn summarizes(&self, others: &Sum) -> bool {
        let amounts = self.columns.iter().map(|column| column.sums).enumerate().collect();
        let evidence = others.compare(&Entry { amounts, shape: Shape::MAX, ..Entry::default() });
        others.rows >= 2 * self.rows
            && evidence.is_some_and(|sum| sum.columns > 1 && sum.arithmetic > 2.0 * STRONG)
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

    /// The evidence that the row is the total of these rows, if any of its numbers is their sum.
    pub(super) fn compare(&self, total: &Entry) -> Option<Evidence> {
        let mut evidence = Evidence::new(total, self.shape & !total.shape);
        evidence.first = total.row.min(self.since + 1);
        evidence.last = total.row.max(self.end);
        evidence.addend_line = self.last_line;
        let rounding =
            if evidence.is_marked() && self.rows > 1 { ROUNDING * (self.rows + 1) as f64 } else { 0.0 };
        // A total may count its rows in the column of the ids.
        let is_id = |(own, last): (u64, u64)| own != last && (own != self.rows || own.abs_diff(last) == 1);
        evidence.has_id = total.id.zip(self.last_id).is_some_and(is_id);
        let mut equal = 0;
        let mut unequal = 0;
        evidence.addends = 1;
        let mut shares = vec![1.0];
        for (index, values) in &total.amounts {
            let Column { sums, last, addends } = &self.columns[*index];
            let mark = (0..2).find(|mark| {
                let size = values[*mark].abs();
                (values[*mark] - sums[*mark]).abs()
                    < (size * PRECISION + rounding).min(size * ROUNDING_SHARE_MAX)
            });
            let is_row_number = *index == 0 && values[0] == last[0] + 1.0;
            let Some(mark) = mark.filter(|_| !is_row_number) else {
                // Neither zero nor a constant, such as the year, contradicts a total.
                let is_constant = values[0] == last[0] && sums[0] == last[0] * self.rows as f64;
                unequal += u32::from(*index > 0 && !values.contains(&0.0) && !is_constant);
                continue;
            };
            equal += 1;
            evidence.value = values[mark];
            evidence.has_id &= *index > 0;
            // A copy of one value proves nothing, and a quantity and its cost at a fixed price count once.
            let share = last[mark] / sums[mark];
            if shares.iter().all(|other| (share - other).abs() > PRECISION) {
                shares.push(share);
                evidence.columns += 1;
                evidence.arithmetic += precision(values[mark], sums[mark], last[mark]);
                evidence.addends = evidence.addends.max(self.rows.min(*addends));
            }
        }
        evidence.is_complete = unequal == 0;
        let is_copy = total.label >= Label::Phrase || (self.rows == 1 && (evidence.is_marked() || equal > 1));
        if equal == 0 || (evidence.columns == 0 && !(is_copy && evidence.is_complete)) {
            return None;
        }
        // Twice the same amount is as likely a quantity of two.
        if total.label == Label::None && evidence.gaps != 0 && evidence.addends == 2 && shares == [1.0, 0.5] {
            evidence.arithmetic = 0.0;
        }
        evidence.arithmetic += ADDEND_SCORE * (evidence.addends.clamp(2, 6) - 2) as f64;
        // Among many columns, some match by chance.
        evidence.arithmetic -=
            f64::from(evidence.columns + 1) * (f64::from(equal + unequal) / f64::from(equal)).log2();
        let may_be_name = total.label < Label::Phrase || (total.label == Label::Field && evidence.gaps == 0);
        if evidence.has_id && may_be_name {
            evidence.arithmetic -= ID_PENALTY;
        }
        Some(evidence)
    }
}

/// Scores a match by the denominator of an addend's share in the sum: 20 of 30 is only 2/3, but 5.50 of 30.50 is 11/61.
fn precision(total: f64, sum: f64, addend: f64) -> f64 {
    let millionths = |value: f64| (value.abs() * 1e6).round().max(1.0) as u128;
    // Euclid's algorithm finds the greatest common divisor.
    let mut divisor = millionths(sum);
    let mut rest = millionths(addend);
    while rest != 0 {
        (divisor, rest) = (rest, divisor % rest);
    }
    let bits = ((millionths(sum) / divisor) as f64).log2();
    // Prices such as 19.99 have many digits but few values, so they match by chance, especially after rounding.
    let trusted = if (total / sum - 1.0).abs() < PRECISION { 7.0 } else { 2.0 };
    bits.min(trusted) + (bits - 12.0).clamp(0.0, 4.0)
}
