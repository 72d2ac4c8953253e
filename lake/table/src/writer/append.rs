//! Writes the rows of an append table, with one file for each day.

use std::collections::{BTreeMap, BTreeSet};

use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMicrosecondType;
use arrow_array::{BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use caudal_lake_decode::field;

use crate::commit::Draft;
use crate::conform::field_id;
use crate::data_file::FileWriter;
use crate::error::Error;
use crate::layout::{Layout, Partition};
use crate::limits::DAYS_MAX;
use crate::table::Table;

const DAY_MICROS: i64 = 86_400_000_000;

/// Adds data files to the draft. If the rows have too many days, those of rare days share one unpartitioned file.
pub(super) async fn write(
    table: &mut Table,
    batches: &[&RecordBatch],
    draft: &mut Draft,
) -> Result<(), Error> {
    let days: Option<Vec<Vec<i32>>> = batches.iter().map(|batch| days_of(batch)).collect();
    let days = days.ok_or_else(|| Error::Unsupported {
        url: table.store.url().to_owned(),
        feature: "has no column _src_time",
    })?;
    let mut rows: BTreeMap<i32, usize> = BTreeMap::new();
    for run in days.iter().flat_map(|days| days.chunk_by(|a, b| a == b)) {
        *rows.entry(run[0]).or_default() += run.len();
    }
    let least = if rows.len() > DAYS_MAX { rows.values().sum::<usize>().div_ceil(DAYS_MAX) } else { 0 };
    let file_of = |day: &i32| Some(*day).filter(|day| least == 0 || rows[day] >= least);
    for file in rows.keys().map(file_of).collect::<BTreeSet<_>>() {
        let layout = if file.is_some() { Layout::Day } else { Layout::Unpartitioned };
        let partition = Partition::new(layout.ensure(table).await?, file);
        let mut writer = FileWriter::new(&table.store, table.schema(), partition)?;
        for (batch, days) in batches.iter().zip(&days) {
            let selected =
                BooleanArray::from(days.iter().map(|day| file_of(day) == file).collect::<Vec<_>>());
            if selected.true_count() > 0 {
                writer.write(&filter_record_batch(batch, &selected)?).await?;
            }
        }
        draft.added.extend(writer.finish().await?);
    }
    Ok(())
}

fn days_of(batch: &RecordBatch) -> Option<Vec<i32>> {
    let column =
        batch.schema_ref().fields().iter().position(|column| field_id(column) == Some(field::TIME))?;
    let times = batch.column(column).as_primitive_opt::<TimestampMicrosecondType>()?;
    Some(times.values().iter().map(|micros| micros.div_euclid(DAY_MICROS) as i32).collect())
}
