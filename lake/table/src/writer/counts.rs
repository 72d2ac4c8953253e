//! Keeps a table's counts of the values that are only in `_rest` equal to its rows.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use iceberg::spec::DataContentType;

use super::Writer;
use crate::commit::{Draft, Update};
use crate::deletes;
use crate::error::Error;
use crate::limits::{MAINTENANCE_ATTEMPTS, REWRITE_BYTES_MAX};
use crate::unfit::Unfit;

/// The counts of data files, by their URLs and their numbers of deleted rows.
type Counted = HashMap<(String, u64), Unfit>;

/// The counts of the rows that a commit adds and deletes.
#[derive(Default)]
pub(super) struct Difference {
    added: Unfit,
    deleted: Unfit,
}

impl Difference {
    pub(super) fn apply(&self, mut counts: Unfit) -> Unfit {
        counts.subtract(&self.deleted);
        counts.add(&self.added);
        counts
    }
}

impl Writer {
    /// What a draft with the buffered rows changes. No file is read unless an upsert table has such values.
    pub(super) async fn count_draft(&mut self, draft: &Draft) -> Result<Difference, Error> {
        let table = &self.table;
        let (mut added, mut deleted) = (Unfit::for_change_of(table), Unfit::for_change_of(table));
        let had_unfit = table.version.unfit().is_none_or(|counts| !counts.is_empty());
        let chunks = self.buffers.values().flat_map(|buffer| &buffer.chunks);
        let chunks: Vec<_> = chunks.filter(|chunk| chunk.has_unfit).collect();
        if !self.is_keyed {
            chunks.iter().try_for_each(|chunk| added.add_batch(table, &chunk.batch))?;
        } else if had_unfit || !chunks.is_empty() {
            let sizes: HashMap<&String, u64> = table.files().map(|file| (&file.url, file.bytes)).collect();
            for new in &draft.added {
                let (url, bytes) = (new.file.file_path(), new.file.file_size_in_bytes());
                if new.file.content_type() == DataContentType::Data {
                    added.add_file(table, url, bytes, |_| true).await?;
                } else if had_unfit {
                    for (url, rows) in deletes::read(&table.store, url, bytes).await? {
                        let Some(&bytes) = sizes.get(&url) else { continue };
                        deleted.add_file(table, &url, bytes, |row| rows.binary_search(&row).is_ok()).await?;
                    }
                }
            }
        }
        Ok(Difference { added, deleted })
    }

    /// Counts all rows if the counts are unknown: after a conversion, or after a commit of release 0.3.0. If other writers keep
    /// overtaking it, the next commit tries again.
    pub(super) async fn recount(&mut self) -> Result<(), Error> {
        let mut counted = Counted::new();
        for _ in 0..MAINTENANCE_ATTEMPTS {
            if self.version().unfit().is_some() {
                break;
            }
            match self.count_files(&mut counted).await {
                Ok(unfit) => {
                    let update = Update { unfit: Some(Some(unfit)), ..Update::new(self.progress().clone()) };
                    Draft::new(&self.table)?.try_commit(&mut self.table, update).await?;
                }
                Err(error) => self.table.recover(error).await?,
            }
        }
        Ok(())
    }

    async fn count_files(&mut self, counted: &mut Counted) -> Result<Unfit, Error> {
        let (table, mut total) = (&self.table, Unfit::default());
        // A conversion can make a table somewhat larger.
        if table.version.totals().bytes > 2 * REWRITE_BYTES_MAX
            || !table.files().all(|file| table.is_readable(file))
        {
            tracing::warn!(
                "the table is too large to search for values that are only in _rest, or has files that caudal-lake cannot \
                 read; only new rows are counted"
            );
            return Ok(total);
        }
        let files: Vec<_> = table.files().filter(|file| file.content == DataContentType::Data).collect();
        for file in files {
            let deletes = self.deletes.load(table, &file.partition).await?;
            let lists = deletes.lists(&file.url);
            match counted.entry((file.url.clone(), deletes.count(&file.url))) {
                Entry::Occupied(known) => total.add(known.get()),
                Entry::Vacant(unknown) => {
                    let mut unfit = Unfit::default();
                    let is_live = |row: u32| lists.iter().all(|rows| rows.binary_search(&row).is_err());
                    unfit.add_file(table, &file.url, file.bytes, is_live).await?;
                    total.add(unknown.insert(unfit));
                }
            }
        }
        Ok(total)
    }
}
