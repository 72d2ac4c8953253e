//! For each field, the number of rows in which its value is only in `_rest`. Every snapshot records these counts.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{Array, RecordBatch};
use caudal_lake_decode::{SourceColumn, find_unfit};
use iceberg::arrow::schema_to_arrow_schema;

use crate::conform::{Replaced, conform};
use crate::error::Error;
use crate::limits::UNFIT_FIELDS_MAX;
use crate::reader::{FileReader, Selection};
use crate::table::Table;

/// Stands for all fields beyond [`UNFIT_FIELDS_MAX`], and counts their values.
const OTHER_FIELDS: &str = "(other fields)";

/// Rows by the full name of the field.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unfit(pub(crate) BTreeMap<String, u64>);

impl Unfit {
    /// Counts nothing yet, but keeps the names of the table's fields however many others appear.
    pub(crate) fn for_change_of(table: &Table) -> Unfit {
        Unfit(table.version.unfit().into_iter().flatten().map(|(name, _)| (name, 0)).collect())
    }

    fn add_rows(&mut self, name: &str, rows: u64) {
        let named = self.0.len() - usize::from(self.0.contains_key(OTHER_FIELDS));
        let is_named = named < UNFIT_FIELDS_MAX || self.0.contains_key(name);
        *self.0.entry(if is_named { name } else { OTHER_FIELDS }.to_owned()).or_default() += rows;
    }

    pub(crate) fn add(&mut self, other: &Unfit) {
        other.0.iter().filter(|(_, rows)| **rows > 0).for_each(|(name, rows)| self.add_rows(name, *rows));
    }

    pub(crate) fn subtract(&mut self, other: &Unfit) {
        for (name, rows) in &other.0 {
            let mut left = *rows;
            for name in [name.as_str(), OTHER_FIELDS] {
                if let Some(count) = self.0.get_mut(name) {
                    (*count, left) = (count.saturating_sub(left), left.saturating_sub(*count));
                }
            }
        }
        self.0.retain(|_, rows| *rows > 0);
    }

    /// Counts rows of the table's schema or of an earlier one.
    pub(crate) fn add_batch(&mut self, table: &Table, batch: &RecordBatch) -> Result<(), Error> {
        let batch = conform(batch, &Arc::new(schema_to_arrow_schema(table.schema())?), &Replaced::new())?;
        Ok(find_unfit(&batch, table.schema(), |fields| {
            fields.iter().for_each(|name| self.add_rows(name, 1))
        })?)
    }

    /// Counts the rows of a data file whose positions `is_counted` selects. Only those with a `_rest` are read in full.
    pub(crate) async fn add_file(
        &mut self,
        table: &Table,
        url: &str,
        bytes: u64,
        is_counted: impl Fn(u32) -> bool,
    ) -> Result<(), Error> {
        let selection = Selection { columns: Some(&[SourceColumn::Rest.id(table.schema())]), rows: None };
        let mut reader = FileReader::open(&table.store, url, bytes, selection).await?;
        let (mut rows, mut start) = (Vec::new(), 0);
        while let Some(batch) = reader.next().await? {
            let Some(rest) = batch.columns().first() else { break };
            let with_rest = (0..rest.len()).filter(|&row| rest.is_valid(row)).map(|row| (start + row) as u32);
            rows.extend(with_rest.filter(|&row| is_counted(row)));
            start += rest.len();
        }
        if !rows.is_empty() {
            let selection = Selection { columns: None, rows: Some(&rows) };
            let mut reader = FileReader::open(&table.store, url, bytes, selection).await?;
            while let Some(batch) = reader.next().await? {
                self.add_batch(table, &batch)?;
            }
        }
        Ok(())
    }
}
