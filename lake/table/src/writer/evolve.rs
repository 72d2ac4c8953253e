//! Changes a table's schema, and rewrites its files if they cannot be read with the new one.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use arrow_array::RecordBatch;
use caudal_lake_decode::{Constraints, Evidence, Parsed, Rows, refit};
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::spec::{DataContentType, Schema, SchemaRef};

use super::Writer;
use crate::commit::{Draft, NewFile, Update};
use crate::conform::{Replaced, conform};
use crate::data_file::FileWriter;
use crate::deletes::{Positions, write_deletes};
use crate::error::Error;
use crate::layout::Partition;
use crate::limits::{REWRITE_BYTES_MAX, REWRITE_FILE_BYTES_MAX};
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::version::Progress;

/// A rewrite in progress. Each data file is converted to one file with the same positions, so that deletes and files that other
/// writers commit in the meantime cost little to catch up with.
struct Rewrite<'a> {
    schema: SchemaRef,
    arrow: arrow_schema::SchemaRef,
    old_schema: SchemaRef,
    changes: &'a caudal_lake_decode::Rewrite,
    /// The new file for each old one, unless that is empty.
    converted: HashMap<String, Option<NewFile>>,
}

impl Rewrite<'_> {
    fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch, Error> {
        let mut batch = batch.clone();
        if !self.changes.refitted.is_empty() {
            batch = conform(&batch, &Arc::new(schema_to_arrow_schema(&self.old_schema)?), &Replaced::new())?;
            batch = refit(&batch, &self.old_schema, &self.schema, &self.changes.refitted)?;
        }
        conform(&batch, &self.arrow, &self.changes.old_ids)
    }
}

impl Writer {
    /// Gives all present and future columns lower-case names. The table remembers this.
    ///
    /// # Errors
    /// Errors of committing to the table.
    pub async fn use_lowercase_names(&mut self) -> Result<(), Error> {
        self.table.use_lowercase_names().await
    }

    /// Stores the types that the decoder of these records declares, and converts the table's rows to them. A writer does this
    /// only once, so that two with different declarations do not keep converting the table.
    ///
    /// # Errors
    /// [`Error::Declaration`]; errors of reading the table or of committing to it.
    pub async fn declare(&mut self, parsed: &Parsed) -> Result<(), Error> {
        if !self.has_declared {
            self.recount().await?;
            let (rows, unfit) = (self.version().totals().rows, self.version().unfit().unwrap_or_default());
            parsed.check_declarations(self.table.schema(), &self.partition_columns(), |field| {
                unfit.get(field).copied().unwrap_or(0) == rows
            })?;
            self.evolve(parsed, Evidence::Declarations).await?;
            self.has_declared = !parsed.has_postponed;
        }
        Ok(())
    }

    /// Warns, once, of the declarations that match no field of the table or of these records.
    pub fn warn_of_unmatched(&mut self, parsed: &Parsed) {
        if let Some(schema) = self.undeclared.take() {
            parsed.unmatched_declarations(&schema).iter().for_each(|line| tracing::warn!("{line}"));
        }
    }

    pub(super) fn warn_of_merges(&mut self, rows: &Rows) {
        for (original, stored) in &rows.merged {
            if self.merged_names.insert(original.to_lowercase()) {
                tracing::warn!(
                    "the field {original:?} shares the column of {stored:?}, because SQL ignores case or the column was renamed; \
                     _src_names in _rest has each row's spelling; if they are different fields, declare both with --column"
                );
            }
        }
    }

    /// Commits the schema that these records need, as far as that is possible, and returns their rows in it.
    pub(super) async fn rows(&mut self, parsed: &Parsed) -> Result<Rows, Error> {
        if parsed.row_count() > 0 {
            self.warn_of_unmatched(parsed);
            self.declare(parsed).await?;
        }
        self.evolve(parsed, Evidence::Schemas).await?;
        let schema = self.table.schema().clone();
        let rows = parsed.to_batch(&schema)?;
        if rows.needs_columns {
            self.evolve(parsed, Evidence::Values).await?;
        }
        Ok(if *self.table.schema() == schema { rows } else { parsed.to_batch(self.table.schema())? })
    }

    async fn evolve(&mut self, parsed: &Parsed, evidence: Evidence) -> Result<(), Error> {
        let mut may_rewrite = true;
        while let Some(evolution) =
            parsed.evolve(evidence, self.table.schema(), &self.constraints(may_rewrite))
        {
            let schema = self.table.named(evolution.schema)?;
            let Some(changes) = evolution.rewrite else {
                if self.table.alter(self.table.next_metadata_with(&schema)?).await? {
                    break;
                }
                continue;
            };
            may_rewrite = self.is_rewritable();
            if may_rewrite {
                match self.rewrite(schema, &changes).await {
                    Ok(true) => return self.recount().await,
                    Ok(false) => {}
                    Err(ref error @ Error::Inexact { id, .. }) => {
                        tracing::warn!("{error}, so the column keeps its type and gets a sibling");
                        may_rewrite = changes.old_ids.get(&id).is_some_and(|old| self.inexact.insert(*old));
                    }
                    Err(error) => self.table.recover(error).await?,
                }
            }
        }
        Ok(())
    }

    fn partition_columns(&self) -> BTreeSet<i32> {
        let partitioning = self.table.metadata().partition_specs_iter().flat_map(|spec| spec.fields());
        partitioning.map(|field| field.source_id).collect()
    }

    fn constraints(&self, may_rewrite: bool) -> Constraints {
        Constraints {
            last_column_id: self.table.metadata().last_column_id(),
            may_rewrite,
            fixed: &self.partition_columns() | &self.inexact,
            has_unfit: self.version().unfit().is_none_or(|counts| !counts.is_empty()),
        }
    }

    fn is_rewritable(&mut self) -> bool {
        let is_convertible = |file: &LiveFile| {
            file.content != DataContentType::EqualityDeletes
                && file.bytes <= REWRITE_FILE_BYTES_MAX
                && self.table.is_readable(file)
        };
        let bytes: u64 = self.table.files().map(|file| file.bytes).sum();
        let is_rewritable = bytes <= REWRITE_BYTES_MAX && self.table.files().all(is_convertible);
        if !is_rewritable && !std::mem::replace(&mut self.has_warned_of_size, true) {
            tracing::warn!(
                "new types need a rewrite of the table, but it is larger than {} GiB or has files that caudal-lake cannot \
                 rewrite; their values go to sibling columns or, for new fields within lists, to _rest",
                REWRITE_BYTES_MAX >> 30
            );
        }
        is_rewritable
    }

    /// Tries to commit a schema together with all files converted to it. Returns false if the schema changes in the meantime.
    async fn rewrite(
        &mut self,
        schema: Schema,
        changes: &caudal_lake_decode::Rewrite,
    ) -> Result<bool, Error> {
        // Iceberg reuses the id of an equal schema, to which a declaration can return.
        let known = || self.table.metadata().schemas_iter();
        let stored = self.table.stored_schema(&schema)?;
        let same =
            known().find(|known| known.as_struct() == stored.as_struct()).map(|known| known.schema_id());
        let id = same.or(known().map(|known| known.schema_id() + 1).max()).unwrap_or(0);
        let schema = Arc::new(schema.into_builder().with_schema_id(id).build()?);
        let arrow = Arc::new(schema_to_arrow_schema(&schema)?);
        let is_refit = !changes.refitted.is_empty();
        let mut rewrite = Rewrite {
            schema,
            arrow,
            old_schema: self.table.schema().clone(),
            changes,
            converted: HashMap::new(),
        };
        let chunks = self.buffers.values().flat_map(|buffer| &buffer.chunks);
        let buffered: Vec<_> = chunks.map(|chunk| rewrite.convert(&chunk.batch)).collect::<Result<_, _>>()?;
        let rewrites = self.progress().rewrites;

        let _turn = self.lake.rewriting.clone().lock_owned().await;
        let mut draft = Draft::new(&self.table)?;
        let mut is_committed = false;
        while !is_committed
            && *self.table.schema() == rewrite.old_schema
            && self.progress().rewrites == rewrites
            && draft.is_valid(&self.table)?
        {
            let deletes = match self.convert(&mut rewrite, &mut draft).await {
                Ok(deletes) => deletes,
                Err(error) => {
                    self.table.recover(error).await?;
                    continue;
                }
            };
            let progress = Progress { rewrites: rewrites + 1, ..self.progress().clone() };
            let update = Update {
                schema: Some(rewrite.schema.clone()),
                unfit: is_refit.then_some(None),
                ..Update::new(progress)
            };
            is_committed = draft.try_commit(&mut self.table, update).await?;
            if !is_committed {
                draft.discard_files(&self.table, deletes).await;
                draft.removed.clear();
            }
        }
        if is_committed && self.rewrites == rewrites {
            self.rewrites += 1;
            let chunks = self.buffers.values_mut().flat_map(|buffer| &mut buffer.chunks);
            for (chunk, batch) in chunks.zip(buffered) {
                chunk.batch = batch;
                chunk.has_unfit |= is_refit;
            }
        }
        let unused =
            rewrite.converted.into_iter().filter(|(old, _)| !is_committed || !draft.removed.contains(old));
        let unused = unused.filter_map(|(_, new)| Some(new?.file.file_path().to_owned())).collect();
        draft.discard_files(&self.table, unused).await;
        Ok(is_committed)
    }

    /// Makes the draft replace all files of the table's version. Returns the URLs of its delete files.
    async fn convert(&mut self, rewrite: &mut Rewrite<'_>, draft: &mut Draft) -> Result<Vec<String>, Error> {
        let table = &self.table;
        let (data, deletes): (Vec<&LiveFile>, Vec<&LiveFile>) =
            table.files().partition(|file| file.content == DataContentType::Data);
        if deletes.iter().any(|file| file.content == DataContentType::EqualityDeletes) {
            return Err(Error::Unsupported {
                url: table.store.url().to_owned(),
                feature: "has gained equality deletes during a rewrite",
            });
        }
        let mut added = HashMap::new();
        for file in data {
            if !rewrite.converted.contains_key(&file.url) {
                let mut reader =
                    FileReader::open(&table.store, &file.url, file.bytes, Selection::default()).await?;
                let mut writer =
                    FileWriter::new(&table.store, &rewrite.schema, file.partition.clone())?.unlimited();
                while let Some(batch) = reader.next().await? {
                    writer.write(&rewrite.convert(&batch)?).await?;
                }
                rewrite.converted.insert(file.url.clone(), writer.finish().await?.pop());
            }
            added.extend(rewrite.converted[&file.url].clone().map(|new| (&file.url, new)));
        }
        let mut new_deletes = Vec::new();
        let partitions: HashSet<&Partition> = deletes.iter().map(|file| &file.partition).collect();
        for partition in partitions {
            let mut positions = Positions::new();
            for (_, old) in self.deletes.load(table, partition).await?.files {
                for (new, rows) in old.iter().filter_map(|(url, rows)| Some((added.get(url)?, rows))) {
                    positions.entry(new.file.file_path().to_owned()).or_default().extend(rows);
                }
            }
            new_deletes.extend(write_deletes(&table.store, partition, positions).await?);
        }
        let urls = new_deletes.iter().map(|new| new.file.file_path().to_owned()).collect();
        draft.added = added.into_values().chain(new_deletes).collect();
        draft.removed = table.files().map(|file| file.url.clone()).collect();
        Ok(urls)
    }
}
