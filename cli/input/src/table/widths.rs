//! Accepts rows that lack their last fields or have extra empty ones, unless their values may have shifted.

use std::collections::BTreeMap;

use super::body::Lines;
use super::rows::{Row, trim};
use super::value::Kind;
use crate::limits::SAMPLE_ROWS;
use crate::{Error, Problem};

/// The bit of numbers with a decimal mark, beside those of each [`Kind`].
const FRACTION: u8 = 1 << 7;

/// The rows with one number of fields.
struct Width {
    first_line: u64,
    /// The fewest and the most empty fields at the end of a row.
    blanks: (usize, usize),
}

pub(super) struct Widths {
    /// The fields of the header, and those up to its last name.
    header: usize,
    named: usize,
    widths: BTreeMap<usize, Width>,
    /// For each column, a bit for each [`Kind`] of value in the first complete rows.
    kinds: Vec<u8>,
    complete_rows: usize,
    /// The first short row with a kind of value in a column: its line and its width.
    short_kinds: BTreeMap<(usize, u8), (u64, usize)>,
    /// The same for a row with a single text.
    single_text: Option<(u64, usize)>,
    short: Lines,
}

impl Widths {
    pub(super) fn new(header: &[String]) -> Widths {
        Widths {
            header: header.len(),
            named: header.iter().rposition(|name| !name.is_empty()).map_or(0, |index| index + 1),
            widths: BTreeMap::new(),
            kinds: vec![0; header.len()],
            complete_rows: 0,
            short_kinds: BTreeMap::new(),
            single_text: None,
            short: Lines::default(),
        }
    }

    pub(super) fn add(&mut self, row: &Row) -> Result<(), Error> {
        let found = row.fields.len();
        let kinds = || {
            row.fields.iter().enumerate().filter_map(|(index, text)| Some((index, Kind::of(text.trim())?)))
        };
        let fraction = |index: usize, kind| {
            u8::from(kind == Kind::Number && row.trimmed(index).contains(['.', ','])) * FRACTION
        };
        if found < self.named {
            let is_truncated =
                row.is_unterminated && self.widths.last_key_value().is_none_or(|(widest, _)| found < *widest);
            if is_truncated {
                return Err(Problem::MissingFields { expected: self.named, found }.at(row.line));
            }
            if found == 1 && kinds().all(|(_, kind)| kind == Kind::Text) {
                self.single_text.get_or_insert((row.line, found));
            }
            for (index, kind) in kinds() {
                self.short_kinds
                    .entry((index, kind.bit() | fraction(index, kind)))
                    .or_insert((row.line, found));
            }
            self.short.add(row.line);
        } else if self.complete_rows < SAMPLE_ROWS {
            self.complete_rows += 1;
            kinds()
                .take_while(|(index, _)| *index < self.header)
                .for_each(|(index, kind)| self.kinds[index] |= kind.bit() | fraction(index, kind));
        }
        let blanks = row.fields.iter().rev().take_while(|text| trim(text).is_empty()).count();
        let width =
            self.widths.entry(found).or_insert(Width { first_line: row.line, blanks: (blanks, blanks) });
        width.blanks = (width.blanks.0.min(blanks), width.blanks.1.max(blanks));
        Ok(())
    }

    pub(super) fn finish(&self, warnings: &mut Vec<String>) -> Result<(), Error> {
        // A missing delimiter moves values to the left, into columns of another kind.
        let is_foreign = |(index, bit): (usize, u8)| self.kinds[index] != 0 && self.kinds[index] & bit != bit;
        let shifted =
            self.short_kinds.iter().filter(|(place, _)| is_foreign(**place)).map(|(_, row)| *row).min();
        // So does an unquoted line break in the last column.
        let continued = self.single_text.filter(|_| self.kinds[self.named - 1] & Kind::Text.bit() != 0);
        let widest = self.widths.last_key_value().map(|(found, width)| (width.first_line, *found));
        if let Some((line, found)) =
            shifted.or(continued).or(widest.filter(|(_, found)| found * 2 <= self.named))
        {
            return Err(Problem::MissingFields { expected: self.named, found }.at(line));
        }
        warnings.extend(
            (!self.short.is_empty())
                .then(|| format!("the last fields are missing in {}, and are null", self.short)),
        );

        let mut complete = self.widths.range(self.named..);
        let Some((expected, narrow)) = complete.next() else { return Ok(()) };
        let mut padded = Vec::new();
        for (found, wide) in complete {
            // An unquoted delimiter moves values to the right, and leaves as many empty fields as other rows have.
            if *found > self.header && wide.blanks.0 <= narrow.blanks.1 {
                let (expected, other, found) = (*expected, narrow.first_line, *found);
                return Err(Problem::Ragged { expected, other, found }.at(wide.first_line));
            }
            padded.push(wide.first_line);
        }
        if let Some(line) = padded.iter().min() {
            let other = narrow.first_line;
            warnings.push(format!(
                "line {line} has more fields than line {other}; extra empty fields are ignored"
            ));
        }
        Ok(())
    }
}
