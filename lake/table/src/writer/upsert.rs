//! Writes the last row of each buffered key, and a position delete for the row that it replaces.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use arrow_array::{BooleanArray, RecordBatch, UInt32Array};
use arrow_select::concat::concat_batches;
use arrow_select::filter::filter_record_batch;
use arrow_select::take::take_record_batch;
use caudal_lake_decode::Unchanged;
use iceberg::spec::DataContentType;

use super::{Chunk, Writer};
use crate::commit::Draft;
use crate::conform::{Replaced, conform, field_id};
use crate::deletes::{Deletes, Positions, write_deletes};
use crate::error::Error;
use crate::keys::{KeyHash, Location};
use crate::layout::{Partition, SplitWriter};
use crate::limits::READ_BATCH_BYTES;
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::store::Store;

/// A buffered row: its chunk, and its position in the chunk's batch.
type Row = (u32, u32);

/// One upsert or deletion.
type Change = (KeyHash, Option<Row>);

/// A row with columns that Debezium has omitted because they are unchanged.
struct Patch {
    row: Row,
    /// The field id of each such column, with the buffered row that has its value, or `None` for the row in the table.
    cells: Vec<(i32, Option<Row>)>,
}

impl Writer {
    /// Adds data files and delete files to the draft. Returns the data files that the deletes refer to.
    pub(super) async fn write_upserts(&mut self, draft: &mut Draft) -> Result<HashSet<String>, Error> {
        let layout = SplitWriter::prepare(&mut self.table).await?;
        let table = &self.table;
        let mut targets = HashSet::new();
        for (&source, buffer) in self.buffers.iter().filter(|(_, buffer)| !buffer.chunks.is_empty()) {
            let is_data = |file: &&LiveFile| {
                file.content == DataContentType::Data && file.partition.value() == Some(source)
            };
            let files: Vec<LiveFile> = table.files().filter(is_data).cloned().collect();
            let changes = by_key(&buffer.chunks);
            let keys: Vec<KeyHash> = histories(&changes).map(|history| history[0].0).collect();
            let partitions: HashSet<&Partition> = files.iter().map(|file| &file.partition).collect();
            let mut deletes = Deletes::default();
            for partition in partitions {
                deletes.files.extend(self.deletes.load(table, partition).await?.files);
            }
            let old = self.keys.locate(&table.store, &files, &deletes, &keys).await?;

            let writer = SplitWriter::new(table, layout, source)?;
            let mut output = Output { chunks: &buffer.chunks, writer, patched: Vec::new(), patched_bytes: 0 };
            for (file, patches) in output.write_complete(&changes, &old).await? {
                output.write_from_file(&table.store, &files[file as usize], patches).await?;
            }
            output.flush().await?;
            draft.added.extend(output.writer.finish().await?);

            let mut rows = vec![Vec::new(); files.len()];
            old.into_iter().flatten().for_each(|old| rows[old.file as usize].push(old.row));
            let mut positions: HashMap<Partition, Positions> = HashMap::new();
            for (file, rows) in files.into_iter().zip(rows).filter(|(_, rows)| !rows.is_empty()) {
                targets.insert(file.url.clone());
                positions.entry(file.partition).or_default().insert(file.url, rows);
            }
            for (partition, positions) in positions {
                draft.added.extend(write_deletes(&table.store, &partition, positions).await?);
            }
        }
        Ok(targets)
    }
}

/// All changes, sorted by key. Those of one key stay in the order of their records.
fn by_key(chunks: &[Chunk]) -> Vec<Change> {
    let mut changes = Vec::with_capacity(chunks.iter().map(|chunk| chunk.changes.len()).sum());
    for (chunk, number) in chunks.iter().zip(0..) {
        changes.extend(chunk.changes.iter().map(|&(key, row)| (key, row.map(|row| (number, row)))));
    }
    changes.sort_by_key(|(key, _)| *key);
    changes
}

fn histories(changes: &[Change]) -> impl Iterator<Item = &[Change]> {
    changes.chunk_by(same_key)
}

fn same_key(a: &Change, b: &Change) -> bool {
    a.0 == b.0
}

/// The new data files of one partition.
struct Output<'a> {
    chunks: &'a [Chunk],
    writer: SplitWriter<'a>,
    /// Single rows that are not written yet.
    patched: Vec<RecordBatch>,
    patched_bytes: usize,
}

impl Output<'_> {
    /// Writes the rows that need nothing from the table. Returns the others by the file and the position of their old rows.
    async fn write_complete(
        &mut self,
        changes: &[Change],
        old: &[Option<Location>],
    ) -> Result<BTreeMap<u32, BTreeMap<u32, Patch>>, Error> {
        let mut selected: Vec<Vec<bool>> =
            self.chunks.iter().map(|chunk| vec![false; chunk.batch.num_rows()]).collect();
        let (mut complete, mut incomplete) = (Vec::new(), BTreeMap::<u32, BTreeMap<u32, Patch>>::new());
        for (history, old) in histories(changes).zip(old) {
            let Some(((_, Some(row)), earlier)) = history.split_last() else { continue };
            let patch = self.patch(*row, earlier);
            match old.filter(|_| patch.cells.iter().any(|(_, source)| source.is_none())) {
                Some(old) => drop(incomplete.entry(old.file).or_default().insert(old.row, patch)),
                None if patch.cells.is_empty() => selected[row.0 as usize][row.1 as usize] = true,
                None => complete.push(patch),
            }
        }
        for (chunk, selected) in self.chunks.iter().zip(selected) {
            self.writer.write(&filter_record_batch(&chunk.batch, &BooleanArray::from(selected))?).await?;
        }
        for patch in complete {
            self.write_patched(&patch, None).await?;
        }
        Ok(incomplete)
    }

    fn unchanged(&self, (chunk, row): Row) -> &[Unchanged] {
        let (cells, row) = (&self.chunks[chunk as usize].unchanged, row as usize);
        &cells[cells.partition_point(|cell| cell.row < row)..cells.partition_point(|cell| cell.row <= row)]
    }

    /// Finds the source of each unchanged column. There is none if the key was deleted since its last value.
    fn patch(&self, row: Row, earlier: &[Change]) -> Patch {
        let source = |cell: &Unchanged| {
            let has_value =
                |row: Row| self.unchanged(row).iter().all(|other| other.field_id != cell.field_id);
            match earlier.iter().rev().find(|(_, row)| row.is_none_or(has_value)) {
                Some((_, None)) => None,
                found => Some((cell.field_id, found.and_then(|(_, row)| *row))),
            }
        };
        Patch { row, cells: self.unchanged(row).iter().filter_map(source).collect() }
    }

    /// Writes the rows that take values from one file. The values may be large, so they are streamed.
    async fn write_from_file(
        &mut self,
        store: &Store,
        file: &LiveFile,
        patches: BTreeMap<u32, Patch>,
    ) -> Result<(), Error> {
        let (rows, patches): (Vec<u32>, Vec<Patch>) = patches.into_iter().unzip();
        let columns: BTreeSet<i32> =
            patches.iter().flat_map(|patch| &patch.cells).map(|(id, _)| *id).collect();
        let columns: Vec<i32> = columns.into_iter().collect();
        let selection = Selection { columns: Some(&columns), rows: Some(&rows) };
        let mut reader = FileReader::open(store, &file.url, file.bytes, selection).await?;
        let mut patches = patches.iter();
        while let Some(batch) = reader.next().await? {
            for (row, patch) in (0..batch.num_rows()).zip(&mut patches) {
                self.write_patched(patch, Some((&batch, row as u32))).await?;
            }
        }
        if patches.next().is_some() { Err(Error::damaged(&file.url, "rows are missing")) } else { Ok(()) }
    }

    async fn write_patched(
        &mut self,
        patch: &Patch,
        stored: Option<(&RecordBatch, u32)>,
    ) -> Result<(), Error> {
        let schema = self.writer.arrow_schema().clone();
        let buffered = |(chunk, row): Row| (&self.chunks[chunk as usize].batch, row);
        let (batch, row) = buffered(patch.row);
        let mut columns = conform(&single(batch, row)?, &schema, &Replaced::new())?.columns().to_vec();
        for &(id, source) in &patch.cells {
            let column = schema.fields().iter().position(|column| field_id(column) == Some(id));
            let Some((column, (batch, row))) = column.zip(source.map(buffered).or(stored)) else { continue };
            let only = schema.project(&[column])?.into();
            columns[column] = conform(&single(batch, row)?, &only, &Replaced::new())?.column(0).clone();
        }
        let row = RecordBatch::try_new(schema, columns)?;
        self.patched_bytes += row.get_array_memory_size();
        self.patched.push(row);
        if self.patched_bytes >= READ_BATCH_BYTES { self.flush().await } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<(), Error> {
        self.patched_bytes = 0;
        let batch = concat_batches(self.writer.arrow_schema(), &std::mem::take(&mut self.patched))?;
        self.writer.write(&batch).await
    }
}

/// A copy of one row.
fn single(batch: &RecordBatch, row: u32) -> Result<RecordBatch, Error> {
    if batch.num_columns() == 0 {
        return Ok(batch.slice(0, 1));
    }
    Ok(take_record_batch(batch, &UInt32Array::from(vec![row]))?)
}
