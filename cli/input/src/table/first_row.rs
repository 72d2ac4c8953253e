//! Decides whether a first row with numbers or dates is the header, by comparing it with the rows below it.

use super::number;
use super::rows::Row;
use super::value::Kind;

pub(super) enum FirstRow {
    Header,
    Data,
    Unclear,
}

/// The surroundings of such a row.
pub(super) struct Doubt {
    /// For each column, a bit for each [`Kind`] of value that it has below the row.
    kinds: Vec<u8>,
    /// A title may really be an incomplete header.
    has_titles: bool,
}

impl Doubt {
    pub(super) fn new<'a>(below: impl Iterator<Item = &'a [Option<Kind>]>, has_titles: bool) -> Doubt {
        let mut kinds = Vec::new();
        for row in below {
            kinds.resize(kinds.len().max(row.len()), 0);
            kinds.iter_mut().zip(row).for_each(|(bits, kind)| *bits |= kind.map_or(0, Kind::bit));
        }
        Doubt { kinds, has_titles }
    }

    pub(super) fn resolve(&self, row: &Row) -> FirstRow {
        let kinds = &self.kinds[..];
        let own: Vec<Option<Kind>> = row.fields.iter().map(|text| Kind::of(text.trim())).collect();
        let (mut names, mut unlike, mut alike) = (0, 0, 0);
        for (kind, below) in own.iter().zip(kinds).filter(|(_, below)| **below != 0) {
            match kind {
                None => {}
                Some(Kind::Text) => names += usize::from(below & Kind::Text.bit() == 0),
                Some(kind) if below & kind.bit() != 0 => alike += 1,
                // A title has a column of several kinds below it, because of the header.
                Some(_) if below.count_ones() > 1 => return FirstRow::Unclear,
                Some(_) => unlike += 1,
            }
        }
        let has = |kind| own.contains(&Some(kind));
        let is_data = match kinds {
            [] => own[0] == Some(Kind::Date) || (has(Kind::Date) && has(Kind::Number)),
            _ if names + unlike > 0 || alike == 0 => false,
            _ => {
                has(Kind::Date)
                    || has(Kind::Address)
                    || (alike * 2 >= row.values().count() && !could_be_scale(row))
            }
        };
        let has_data_below = kinds.iter().any(|below| *below != 0 && below & Kind::Text.bit() == 0);
        if is_data && !self.has_titles {
            FirstRow::Data
        } else if has_data_below && (names > alike || (alike == 0 && unlike > 0)) {
            FirstRow::Header
        } else {
            FirstRow::Unclear
        }
    }
}

/// Whether the numbers could name columns, as in `0,1,2`, `Dose,0.5,1.0` or `Region,2026`.
fn could_be_scale(row: &Row) -> bool {
    let reading =
        |text| number::readings(text).into_iter().flatten().next().map(|number| number.approximate());
    let numbers: Vec<f64> = row.values().filter_map(reading).collect();
    let are_integers = numbers.iter().all(|number| number.fract() == 0.0);
    let (rises, falls) = (numbers.is_sorted_by(|a, b| a < b), numbers.is_sorted_by(|a, b| a > b));
    if number::is_number(row.trimmed(0)) {
        rises && (are_integers || numbers.len() > 2)
    } else {
        are_integers || (numbers.len() > 1 && (rises || falls))
    }
}
