//! Writes the last row of each buffered key, and a position delete for the row that it replaces.

mod plan;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, BooleanArray, RecordBatch, StringArray, UInt32Array};
use arrow_select::concat::concat_batches;
use arrow_select::filter::filter_record_batch;
use arrow_select::take::take_record_batch;
use caudal_lake_decode::{SourceColumn, Unchanged};
use iceberg::spec::{DataContentType, Schema};

use super::{Chunk, Writer};
use crate::commit::Draft;
use crate::conform::{Replaced, conform, field_id};
use crate::deletes::{Deletes, Positions, write_deletes};
use crate::error::Error;
use crate::keys::{KeyHash, column};
use crate::layout::{Partition, SplitWriter};
use crate::limits::READ_BATCH_BYTES;
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::store::Store;
use plan::{Patch, Plan, Row, by_key};

impl Writer {
    /// Adds data files and delete files to the draft. Returns the data files that the deletes refer to.
    pub(super) async fn write_upserts(&mut self, draft: &mut Draft) -> Result<HashSet<String>, Error> {
        let layout = SplitWriter::prepare(&mut self.table).await?;
        self.keys.set_rules(self.key_state()?.rules);
        let table = &self.table;
        let mut targets = HashSet::new();
        let have_moved = self.keys_have_moved();
        let mut chunks: Vec<&Chunk> = self.buffers.values().flat_map(|buffer| &buffer.chunks).collect();
        if have_moved {
            chunks.sort_by_key(|chunk| chunk.number);
        }
        let groups: Vec<&[&Chunk]> = chunks.chunk_by(|a, b| have_moved || a.source == b.source).collect();
        for chunks in groups {
            let is_searched = |file: &&LiveFile| {
                file.content == DataContentType::Data
                    && (have_moved || file.partition.value() == Some(chunks[0].source))
            };
            let mut files: Vec<LiveFile> = table.files().filter(is_searched).cloned().collect();
            files.sort_by_key(|file| file.sequence_number);
            let mut positions: HashMap<Partition, Positions> =
                files.iter().map(|file| (file.partition.clone(), Positions::new())).collect();
            let mut deletes = Deletes::default();
            for partition in positions.keys() {
                deletes.files.extend(self.deletes.load(table, partition).await?.files);
            }
            let changes = by_key(chunks);
            let keys: Vec<KeyHash> = changes.iter().map(|change| change.key).collect();
            let plan = Plan::new(chunks, &changes, &self.keys.locate(table, &files, &deletes, &keys).await?);
            let mut unknown = plan.unknown.clone();

            let sources: BTreeSet<i32> = chunks.iter().map(|chunk| chunk.source).collect();
            for source in sources {
                let writer = SplitWriter::new(table, layout, source)?;
                let mut output = Output::new(chunks, table.schema(), writer);
                for (file, patches) in output.write_complete(&plan, source).await? {
                    output.write_from_file(&table.store, &files[file as usize], patches).await?;
                }
                output.flush().await?;
                unknown.append(&mut output.unknown);
                draft.added.extend(output.writer.finish().await?);
            }
            warn_of_unknown_values(&unknown);

            let mut rows = vec![Vec::new(); files.len()];
            plan.deleted.iter().for_each(|old| rows[old.file as usize].push(old.row));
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

fn warn_of_unknown_values(fields: &[&Unchanged]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    fields.iter().for_each(|field| *counts.entry(field.name()).or_default() += 1);
    for (name, count) in counts {
        tracing::warn!(
            "rows that have Debezium's placeholder in {name:?}, because no previous row has the value: {count}; set \
             REPLICA IDENTITY FULL on the source table, and update these rows"
        );
    }
}

/// The new data files of one partition.
struct Output<'a> {
    chunks: &'a [&'a Chunk],
    schema: &'a Schema,
    /// The id of `_rest`.
    rest: i32,
    /// The ids of the columns of each unchanged field.
    columns: HashMap<&'a str, Vec<i32>>,
    writer: SplitWriter<'a>,
    /// The omitted values that the previous rows do not have.
    unknown: Vec<&'a Unchanged>,
    /// Single rows that are not written yet.
    patched: Vec<RecordBatch>,
    patched_bytes: usize,
}

impl<'a> Output<'a> {
    fn new(chunks: &'a [&'a Chunk], schema: &'a Schema, writer: SplitWriter<'a>) -> Output<'a> {
        Output {
            chunks,
            schema,
            rest: SourceColumn::Rest.id(schema),
            columns: HashMap::new(),
            writer,
            unknown: Vec::new(),
            patched: Vec::new(),
            patched_bytes: 0,
        }
    }

    /// Writes the rows that need nothing from the table. Returns the others by the file and the position of their old rows.
    async fn write_complete(
        &mut self,
        plan: &'a Plan<'a>,
        source: i32,
    ) -> Result<BTreeMap<u32, BTreeMap<u32, &'a Patch<'a>>>, Error> {
        for (chunk, selected) in self.chunks.iter().zip(&plan.complete) {
            if chunk.source == source {
                self.writer
                    .write(&filter_record_batch(&chunk.batch, &BooleanArray::from(selected.clone()))?)
                    .await?;
            }
        }
        let mut incomplete = BTreeMap::<u32, BTreeMap<u32, &Patch>>::new();
        for patch in &plan.patches {
            if self.chunks[patch.row.0 as usize].source != source {
                continue;
            }
            for (field, _) in &patch.fields {
                self.columns.entry(field.name()).or_insert_with(|| field.columns(self.schema));
            }
            match patch.stored {
                Some(old) => _ = incomplete.entry(old.file).or_default().insert(old.row, patch),
                None => self.write_patched(patch, None).await?,
            }
        }
        Ok(incomplete)
    }

    /// Writes the rows that take values from one file. The values may be large, so they are streamed.
    async fn write_from_file(
        &mut self,
        store: &Store,
        file: &LiveFile,
        patches: BTreeMap<u32, &Patch<'a>>,
    ) -> Result<(), Error> {
        let (rows, patches): (Vec<u32>, Vec<&Patch>) = patches.into_iter().unzip();
        let columns: Vec<i32> = self.columns.values().flatten().copied().chain([self.rest]).collect();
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
        patch: &Patch<'a>,
        stored: Option<(&RecordBatch, u32)>,
    ) -> Result<(), Error> {
        let schema = self.writer.arrow_schema().clone();
        let buffered = |(chunk, row): Row| (&self.chunks[chunk as usize].batch, row);
        let (batch, row) = buffered(patch.row);
        let mut columns = conform(&single(batch, row)?, &schema, &Replaced::new())?.columns().to_vec();
        let position = |id: i32| schema.fields().iter().position(|column| field_id(column) == Some(id));
        let mut rest = rest_of(batch, row).map(str::to_owned);
        for &(field, source) in &patch.fields {
            let Some((batch, row)) = source.map(buffered).or(stored) else { continue };
            let ids = &self.columns[field.name()];
            // An omitted value is never null. The previous row lacks it if the source column has been renamed.
            let has_cell =
                ids.iter().any(|&id| column(batch, id).is_some_and(|cells| cells.is_valid(row as usize)));
            if !has_cell && field.carry_rest(None, rest_of(batch, row)).is_none() {
                self.unknown.push(field);
                continue;
            }
            let positions: Vec<usize> = ids.iter().filter_map(|&id| position(id)).collect();
            for at in positions {
                let only = schema.project(&[at])?.into();
                columns[at] = conform(&single(batch, row)?, &only, &Replaced::new())?.column(0).clone();
            }
            rest = field.carry_rest(rest.as_deref(), rest_of(batch, row));
        }
        if let Some(at) = position(self.rest) {
            columns[at] = Arc::new(StringArray::from(vec![rest]));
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

fn rest_of(batch: &RecordBatch, row: u32) -> Option<&str> {
    let rest =
        batch.column_by_name(SourceColumn::Rest.name()).or_else(|| column(batch, SourceColumn::Rest as i32));
    let rest = rest?.as_string_opt::<i32>()?;
    rest.is_valid(row as usize).then(|| rest.value(row as usize))
}

/// A copy of one row.
fn single(batch: &RecordBatch, row: u32) -> Result<RecordBatch, Error> {
    if batch.num_columns() == 0 {
        return Ok(batch.slice(0, 1));
    }
    Ok(take_record_batch(batch, &UInt32Array::from(vec![row]))?)
}
