//! The first pass, which checks the rows, collects the evidence for types, and finds the totals.

use std::sync::atomic::{AtomicU64, Ordering};

use super::body::{Body, Lines};
use super::column::Column;
use super::rows::Row;
use super::totals::{Entry, Label, Search};
use super::widths::Widths;
use super::{is_null, value};
use crate::keys::Keys;
use crate::limits::TOTALS_MAX;
use crate::{Error, Options, Problem, Totals};

/// What is known about the rows that become records.
pub(super) struct Checked {
    pub(super) columns: Vec<Column>,
    pub(super) records: u64,
    pub(super) skipped_rows: u64,
    pub(super) has_possible_totals: bool,
    /// The lines that are skipped as totals, in order.
    pub(super) totals: Vec<u64>,
}

pub(super) struct Check<'a> {
    /// Returns the rows, except those on the given lines.
    pub(super) body: &'a dyn Fn(&[u64]) -> Body,
    pub(super) header: &'a [String],
    pub(super) columns: &'a [Column],
    pub(super) key: Option<usize>,
    pub(super) id: Option<usize>,
    pub(super) options: &'a Options,
    pub(super) progress: &'a AtomicU64,
}

struct Pass {
    body: Body,
    columns: Vec<Column>,
    keys: Keys,
    /// `None` with `--ragged`.
    widths: Option<Widths>,
    records: u64,
    /// Rows such as `Total`, which are left out in the expectation that they are totals.
    labelled: Vec<u64>,
    /// The first invalid row, which may still turn out to be a total.
    error: Option<Error>,
}

impl Check<'_> {
    pub(super) fn run(&self, warnings: &mut Vec<String>) -> Result<Checked, Error> {
        let mut search = (self.options.totals != Some(Totals::Keep)).then(|| Search::new(self.columns.len()));
        let mut pass = self.read(&[], search.as_mut())?;
        let (totals, has_possible_totals) = search
            .map(|search| search.finish(self.options.totals, warnings))
            .transpose()?
            .unwrap_or_default();
        if totals != pass.labelled {
            // Some totals were counted as data or the reverse, which has affected the types.
            drop(pass);
            pass = self.read(&totals, None)?;
        }
        if let Some(error) = pass.error {
            return Err(error);
        }
        if let Some(widths) = &pass.widths {
            widths.finish(warnings)?;
        }
        warnings.extend(pass.body.warnings());
        let skipped: Lines = totals.iter().copied().collect();
        warnings.extend(skipped.skipped("a total or a footer; --totals keep overrides this"));
        warnings.extend(pass.keys.warning());
        let skipped_rows = pass.body.rows_read() - pass.records;
        Ok(Checked {
            columns: pass.columns,
            records: pass.records,
            skipped_rows,
            has_possible_totals,
            totals,
        })
    }

    fn read(&self, totals: &[u64], mut search: Option<&mut Search>) -> Result<Pass, Error> {
        let (body, columns, keys) = ((self.body)(totals), self.columns.to_vec(), Keys::default());
        let widths = (!self.options.ragged).then(|| Widths::new(self.header));
        let mut pass = Pass { body, columns, keys, widths, records: 0, labelled: Vec::new(), error: None };
        let (mut row, mut entry, mut discarded) = (Row::default(), Entry::default(), self.columns.to_vec());
        while pass.body.read(&mut row).map_err(|error| pass.error.take().unwrap_or(error))? {
            entry.start(&row, search.is_some());
            if entry.label == Label::Total && pass.labelled.len() < TOTALS_MAX {
                pass.labelled.push(row.line);
                self.observe(&row, &mut discarded, &mut entry);
            } else {
                let invalid = self.observe(&row, &mut pass.columns, &mut entry);
                if pass.error.is_none() {
                    let fits = pass
                        .body
                        .check_width(&row)
                        .and_then(|()| pass.widths.as_mut().map_or(Ok(()), |widths| widths.add(&row)));
                    pass.error = fits.err().or(invalid);
                }
                if let Some(index) = self.key {
                    pass.keys.add(value::without_formula(row.trimmed(index)).as_bytes(), row.line);
                }
                pass.records += 1;
                self.progress.store(pass.records, Ordering::Relaxed);
            }
            match &mut search {
                Some(search) => search.read(&row, &mut entry),
                None if pass.error.is_some() => break,
                None => {}
            }
        }
        Ok(pass)
    }

    /// Returns the first problem of the row.
    fn observe(&self, row: &Row, columns: &mut [Column], entry: &mut Entry) -> Option<Error> {
        let mut problem = None;
        for (index, column) in columns.iter_mut().enumerate() {
            let text = row.trimmed(index);
            if is_null(text, &self.options.nulls) {
                if self.key == Some(index) {
                    problem.get_or_insert(Problem::EmptyKey(column.name.clone()).at(row.line));
                }
                if self.id == Some(index) {
                    problem.get_or_insert(Problem::EmptyId(column.name.clone()).at(row.line));
                }
                continue;
            }
            if self.id == Some(index)
                && let Some(too_long) = Problem::of_id(value::without_formula(text))
            {
                problem.get_or_insert(too_long.at(row.line));
            }
            let amount = column.observe(row.line, text).unwrap_or_else(|error| {
                // An omitted column is still read, because its amounts can reveal a total.
                if column.is_converted() {
                    problem.get_or_insert(error);
                }
                None
            });
            if amount.is_some() || !value::is_placeholder(text) {
                entry.push(index, text, amount);
            }
        }
        problem
    }
}
