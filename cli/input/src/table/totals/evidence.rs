//! Scores the evidence that rows are totals. One point roughly halves the chance of a coincidence.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::label::Label;
use super::sum::{Entry, Shape};

/// Only a higher score may skip a row or stop a load.
pub(super) const STRONG: f64 = 12.0;

/// What an ordinary coincidence scores. Only the excess supports other rows.
const CHANCE: f64 = 3.0;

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
    pub(super) line: u64,
    pub(super) row: u64,
    pub(super) label: Label,
    pub(super) word: u64,
    /// What the other rows have, and this one lacks.
    pub(super) gaps: Shape,
    /// Whether it lacks what identifies the other rows: all of their text, or the id or date that they begin with.
    pub(super) is_nameless: bool,
    /// Whether it begins with an id of its own.
    pub(super) has_id: bool,
    /// How many rows contribute to it.
    pub(super) addends: u64,
    /// The range of this row and its addends.
    pub(super) first: u64,
    pub(super) last: u64,
    /// The line of the last addend.
    pub(super) addend_line: u64,
    /// Whether all of its amounts match.
    pub(super) is_complete: bool,
    /// How many columns match independently, one of their sums, and the score of the numbers alone.
    pub(super) columns: u32,
    pub(super) value: f64,
    pub(super) arithmetic: f64,
}

impl Evidence {
    pub(super) fn new(entry: &Entry, gaps: Shape) -> Evidence {
        let Entry { line, row, label, word, .. } = *entry;
        let is_nameless = !entry.has_text || gaps & 0b10 != 0;
        Evidence { line, row, label, word, gaps, is_nameless, ..Evidence::default() }
    }

    pub(super) fn is_marked(&self) -> bool {
        self.label != Label::None || self.gaps != 0
    }

    pub(super) fn score(&self) -> f64 {
        let label = match self.label {
            Label::None => 0.0,
            Label::Word => 4.0,
            // Any row may repeat its neighbour.
            _ if self.columns == 0 => 10.0,
            Label::Phrase => 11.5,
            Label::Field => 14.0,
            Label::Total => 50.0,
        };
        let gaps = match self.gaps.count_ones() {
            0 => 0.0,
            _ if self.is_nameless => 11.5,
            1 => 5.0,
            _ => 7.0,
        };
        self.arithmetic + label + gaps
    }

    /// The rank that a strong score gives. It takes two different signs to skip a row without asking.
    pub(super) fn highest_rank(&self) -> Rank {
        match u8::from(self.label != Label::None) + u8::from(self.gaps != 0) + u8::from(self.columns > 1) {
            _ if self.label == Label::Total => Rank::Certain,
            0 => Rank::Possible,
            1 => Rank::Likely,
            _ => Rank::Certain,
        }
    }
}

/// Ranks the sums of one track in a table of `rows` rows. Also returns their combined score.
pub(super) fn rank(sums: &mut [Evidence], rows: u64) -> (i64, BTreeMap<u64, Rank>) {
    // In a report, every row belongs to a total. Otherwise, each row was another chance of a coincidence.
    sums.sort_by_key(|sum| (sum.first, Reverse(sum.last)));
    let mut covered = 0;
    for sum in sums.iter().filter(|sum| sum.score() >= 0.0) {
        if sum.first <= covered + 1 {
            covered = sum.last.max(covered);
        }
    }
    let is_report = covered >= rows;
    let doubt = if is_report { 0.0 } else { 2.0 * CHANCE + (rows as f64).log2() };

    // A word that marks the sums of several groups, as in `Day total`, is a label in any column.
    let has_word = |sum: &Evidence| sum.label == Label::Word && sum.is_complete && !sum.has_id;
    if is_report && sums.iter().filter(|sum| has_word(sum)).count() > 1 {
        for sum in sums.iter_mut().filter(|sum| has_word(sum)) {
            sum.label = Label::Phrase;
        }
    }

    // Rows that look alike support each other. A repeated sum, such as that of the doses 10, 20 and 30, counts once.
    let kind = |sum: &Evidence| (sum.label, sum.gaps, (!is_report && !sum.is_marked()).then_some(sum.row));
    let mut kinds = BTreeMap::new();
    let mut counted = BTreeSet::new();
    for sum in sums.iter() {
        let (best, excess, rank, addends) =
            kinds.entry(kind(sum)).or_insert((f64::MIN, 0.0, Rank::Possible, 0));
        *addends += sum.addends;
        *best = sum.score().max(*best);
        *rank = sum.highest_rank().max(*rank);
        if (sum.columns > 0 || (is_report && sum.label >= Label::Phrase))
            && counted.insert((kind(sum), sum.value.to_bits()))
        {
            *excess += sum.score() - CHANCE.max(doubt);
        }
    }

    let has_heads = sums.iter().any(|sum| sum.row == sum.first && sum.row > 1);
    let mut ranks = BTreeMap::new();
    let mut combined = 0.0;
    let mut proven_until = 0;
    for sum in sums.iter() {
        let (best, excess, mut highest, addends) = kinds[&kind(sum)];
        // One order of two items equals two orders of one, in every column.
        if addends <= 2 && sum.label != Label::Total {
            highest = highest.min(Rank::Likely);
        }
        let score = best.max(excess + CHANCE.max(doubt));
        // A total that adds up only without this row confirms it.
        if score - doubt > STRONG || sum.last <= proven_until {
            // Of two equal rows, a track takes the second for the subtotal, which is wrong if subtotals are above their groups.
            let is_reversed = has_heads && sum.row == sum.first + 1 && !sum.is_marked();
            ranks.insert(if is_reversed { sum.addend_line } else { sum.line }, highest);
            combined += sum.score() - if sum.columns > 0 { CHANCE } else { 0.0 };
            if sum.is_complete {
                proven_until = proven_until.max(sum.last);
            }
        } else if score > if is_report { 0.0 } else { STRONG.max(doubt) } {
            ranks.insert(sum.line, Rank::Possible);
        }
    }
    (combined as i64, ranks)
}
