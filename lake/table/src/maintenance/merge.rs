//! Merges small files, and rewrites files with many deleted rows.

use std::collections::{HashMap, HashSet};

use arrow_array::BooleanArray;
use arrow_select::filter::filter_record_batch;
use iceberg::spec::DataContentType;

use crate::commit::{Draft, Update};
use crate::data_file::FileWriter;
use crate::deletes::{DeleteCache, Deletes, Positions, write_deletes};
use crate::error::Error;
use crate::lake::Lake;
use crate::layout::Partition;
use crate::limits::{
    DELETED_SHARE, FILE_BYTES, MAINTENANCE_ATTEMPTS, MERGE_BYTES, MERGE_FILES_MAX, MERGE_FILES_MIN,
    SETTLED_COMMITS, SMALL_FILE_BYTES,
};
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::table::Table;

/// The files of one partition that are replaced.
struct Plan {
    partition: Partition,
    data: Vec<LiveFile>,
    /// All position deletes of the partition.
    deletes: Deletes,
    /// The URLs of the delete files that are replaced.
    merged_deletes: HashSet<String>,
    /// The URLs of the data files that stay.
    kept: HashSet<String>,
}

/// Merges some files of the partitions that `is_mine` selects. Returns whether anything was committed.
pub(crate) async fn merge(
    lake: &Lake,
    table: &mut Table,
    cache: &mut DeleteCache,
    is_mine: impl Fn(&Partition) -> bool,
) -> Result<bool, Error> {
    match try_merge(lake, table, cache, is_mine).await {
        Err(error) => table.recover(error).await.map(|()| false),
        merged => merged,
    }
}

async fn try_merge(
    lake: &Lake,
    table: &mut Table,
    cache: &mut DeleteCache,
    is_mine: impl Fn(&Partition) -> bool,
) -> Result<bool, Error> {
    let plans = plan(table, cache, is_mine).await?;
    if plans.is_empty() {
        return Ok(false);
    }
    let mut draft = Draft::new(table)?;
    let turn = lake.rewriting.lock().await;
    for plan in &plans {
        plan.write(table, &mut draft).await?;
    }
    drop(turn);
    table.refresh().await?;
    for _ in 0..MAINTENANCE_ATTEMPTS {
        if !draft.is_valid(table)? || has_new_deletes(table, cache, &plans).await? {
            break;
        }
        if draft.try_commit(table, Update::new(table.progress.clone())).await? {
            return Ok(true);
        }
    }
    draft.discard(table).await;
    Ok(false)
}

/// Equality deletes of other engines apply only to older files, so merged files would bring their rows back.
fn has_equality_deletes(table: &Table) -> bool {
    table.files().any(|file| file.content == DataContentType::EqualityDeletes)
}

/// Whether rows of the replaced files have been deleted since they were read.
async fn has_new_deletes(table: &Table, cache: &mut DeleteCache, plans: &[Plan]) -> Result<bool, Error> {
    for plan in plans {
        for (file, positions) in cache.load(table, &plan.partition).await?.files {
            let is_new = plan.deletes.files.iter().all(|(known, _)| known.url != file.url);
            if is_new && plan.data.iter().any(|data| positions.contains_key(&data.url)) {
                return Ok(true);
            }
        }
    }
    Ok(has_equality_deletes(table))
}

async fn plan(
    table: &Table,
    cache: &mut DeleteCache,
    is_mine: impl Fn(&Partition) -> bool,
) -> Result<Vec<Plan>, Error> {
    let mut partitions: HashMap<&Partition, Vec<&LiveFile>> = HashMap::new();
    if !has_equality_deletes(table) {
        for file in table.files().filter(|file| is_mine(&file.partition)) {
            partitions.entry(&file.partition).or_default().push(file);
        }
    }
    let (mut plans, mut files_read, mut bytes_read) = (Vec::new(), 0, 0);
    for (partition, files) in partitions {
        if files.len() == 1 && files[0].content == DataContentType::Data
            || !files.iter().all(|file| table.is_readable(file))
        {
            continue;
        }
        let has_deletes = files.iter().any(|file| file.content != DataContentType::Data);
        let deletes = if has_deletes { cache.load(table, partition).await? } else { Deletes::default() };
        let plan = Plan::new(partition, &files, deletes, table.metadata().last_sequence_number());
        if !plan.data.is_empty() || !plan.merged_deletes.is_empty() {
            files_read += plan.data.len();
            bytes_read += plan.data.iter().map(|file| file.bytes).sum::<u64>();
            plans.push(plan);
        }
        if files_read >= MERGE_FILES_MAX || bytes_read >= FILE_BYTES {
            break;
        }
    }
    Ok(plans)
}

impl Plan {
    fn new(partition: &Partition, files: &[&LiveFile], deletes: Deletes, last_sequence_number: i64) -> Plan {
        let is_settled =
            files.iter().all(|file| last_sequence_number - file.sequence_number >= SETTLED_COMMITS);
        let all_data = files.iter().copied().filter(|file| file.content == DataContentType::Data);
        let mut data = worth_merging(all_data.clone().collect(), is_settled);
        let mut bytes: u64 = data.iter().map(|file| file.bytes).sum();
        for file in all_data.clone().filter(|file| deletes.count(&file.url) * DELETED_SHARE >= file.rows) {
            if bytes < MERGE_BYTES && data.iter().all(|chosen| chosen.url != file.url) {
                bytes += file.bytes;
                data.push(file);
            }
        }
        data.sort_by_key(|file| file.sequence_number);
        let mut kept: HashSet<String> = all_data.map(|file| file.url.clone()).collect();
        data.iter().for_each(|file| _ = kept.remove(&file.url));

        let dangling =
            deletes.files.iter().filter(|(_, positions)| positions.keys().any(|url| !kept.contains(url)));
        let small = worth_merging(deletes.files.iter().map(|(file, _)| file).collect(), is_settled);
        let merged_deletes =
            dangling.map(|(file, _)| file).chain(small).map(|file| file.url.clone()).collect();
        Plan {
            partition: partition.clone(),
            data: data.into_iter().cloned().collect(),
            deletes,
            merged_deletes,
            kept,
        }
    }

    async fn write(&self, table: &Table, draft: &mut Draft) -> Result<(), Error> {
        let mut writer = FileWriter::new(&table.store, table.schema(), self.partition.clone())?;
        for file in &self.data {
            let mut is_live = vec![true; file.rows as usize];
            for row in self.deletes.lists(&file.url).concat() {
                is_live.get_mut(row as usize).into_iter().for_each(|is_live| *is_live = false);
            }
            let mut is_live = is_live.into_iter();
            let mut reader =
                FileReader::open(&table.store, &file.url, file.bytes, Selection::default()).await?;
            while let Some(batch) = reader.next().await? {
                let selected: Vec<bool> =
                    (0..batch.num_rows()).map(|_| is_live.next().unwrap_or(true)).collect();
                writer.write(&filter_record_batch(&batch, &BooleanArray::from(selected))?).await?;
            }
        }
        draft.added.extend(writer.finish().await?);

        let mut remaining = Positions::new();
        for (_, positions) in
            self.deletes.files.iter().filter(|(file, _)| self.merged_deletes.contains(&file.url))
        {
            for (url, rows) in positions.iter().filter(|(url, _)| self.kept.contains(*url)) {
                remaining.entry(url.clone()).or_default().extend(rows);
            }
        }
        draft.added.extend(write_deletes(&table.store, &self.partition, remaining).await?);
        draft
            .removed
            .extend(self.data.iter().map(|file| file.url.clone()).chain(self.merged_deletes.iter().cloned()));
        Ok(())
    }
}

/// The smallest files, if there are enough of them. No file is more than a third of such a group, so a row is rewritten only a
/// logarithmic number of times.
fn worth_merging(mut files: Vec<&LiveFile>, is_settled: bool) -> Vec<&LiveFile> {
    files.retain(|file| file.bytes < SMALL_FILE_BYTES);
    files.sort_by_key(|file| file.bytes);
    let (mut chosen, mut total) = (0, 0);
    for (file, count) in files.iter().zip(1..=MERGE_FILES_MAX) {
        total += file.bytes;
        let is_balanced = count >= MERGE_FILES_MIN && file.bytes * 3 <= total;
        if is_balanced || total >= MERGE_BYTES || (is_settled && count > 1) {
            chosen = count;
        }
        if total >= MERGE_BYTES {
            break;
        }
    }
    files.truncate(chosen);
    files
}
