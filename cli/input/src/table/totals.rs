//! Recognizes rows that summarize other rows, and would be counted twice in a sum.
//!
//! Each [`Track`] proposes a consistent set of totals. They are scored once the whole file is known, and the best set wins (ADR 57).

mod evidence;
mod ids;
mod label;
mod remarks;
mod sum;
mod track;

use std::collections::{BTreeMap, VecDeque};

use self::evidence::{Evidence, Rank, STRONG};
use self::ids::Ids;
pub(super) use self::label::Label;
use self::remarks::Remarks;
pub(super) use self::sum::Entry;
use self::sum::{Shape, Sum};
use self::track::Track;
use super::body::Lines;
use super::rows::Row;
use crate::limits::{FOOTER_ROWS, TOTAL_HINTS_MAX, TOTALS_MAX};
use crate::{Error, Problem, Totals};

/// The sums that each track treats as totals.
const FILTERS: [fn(&Evidence) -> bool; 4] = [
    |sum| sum.is_complete,
    |sum| sum.is_complete && sum.is_marked(),
    |sum| sum.is_marked() || sum.score() > STRONG / 2.0,
    |sum| sum.score() > STRONG && (sum.label == Label::None || sum.highest_rank() == Rank::Certain),
];

pub(super) struct Search {
    tracks: [Track; FILTERS.len()],
    remarks: Remarks,
    ids: Ids,
    /// The rows with numbers or a label so far.
    rows: u64,
    /// Those that begin with a label, whether or not they are sums.
    labelled: Vec<Evidence>,
    /// The lines with a field such as `Totals`, their sum, and that of the other rows.
    named_lines: Vec<u64>,
    named: Sum,
    unnamed: Sum,
    /// The last first field that was not empty, and the rows since it changed.
    group_name: String,
    group: Sum,
    last_rows: VecDeque<Evidence>,
    /// For each text with a word for a total, how many rows have it.
    words: BTreeMap<u64, u64>,
    /// For each bit of a [`Shape`], how many rows lack it.
    missing: Vec<u64>,
    /// The bits that any row has had.
    seen: Shape,
}

impl Search {
    pub(super) fn new(width: usize) -> Search {
        Search {
            tracks: FILTERS.map(|accepts| Track::new(accepts, width)),
            remarks: Remarks::default(),
            ids: Ids::new(width),
            rows: 0,
            labelled: Vec::new(),
            named_lines: Vec::new(),
            named: Sum::new(0, width),
            unnamed: Sum::new(0, width),
            group_name: String::new(),
            group: Sum::new(0, width),
            last_rows: VecDeque::new(),
            words: BTreeMap::new(),
            missing: vec![0; Shape::BITS as usize],
            seen: 0,
        }
    }

    pub(super) fn read(&mut self, row: &Row, entry: &mut Entry) {
        self.remarks.read(row, entry);
        self.ids.read(row, entry);
        if entry.amounts.is_empty() && entry.label < Label::Field {
            return;
        }
        let gaps = self.seen & !entry.shape;
        bits(entry.shape & !self.seen).for_each(|bit| self.missing[bit] = self.rows);
        bits(gaps).for_each(|bit| self.missing[bit] += 1);
        self.seen |= entry.shape;
        self.rows += 1;
        entry.row = self.rows;

        if entry.label != Label::None
            && (self.words.len() < TOTAL_HINTS_MAX || self.words.contains_key(&entry.word))
        {
            *self.words.entry(entry.word).or_default() += 1;
        }
        let is_labelled = entry.label == Label::Total || (entry.label == Label::Phrase && gaps != 0);
        if is_labelled && self.labelled.len() < TOTALS_MAX {
            self.labelled.push(Evidence::new(entry, gaps));
        }
        if entry.label >= Label::Field && self.named_lines.len() < TOTALS_MAX {
            self.named_lines.push(entry.line);
            self.named.add(entry);
        } else {
            self.unnamed.add(entry);
        }
        if self.last_rows.len() == FOOTER_ROWS {
            self.last_rows.pop_front();
        }
        self.last_rows.push_back(Evidence::new(entry, gaps));
        let is_close = (gaps != 0 || entry.label >= Label::Phrase) && self.group.is_close(entry);
        let of_group = if is_close { self.group.compare(entry) } else { None };
        let of_group = of_group.filter(|sum| sum.is_complete && sum.is_marked() && sum.columns > 0);
        for track in &mut self.tracks {
            track.read(entry, of_group.as_ref());
        }
        let name = row.trimmed(0);
        if !name.is_empty() && name != self.group_name {
            name.clone_into(&mut self.group_name);
            self.group.restart(entry.row - 1);
        }
        self.group.add(entry);
    }

    /// Returns the lines to skip, in order, and whether a possible total is kept.
    pub(super) fn finish(
        mut self,
        action: Option<Totals>,
        warnings: &mut Vec<String>,
    ) -> Result<(Vec<u64>, bool), Error> {
        let proposals = self.tracks.each_mut().map(|track| std::mem::take(&mut track.totals));
        let is_full = proposals.iter().chain([&self.labelled]).any(|rows| rows.len() == TOTALS_MAX);
        let judged = proposals.into_iter().map(|sums| self.judge(sums));
        let (_, mut ranks) = judged.max_by_key(|(score, ranks)| (*score, ranks.len())).unwrap_or_default();
        // Only `--totals skip` drops a row with an id of its own.
        let effective = |line: u64, rank: Rank| {
            if action.is_none() && self.ids.identifies(line) { Rank::Possible } else { rank }
        };
        if is_full
            && let Some((line, _)) =
                ranks.iter().rfind(|(line, rank)| effective(**line, **rank) > Rank::Possible)
        {
            return Err(Problem::TooManyTotals.at(*line));
        }
        ranks.extend(self.remarks.ranks());
        let lines = |wanted: fn(Rank) -> bool| {
            ranks.iter().filter(move |(line, rank)| wanted(effective(**line, **rank))).map(|(line, _)| *line)
        };
        if let (Some(line), None) = (lines(|rank| rank == Rank::Likely).next(), action) {
            // The error lists everything that `--totals skip` would drop, including rows with ids.
            let all: Lines =
                ranks.iter().filter(|(_, rank)| **rank > Rank::Possible).map(|(line, _)| *line).collect();
            return Err(Problem::Totals(all.to_string()).at(line));
        }
        let kept: Lines = lines(|rank| rank == Rank::Possible).collect();
        if !kept.is_empty() {
            warnings.push(format!(
                "kept {kept}: possibly a total or a footer; if so, omit it with --skip-lines, and otherwise pass --totals keep"
            ));
        }
        Ok((lines(|rank| rank > Rank::Possible).collect(), !kept.is_empty()))
    }

    /// Returns the score of one track's proposal, and the rank of each line.
    fn judge(&self, mut sums: Vec<Evidence>) -> (i64, BTreeMap<u64, Rank>) {
        // A few rows after the last total may be derived from it, such as a gross amount or an average.
        let closing = sums
            .last()
            .filter(|sum| sum.row == sum.last && self.rows - sum.row <= FOOTER_ROWS as u64)
            .copied();
        let footer: Vec<_> =
            self.last_rows.iter().filter(|row| closing.is_some_and(|sum| row.row > sum.row)).collect();
        let is_derived = |row: &&Evidence| {
            row.label >= Label::Phrase || closing.is_some_and(|sum| sum.gaps & row.gaps != 0)
        };
        let has_footer =
            closing.is_some_and(|sum| sum.label >= Label::Phrase) && footer.last().is_some_and(is_derived);
        let excused = if has_footer { &footer[..] } else { &[] };

        let rare = self.rare_gaps(sums.iter().chain(&self.labelled).chain(excused.iter().copied()));
        self.forget_ordinary_marks(&mut sums, rare);
        let (score, mut ranks) = evidence::rank(&mut sums, self.rows - excused.len() as u64);
        let is_total = |sum: &Evidence| ranks.get(&sum.line) > Some(&Rank::Possible);

        // The remaining rows match no range of rows, so they are never skipped without `--totals skip`.
        let mut others = Vec::new();
        if closing.as_ref().is_some_and(is_total) {
            let is_likely = footer.iter().all(is_derived);
            others.extend(footer.iter().map(|row| (row.line, is_likely)));
        }
        // `Total` is also a company. It is a label in a file that begins or ends with it, or has exact totals.
        let is_outer = |row: &Evidence| row.row == 1 || row.row == self.rows;
        let is_report = sums.iter().any(is_total)
            || self.labelled.iter().any(|row| row.label == Label::Total && is_outer(row));
        for row in &self.labelled {
            let has_gap = row.gaps & rare != 0;
            if row.label == Label::Total {
                others.push((row.line, is_report || has_gap));
            } else if has_gap {
                others.push((row.line, is_report || (is_outer(row) && row.is_nameless)));
            }
        }
        let last = self
            .last_rows
            .back()
            .filter(|row| row.label >= Label::Phrase && self.words.get(&row.word) == Some(&1));
        others.extend(last.map(|row| (row.line, false)));
        // Sorting moves totals into their groups, but together they still equal the other rows.
        if self.named.summarizes(&self.unnamed) {
            others.extend(self.named_lines.iter().map(|line| (*line, true)));
        }
        for (line, is_likely) in others {
            let rank = if is_likely { Rank::Likely } else { Rank::Possible };
            ranks.entry(line).and_modify(|known| *known = rank.max(*known)).or_insert(rank);
        }
        (score, ranks)
    }

    /// The gaps that occur mostly in the given rows.
    fn rare_gaps<'a>(&self, rows: impl Iterator<Item = &'a Evidence>) -> Shape {
        let rows: BTreeMap<u64, Shape> = rows.map(|row| (row.row, row.gaps)).collect();
        let mut explained = vec![0; self.missing.len()];
        for bit in rows.into_values().flat_map(bits) {
            explained[bit] += 1;
        }
        bits(self.seen).filter(|bit| self.missing[*bit] < 2 * explained[*bit]).map(|bit| 1 << bit).sum()
    }

    /// A word or a gap means nothing if as many ordinary rows have it too.
    fn forget_ordinary_marks(&self, sums: &mut [Evidence], rare: Shape) {
        let mut explained = BTreeMap::<u64, u64>::new();
        for sum in sums.iter() {
            *explained.entry(sum.word).or_default() += 1;
        }
        for sum in sums {
            sum.gaps &= rare;
            if sum.label != Label::Total && self.words.get(&sum.word) >= Some(&(2 * explained[&sum.word])) {
                sum.label = Label::None;
            }
        }
    }
}

fn bits(mut shape: Shape) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let bit = (shape != 0).then(|| shape.trailing_zeros() as usize)?;
        shape &= shape - 1;
        Some(bit)
    })
}
