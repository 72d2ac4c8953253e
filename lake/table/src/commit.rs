//! Commits a snapshot. The caller decides whether it is still valid after another writer's commit; this module never rebases.

use std::collections::{HashMap, HashSet};

use iceberg::spec::{
    DataContentType, DataFile, MAIN_BRANCH, ManifestContentType, ManifestEntry, ManifestStatus, Operation,
    SchemaRef, Snapshot, Summary,
};
use uuid::Uuid;

use crate::clock::now_ms;
use crate::error::Error;
use crate::layout::Partition;
use crate::limits::{MANIFEST_FILES, MERGE_FILES_MIN};
use crate::manifests::{LiveManifest, NewSnapshot, read_entries};
use crate::table::{Attempt, Table};
use crate::unfit::Unfit;
use crate::version::{Progress, SEQUENCE_NUMBER, SWEEPS, UNFIT};

/// A file that has been uploaded, and that no snapshot contains yet.
#[derive(Debug, Clone)]
pub(crate) struct NewFile {
    pub(crate) partition: Partition,
    pub(crate) file: DataFile,
}

/// The files that a commit adds and removes. It must be created before the first file is written.
pub(crate) struct Draft {
    snapshot_id: i64,
    /// The snapshot that was current when the files were written.
    base: Option<i64>,
    sweeps: u64,
    /// An attempt may have succeeded, so the new files must not be deleted.
    is_in_doubt: bool,
    pub(crate) added: Vec<NewFile>,
    pub(crate) removed: HashSet<String>,
}

/// What a commit changes in addition to its files. It is computed again for each attempt.
pub(crate) struct Update {
    pub(crate) progress: Progress,
    pub(crate) properties: HashMap<String, String>,
    pub(crate) schema: Option<SchemaRef>,
    /// New counts of the values that are only in `_rest`. `Some(None)` marks them as unknown.
    pub(crate) unfit: Option<Option<Unfit>>,
}

impl Update {
    pub(crate) fn new(progress: Progress) -> Update {
        Update { progress, properties: HashMap::new(), schema: None, unfit: None }
    }
}

pub(crate) fn new_snapshot_id() -> i64 {
    let (high, low) = Uuid::new_v4().as_u64_pair();
    ((high ^ low) >> 1) as i64
}

impl Draft {
    pub(crate) fn new(table: &Table) -> Result<Draft, Error> {
        let (snapshot_id, sweeps) = (new_snapshot_id(), table.version.property(SWEEPS)?);
        let base = table.metadata().current_snapshot_id();
        Ok(Draft {
            snapshot_id,
            base,
            sweeps,
            is_in_doubt: false,
            added: Vec::new(),
            removed: HashSet::new(),
        })
    }

    /// Whether the files can still be committed: the table has not been rolled back, no file to be removed is gone, and no
    /// removal of orphans has begun in the meantime, which might delete the new files.
    pub(crate) fn is_valid(&self, table: &Table) -> Result<bool, Error> {
        let live = table.files().filter(|file| self.removed.contains(&file.url)).count();
        let descends =
            self.base.is_none_or(|base| table.version.ancestors().any(|of| of.snapshot_id() == base));
        Ok(descends && live == self.removed.len() && self.sweeps == table.version.property::<u64>(SWEEPS)?)
    }

    /// Deletes new files that will not be committed.
    pub(crate) async fn discard_files(&self, table: &Table, urls: Vec<String>) {
        if !self.is_in_doubt {
            table.store.discard(urls).await;
        }
    }

    /// Gives up the commit.
    pub(crate) async fn discard(self, table: &Table) {
        self.discard_files(table, self.added.iter().map(|new| new.file.file_path().to_owned()).collect())
            .await;
    }

    /// Tries to commit on the table's version. If that fails, the table has moved to a higher one.
    pub(crate) async fn try_commit(&mut self, table: &mut Table, update: Update) -> Result<bool, Error> {
        let schema = update.schema.clone().unwrap_or_else(|| table.schema().clone());
        let sequence_number = table.metadata().next_sequence_number();
        let new = NewSnapshot { store: &table.store, id: self.snapshot_id, sequence_number, schema: &schema };
        let manifests = match self.write_manifests(table, &new).await {
            Ok(manifests) => manifests,
            Err(error) => return table.recover(error).await.map(|()| false),
        };
        let parent = table.metadata().current_snapshot();
        let list = new.write_list(parent.map(AsRef::as_ref), &manifests).await?;
        let written =
            manifests.iter().filter(|manifest| manifest.listed.added_snapshot_id == self.snapshot_id);
        let written =
            written.map(|manifest| manifest.listed.manifest_path.clone()).chain([list.clone()]).collect();

        let mut properties = update.progress.to_properties()?;
        let unfit = update.unfit.map_or_else(|| table.version.unfit(), |unfit| Some(unfit?.0));
        properties.insert(UNFIT.to_owned(), serde_json::to_string(&unfit)?);
        let snapshot = Snapshot::builder()
            .with_snapshot_id(self.snapshot_id)
            .with_parent_snapshot_id(parent.map(|parent| parent.snapshot_id()))
            .with_sequence_number(sequence_number)
            .with_timestamp_ms(now_ms().max(table.metadata().last_updated_ms()))
            .with_manifest_list(list)
            .with_summary(self.summary(table, &manifests, properties.clone()))
            .with_schema_id(schema.schema_id())
            .build();
        properties.insert(SEQUENCE_NUMBER.to_owned(), sequence_number.to_string());
        properties.extend(update.properties);
        let metadata = match update.schema {
            Some(schema) => table.next_metadata_with(&schema)?,
            None => table.next_metadata(),
        };
        let metadata = metadata.set_properties(properties)?;
        match table.advance(metadata.set_branch_snapshot(snapshot, MAIN_BRANCH)?, manifests).await? {
            Attempt::Won => table.write_hint().await.map(|()| true),
            Attempt::Lost => {
                table.store.discard(written).await;
                Ok(false)
            }
            Attempt::Unknown => {
                self.is_in_doubt = true;
                Ok(table.metadata().snapshot_by_id(self.snapshot_id).is_some())
            }
        }
    }

    /// The manifests of the new snapshot. Those with a removed file are written again, and small ones are merged.
    async fn write_manifests(
        &self,
        table: &Table,
        new: &NewSnapshot<'_>,
    ) -> Result<Vec<LiveManifest>, Error> {
        let kind = |manifest: &LiveManifest| (manifest.listed.content, manifest.listed.partition_spec_id);
        let is_small = |manifest: &LiveManifest| manifest.files.len() < MANIFEST_FILES;
        let mut small: HashMap<_, usize> = HashMap::new();
        for manifest in table.manifests.iter().filter(|manifest| is_small(manifest)) {
            *small.entry(kind(manifest)).or_default() += 1;
        }
        let (mut manifests, mut entries) = (Vec::new(), HashMap::<_, Vec<ManifestEntry>>::new());
        for manifest in table.manifests.iter().filter(|manifest| !manifest.files.is_empty()) {
            let is_merged = is_small(manifest) && small[&kind(manifest)] >= MERGE_FILES_MIN;
            if is_merged || manifest.files.iter().any(|file| self.removed.contains(&file.url)) {
                entries
                    .entry(kind(manifest))
                    .or_default()
                    .extend(read_entries(&table.store, &manifest.listed).await?);
            } else {
                manifests.push(manifest.clone());
            }
        }
        for entry in entries.values_mut().flatten().filter(|entry| self.removed.contains(entry.file_path())) {
            entry.status = ManifestStatus::Deleted;
        }
        for NewFile { partition, file } in &self.added {
            let is_data = file.content_type() == DataContentType::Data;
            let content = if is_data { ManifestContentType::Data } else { ManifestContentType::Deletes };
            let entry = ManifestEntry::builder().status(ManifestStatus::Added).data_file(file.clone());
            entries
                .entry((content, partition.spec_id))
                .or_default()
                .push(entry.sequence_number(new.sequence_number).build());
        }
        for ((content, spec_id), mut entries) in entries {
            let spec = table.metadata().partition_spec_by_id(spec_id);
            let spec = spec.ok_or_else(|| {
                Error::damaged(&table.version.metadata_url(), "a partition spec is missing")
            })?;
            // The oldest files are the least likely to be merged, so their manifests stay full.
            entries.sort_by_key(|entry| (!entry.is_alive(), entry.sequence_number));
            for entries in entries.chunks(MANIFEST_FILES) {
                manifests.push(new.write_manifest(content, spec, entries).await?);
            }
        }
        Ok(manifests)
    }

    /// The summary, with the totals that Iceberg's specification names.
    fn summary(
        &self,
        table: &Table,
        manifests: &[LiveManifest],
        mut properties: HashMap<String, String>,
    ) -> Summary {
        let mut totals = [0; 6];
        for file in manifests.iter().flat_map(|manifest| manifest.files.iter()) {
            let (files, rows) = match file.content {
                DataContentType::Data => (1, 3),
                DataContentType::PositionDeletes => (2, 4),
                DataContentType::EqualityDeletes => (2, 5),
            };
            totals[0] += file.bytes;
            totals[files] += 1;
            totals[rows] += file.rows;
        }
        let names =
            ["files-size", "data-files", "delete-files", "records", "position-deletes", "equality-deletes"];
        properties.extend(
            names.iter().zip(totals).map(|(name, total)| (format!("total-{name}"), total.to_string())),
        );

        let (data, deletes): (Vec<_>, Vec<_>) = self
            .added
            .iter()
            .map(|new| &new.file)
            .partition(|file| file.content_type() == DataContentType::Data);
        let rows = |files: &[&DataFile]| files.iter().map(|file| file.record_count()).sum::<u64>();
        let removed = || {
            table
                .files()
                .filter(|file| file.content == DataContentType::Data && self.removed.contains(&file.url))
        };
        let counts = [
            ("added-data-files", data.len() as u64),
            ("added-records", rows(&data)),
            ("added-delete-files", deletes.len() as u64),
            ("added-position-deletes", rows(&deletes)),
            ("deleted-data-files", removed().count() as u64),
            ("deleted-records", removed().map(|file| file.rows).sum()),
        ];
        properties.extend(
            counts
                .iter()
                .filter(|(_, count)| *count > 0)
                .map(|(name, count)| (name.to_string(), count.to_string())),
        );
        let operation = match (self.removed.is_empty(), deletes.is_empty()) {
            (false, _) => Operation::Replace,
            (true, false) => Operation::Overwrite,
            (true, true) => Operation::Append,
        };
        Summary { operation, additional_properties: properties }
    }
}
