//! Finds the rows with an id of their own, such as the payments in a ledger, which are data even if they are sums.

use std::collections::BTreeSet;

use super::label::{Label, has_word};
use super::sum::Entry;
use crate::limits::{ID_BYTES_MAX, ID_COLUMNS_MAX, SAMPLE_ROWS, TOTAL_HINTS_MAX, TOTALS_MAX};
use crate::table::rows::Row;

/// The columns that may still consist of ids.
pub(super) struct Ids(Vec<Candidate>);

#[derive(Default)]
struct Candidate {
    index: usize,
    /// How many rows have an id, and the first of these ids.
    count: usize,
    seen: BTreeSet<String>,
    /// The lines of the other rows, in order.
    lines_without: Vec<u64>,
    /// The lowest and the highest id that is a plain number.
    range: Option<(u64, u64)>,
}

impl Ids {
    pub(super) fn new(width: usize) -> Ids {
        Ids((0..width.min(ID_COLUMNS_MAX)).map(|index| Candidate { index, ..Candidate::default() }).collect())
    }

    pub(super) fn read(&mut self, row: &Row, entry: &Entry) {
        self.0.retain_mut(|column| column.read(row.trimmed(column.index), entry));
    }

    /// Whether the row on this line has an id, and no field that is only a word such as `Total`.
    pub(super) fn identifies(&self, line: u64) -> bool {
        self.0.iter().any(|column| {
            column.count > column.lines_without.len() && column.lines_without.binary_search(&line).is_err()
        })
    }
}

impl Candidate {
    /// Returns whether the column may still consist of ids.
    fn read(&mut self, text: &str, entry: &Entry) -> bool {
        // Neither a row number nor a count of the rows above exceeds the line number.
        let number = text.parse::<u64>().ok().filter(|number| self.index == 0 && *number > entry.line);
        let is_amount = entry.amounts.iter().any(|(index, _)| *index == self.index);
        let is_id = text.len() <= ID_BYTES_MAX && (number.is_some() || (!is_amount && is_code(text)));
        let is_labelled = entry.label >= Label::Field || (entry.label != Label::None && has_word(text));
        if !is_id || is_labelled {
            self.lines_without.push(entry.line);
            return self.lines_without.len() < TOTALS_MAX.min(self.count + SAMPLE_ROWS);
        }
        if let Some(number) = number {
            let (lowest, highest) = self.range.get_or_insert((number, number));
            *lowest = number.min(*lowest);
            *highest = number.max(*highest);
            // If one number can be the sum of two others, the column may hold amounts.
            if *highest / 2 >= *lowest {
                return false;
            }
        }
        self.count += 1;
        self.count > TOTAL_HINTS_MAX || self.seen.insert(text.to_owned())
    }
}

/// Whether the text is like `L3`, `#1001` or a UUID.
fn is_code(text: &str) -> bool {
    text.chars().all(|letter| letter.is_alphanumeric() || "#-_/".contains(letter))
        && text.contains(|letter: char| letter.is_ascii_digit())
        && text.contains(|letter: char| letter.is_alphabetic() || letter == '#')
}
