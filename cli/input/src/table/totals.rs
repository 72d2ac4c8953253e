//! Recognizes rows that summarize other rows, and would be counted twice in a sum.
//!
//! Arithmetic finds the candidates. A label, gaps or several matching columns then distinguish a total from a coincidence.

mod label;
mod remarks;
mod sum;
mod track;

use std::collections::{BTreeMap, VecDeque};

pub(super) use self::label::Label;
use self::remarks::Remarks;
pub(super) use self::sum::Entry;
use self::sum::{Evidence, Rank, Shape};
use self::track::Track;
use super::body::Lines;
use super::rows::Row;
use crate::limits::{FOOTER_ROWS, TOTAL_HINTS_MAX, TOTALS_MAX};
use crate::{Error, Problem, Totals};

/// If more rows than one in this many are sums, even weak matches are named.
const ROWS_PER_SUM_MAX: u64 = 10;

pub(super) struct Search {
    tracks: [Track; 3],
    remarks: Remarks,
    found: Vec<(u64, Evidence)>,
    candidates: BTreeMap<u64, Evidence>,
    /// For each bit of a [`Shape`], how many rows lack it.
    missing: Vec<u64>,
    /// The bits that any row has had.
    seen: Shape,
    rows: u64,
    last_rows: VecDeque<(u64, Label, Shape)>,
}

impl Search {
    pub(super) fn new(width: usize) -> Search {
        Search {
            tracks: [Rank::Certain, Rank::Likely, Rank::Possible]
                .map(|threshold| Track::new(threshold, width)),
            remarks: Remarks::default(),
            found: Vec::new(),
            candidates: BTreeMap::new(),
            missing: vec![0; Shape::BITS as usize],
            seen: 0,
            rows: 0,
            last_rows: VecDeque::new(),
        }
    }

    pub(super) fn read(&mut self, row: &Row, entry: &Entry) -> Result<(), Error> {
        self.remarks.read(row, entry);
        if entry.label != Label::None {
            self.found
                .push((entry.line, Evidence { label: entry.label, end: entry.line, ..Evidence::default() }));
        }
        if entry.amounts.is_empty() {
            return self.record_found();
        }
        bits(entry.shape & !self.seen).for_each(|bit| self.missing[bit] = self.rows);
        bits(self.seen & !entry.shape).for_each(|bit| self.missing[bit] += 1);
        (self.seen, self.rows) = (self.seen | entry.shape, self.rows + 1);
        if self.last_rows.len() > FOOTER_ROWS {
            self.last_rows.pop_front();
        }
        self.last_rows.push_back((entry.line, entry.label, entry.shape));

        let [cautious, others @ ..] = &mut self.tracks;
        cautious.read(row, entry, &mut self.found);
        let is_proof = |(line, evidence): &&(u64, Evidence)| {
            let is_strong = *line == entry.line && evidence.is_several && evidence.rows > 2;
            evidence.is_complete && (is_strong || evidence.rank() == Rank::Certain)
        };
        let proof = self.found.iter().rfind(is_proof).map(|(_, evidence)| *evidence);
        others.iter_mut().for_each(|track| track.read(row, entry, &mut self.found));
        self.record_found()?;
        if let Some(Evidence { since, end, .. }) = proof {
            // The addends of an exact total are data.
            let is_addend =
                |evidence: &Evidence| evidence.rank() < Rank::Certain && evidence.label != Label::Total;
            self.candidates.extract_if(since + 1..=end, |_, evidence| is_addend(evidence)).for_each(drop);
        }
        Ok(())
    }

    fn record_found(&mut self) -> Result<(), Error> {
        let strength =
            |evidence: &Evidence| (evidence.rank(), evidence.rows.min(2), evidence.is_direct, evidence.end);
        while let Some((line, evidence)) = self.found.pop() {
            let is_hint = evidence.rank() == Rank::Possible;
            if self.candidates.len()
                >= if is_hint && evidence.rows < 2 { TOTAL_HINTS_MAX } else { TOTALS_MAX }
            {
                if is_hint {
                    continue;
                }
                return Err(Problem::TooManyTotals.at(line));
            }
            let known = self.candidates.entry(line).or_insert(evidence);
            if strength(&evidence) > strength(known) {
                *known = evidence;
            }
        }
        Ok(())
    }

    /// Returns the lines to skip, in order.
    pub(super) fn finish(
        mut self,
        action: Option<Totals>,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<u64>, Error> {
        self.forget_common_gaps();
        let mut ranks = self.ranks();
        self.rank_footer(&mut ranks);
        ranks.extend(self.remarks.ranks());
        let lines = |wanted: fn(Rank) -> bool| {
            ranks.iter().filter(move |(_, rank)| wanted(**rank)).map(|(line, _)| *line)
        };
        if let (Some(line), None) = (lines(|rank| rank == Rank::Likely).next(), action) {
            let all = lines(|rank| rank > Rank::Possible).collect::<Lines>();
            return Err(Problem::Totals(all.to_string()).at(line));
        }
        let kept: Lines = lines(|rank| rank == Rank::Possible).collect();
        if !kept.is_empty() {
            warnings.push(format!(
                "kept {kept}: possibly a total of other rows; if so, omit it with --skip-lines, and otherwise pass --totals keep"
            ));
        }
        Ok(lines(|rank| rank > Rank::Possible).collect())
    }

    /// A gap means nothing in a column that is often empty.
    fn forget_common_gaps(&mut self) {
        let mut explained = vec![0; self.missing.len()];
        self.candidates.values().flat_map(|evidence| bits(evidence.gaps)).for_each(|bit| explained[bit] += 1);
        let rare = bits(self.seen).filter(|bit| self.missing[*bit] < 2 * explained[*bit]);
        let rare: Shape = rare.map(|bit| 1 << bit).sum();
        self.candidates.values_mut().for_each(|evidence| evidence.gaps &= rare);
    }

    fn ranks(&self) -> BTreeMap<u64, Rank> {
        let last_line = self.tracks.iter().map(|track| track.last_line).min().unwrap_or(0);
        let is_convincing = |evidence: &Evidence| {
            evidence.rows > 1 && (evidence.is_direct || evidence.is_marked() || evidence.end >= last_line)
        };
        let best =
            self.candidates.values().filter(|evidence| is_convincing(evidence)).map(Evidence::rank).max();
        let sums = self.candidates.values().filter(|evidence| evidence.rows > 1).count() as u64;
        let best = best.or((sums > 2 && sums * ROWS_PER_SUM_MAX >= self.rows).then_some(Rank::Possible));
        let rank = |evidence: &Evidence| match evidence.label {
            _ if is_convincing(evidence) => Some(evidence.rank()),
            Label::Total => Some(evidence.rank().min(best.unwrap_or(Rank::Likely)).max(Rank::Likely)),
            Label::Word if evidence.rows > 0 => Some(evidence.rank().min(best.unwrap_or(Rank::Possible))),
            Label::None if evidence.rows == 1 && best <= Some(Rank::Possible) => None,
            // The subtotal of a single row, for example, counts only in a file that has others.
            _ => best.map(|best| evidence.rank().min(best)),
        };
        self.candidates.iter().filter_map(|(line, evidence)| Some((*line, rank(evidence)?))).collect()
    }

    /// A few rows after the last total may be derived from it, such as a gross amount or an average.
    fn rank_footer(&self, ranks: &mut BTreeMap<u64, Rank>) {
        let is_closing =
            |line: &u64| ranks.get(line) > Some(&Rank::Possible) && self.candidates[line].end < *line;
        let Some(total) = self.last_rows.iter().rposition(|(line, ..)| is_closing(line)) else { return };
        let (gaps, footer) =
            (self.candidates[&self.last_rows[total].0].gaps, self.last_rows.range(total + 1..));
        let is_marked = footer.clone().all(|(_, label, shape)| *label != Label::None || gaps & !shape != 0);
        let rank = if is_marked { Rank::Likely } else { Rank::Possible };
        for (line, ..) in footer {
            ranks.entry(*line).and_modify(|known| *known = rank.max(*known)).or_insert(rank);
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
