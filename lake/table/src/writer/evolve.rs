//! Changes a table's schema, and rewrites its files if they cannot be read with the new one.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use caudal_lake_decode::Parsed;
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
    replaced: &'a Replaced,
    /// The new file for each old one, unless that is empty.
    converted: HashMap<String, Option<NewFile>>,
}

impl Writer {
    /// Commits the schema that these records need, as far as that is possible.
    pub(super) async fn evolve(&mut self, parsed: &Parsed) -> Result<(), Error> {
        let mut may_rewrite = true;
        while let Some(evolution) =
            parsed.evolve(self.table.schema(), self.table.metadata().last_column_id(), may_rewrite)
        {
            let Some(rewrite) = evolution.rewrite else {
                if self.table.alter(self.table.next_metadata().add_current_schema(evolution.schema)?).await? {
                    break;
                }
                continue;
            };
            may_rewrite =
                self.is_rewritable() && rewrite.old_ids.values().all(|id| !self.inexact.contains(id));
            if may_rewrite {
                match self.rewrite(evolution.schema, &rewrite.old_ids).await {
                    Err(error @ Error::Inexact { .. }) => {
                        tracing::warn!(
                            "{error}, so the column keeps its type, and values that do not fit go to _rest"
                        );
                        self.inexact.extend(rewrite.old_ids.values());
                    }
                    Err(error) => self.table.recover(error).await?,
                    Ok(()) => {}
                }
            }
        }
        Ok(())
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
                "new values need a rewrite of the table, but it is larger than {} GiB or has files that caudal-lake cannot \
                 rewrite; these values go to _rest",
                REWRITE_BYTES_MAX >> 30
            );
        }
        is_rewritable
    }

    /// Tries to commit a schema together with all files converted to it. Gives up if the schema changes in the meantime.
    async fn rewrite(&mut self, schema: Schema, replaced: &Replaced) -> Result<(), Error> {
        let id = self.table.metadata().schemas_iter().map(|schema| schema.schema_id() + 1).max().unwrap_or(0);
        let schema = Arc::new(schema.into_builder().with_schema_id(id).build()?);
        let arrow = Arc::new(schema_to_arrow_schema(&schema)?);
        let chunks = self.buffers.values().flat_map(|buffer| &buffer.chunks);
        let buffered: Vec<_> =
            chunks.map(|chunk| conform(&chunk.batch, &arrow, replaced)).collect::<Result<_, _>>()?;
        let (old_schema, rewrites) = (self.table.metadata().current_schema_id(), self.progress().rewrites);

        let _turn = self.lake.rewriting.clone().lock_owned().await;
        let mut draft = Draft::new(&self.table)?;
        let mut rewrite = Rewrite { schema, replaced, converted: HashMap::new() };
        let mut is_committed = false;
        while !is_committed
            && self.table.metadata().current_schema_id() == old_schema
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
            let update = Update { schema: Some(rewrite.schema.clone()), ..Update::new(progress) };
            is_committed = draft.try_commit(&mut self.table, update).await?;
            if !is_committed {
                draft.discard_files(&self.table, deletes).await;
                draft.removed.clear();
            }
        }
        if is_committed && self.rewrites == rewrites {
            self.rewrites += 1;
            let chunks = self.buffers.values_mut().flat_map(|buffer| &mut buffer.chunks);
            chunks.zip(buffered).for_each(|(chunk, batch)| chunk.batch = batch);
        }
        let unused =
            rewrite.converted.into_iter().filter(|(old, _)| !is_committed || !draft.removed.contains(old));
        let unused = unused.filter_map(|(_, new)| Some(new?.file.file_path().to_owned())).collect();
        draft.discard_files(&self.table, unused).await;
        Ok(())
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
                    writer.write(&conform(&batch, writer.arrow_schema(), rewrite.replaced)?).await?;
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
