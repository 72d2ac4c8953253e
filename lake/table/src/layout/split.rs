//! Distributes rows to partitions by their times. Only one file is open at a time, and the number of files is bounded.

use std::collections::BTreeMap;

use arrow_array::{BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use iceberg::spec::{Literal, Schema};

use super::time::hours;
use super::{Layout, Partition, source_field};
use crate::commit::NewFile;
use crate::data_file::FileWriter;
use crate::error::Error;
use crate::limits::{PERIODS_MAX, SPLIT_BYTES};
use crate::table::Table;

/// An hour or another period; `None` for rows without a time.
type Period = Option<i32>;

/// Rows with their partitions.
pub(crate) struct Split<'a> {
    batches: &'a [RecordBatch],
    partitions: Vec<(Layout, Period)>,
    /// For each row of each batch, its index in `partitions`.
    targets: Vec<Vec<u16>>,
}

impl<'a> Split<'a> {
    /// If the rows have too many periods, those of rare periods get the next coarser layout.
    pub(crate) fn new(layout: Layout, schema: &Schema, batches: &'a [RecordBatch]) -> Split<'a> {
        let hours_of = |batch: &RecordBatch| {
            let found = layout
                .time(schema)
                .and_then(|(column, _)| hours(batch.schema_ref().fields(), batch.columns(), column));
            // The batch may be older than the column.
            found.unwrap_or_else(|| vec![None; batch.num_rows()])
        };
        let hours: Vec<Vec<Period>> = batches.iter().map(hours_of).collect();
        let mut unassigned: BTreeMap<Period, usize> = BTreeMap::new();
        for run in hours.iter().flat_map(|hours| hours.chunk_by(|a, b| a == b)) {
            *unassigned.entry(run[0]).or_default() += run.len();
        }
        let (mut partitions, mut target_of) = (Vec::new(), BTreeMap::new());
        for layout in std::iter::successors(Some(layout), |layout| layout.coarser()) {
            let time = layout.time(schema);
            let period = |hour: Period| Some(time?.1.period(hour?));
            let mut rows: BTreeMap<Period, usize> = BTreeMap::new();
            for (&hour, count) in &unassigned {
                *rows.entry(period(hour)).or_default() += count;
            }
            let least =
                if rows.len() > PERIODS_MAX { rows.values().sum::<usize>().div_ceil(PERIODS_MAX) } else { 0 };
            // The hours are sorted, so those of one period follow each other.
            for (hour, _) in unassigned.extract_if(.., |&hour, _| rows[&period(hour)] >= least) {
                if partitions.last() != Some(&(layout, period(hour))) {
                    partitions.push((layout, period(hour)));
                }
                target_of.insert(hour, partitions.len() as u16 - 1);
            }
        }
        let targets = hours.iter().map(|hours| hours.iter().map(|hour| target_of[hour]).collect()).collect();
        Split { batches, partitions, targets }
    }

    /// The layouts whose specs the table must have.
    pub(crate) fn layouts(&self) -> Vec<Layout> {
        self.partitions.chunk_by(|a, b| a.0 == b.0).map(|same| same[0].0).collect()
    }

    /// Writes the files. In an upsert table, `source` is the partition of the topic.
    pub(crate) async fn write(&self, table: &Table, source: Option<i32>) -> Result<Vec<NewFile>, Error> {
        let mut files = Vec::new();
        for (&(layout, period), index) in self.partitions.iter().zip(0u16..) {
            let mut writer =
                FileWriter::new(&table.store, table.schema(), partition(table, layout, source, period)?)?;
            for (batch, targets) in self.batches.iter().zip(&self.targets) {
                if targets.contains(&index) {
                    let selected: Vec<bool> = targets.iter().map(|&target| target == index).collect();
                    writer.write(&filter_record_batch(batch, &BooleanArray::from(selected))?).await?;
                }
            }
            files.extend(writer.finish().await?);
        }
        Ok(files)
    }
}

/// Writes a stream of rows from one partition of the topic to an upsert table.
pub(crate) struct SplitWriter<'a> {
    table: &'a Table,
    layout: Layout,
    source: i32,
    /// Receives the rows directly if the table is not partitioned by time.
    whole: FileWriter,
    pending: Vec<RecordBatch>,
    pending_bytes: usize,
    files: Vec<NewFile>,
}

impl<'a> SplitWriter<'a> {
    /// Adds the specs that the writers may need, and returns their layout.
    pub(crate) async fn prepare(table: &mut Table) -> Result<Layout, Error> {
        let layout = Layout::of(table, true);
        let mut next = Some(layout);
        while let Some(layout) = next {
            layout.ensure(table).await?;
            next = layout.coarser();
        }
        // The owner of a file is the first value of its partition.
        let has_owner = |spec_id| {
            let first = table.metadata().partition_spec_by_id(spec_id).and_then(|spec| spec.fields().first());
            first.is_some_and(|first| (first.source_id, first.transform) == source_field(table.schema()))
        };
        if !table.files().all(|file| has_owner(file.partition.spec_id)) {
            let feature = "is an upsert table whose partitioning does not begin with _src_partition";
            return Err(Error::Unsupported { url: table.store.url().to_owned(), feature });
        }
        Ok(layout)
    }

    pub(crate) fn new(table: &'a Table, layout: Layout, source: i32) -> Result<SplitWriter<'a>, Error> {
        let whole = FileWriter::new(
            &table.store,
            table.schema(),
            partition(table, Layout::Source, Some(source), None)?,
        )?;
        Ok(SplitWriter {
            table,
            layout,
            source,
            whole,
            pending: Vec::new(),
            pending_bytes: 0,
            files: Vec::new(),
        })
    }

    pub(crate) fn arrow_schema(&self) -> &arrow_schema::SchemaRef {
        self.whole.arrow_schema()
    }

    pub(crate) async fn write(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        if self.layout == Layout::Source {
            return self.whole.write(batch).await;
        }
        self.pending_bytes += batch.get_array_memory_size();
        self.pending.push(batch.clone());
        if self.pending_bytes >= SPLIT_BYTES { self.flush().await } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<(), Error> {
        let batches = std::mem::take(&mut self.pending);
        self.pending_bytes = 0;
        self.files.extend(
            Split::new(self.layout, self.table.schema(), &batches)
                .write(self.table, Some(self.source))
                .await?,
        );
        Ok(())
    }

    pub(crate) async fn finish(mut self) -> Result<Vec<NewFile>, Error> {
        self.flush().await?;
        self.files.extend(self.whole.finish().await?);
        Ok(self.files)
    }
}

fn partition(table: &Table, layout: Layout, source: Option<i32>, period: Period) -> Result<Partition, Error> {
    let feature = "has lost a partition spec that is in use";
    let spec_id = layout
        .find(table)
        .ok_or_else(|| Error::Unsupported { url: table.store.url().to_owned(), feature })?;
    let values = source.map(Some).into_iter().chain(layout.time(table.schema()).map(|_| period));
    Ok(Partition { spec_id, values: values.map(|value| value.map(Literal::int)).collect() })
}
