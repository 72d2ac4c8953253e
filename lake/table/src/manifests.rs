//! Reads and writes manifests and manifest lists.

mod entries;

use std::collections::HashMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use iceberg::io::FileIO;
use iceberg::spec::{
    DataContentType, FormatVersion, Manifest, ManifestContentType, ManifestEntry, ManifestFile, ManifestList,
    ManifestListWriter, ManifestStatus, ManifestWriterBuilder, PartitionSpec, SchemaRef, Snapshot,
    TableMetadata,
};

use crate::error::Error;
use crate::layout::Partition;
use crate::limits::REQUESTS;
use crate::store::Store;

/// A manifest with its live files.
#[derive(Debug, Clone)]
pub(crate) struct LiveManifest {
    pub(crate) listed: ManifestFile,
    pub(crate) files: Arc<[LiveFile]>,
}

/// A data file or a delete file, without the statistics, which would use too much memory.
#[derive(Debug, Clone)]
pub(crate) struct LiveFile {
    pub(crate) url: String,
    pub(crate) content: DataContentType,
    pub(crate) partition: Partition,
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
    pub(crate) sequence_number: i64,
}

impl LiveManifest {
    fn new(listed: ManifestFile, entries: &[ManifestEntry]) -> LiveManifest {
        let live = |entry: &ManifestEntry| LiveFile {
            url: entry.file_path().to_owned(),
            content: entry.content_type(),
            partition: Partition {
                spec_id: listed.partition_spec_id,
                values: entry.data_file.partition().clone(),
            },
            rows: entry.record_count(),
            bytes: entry.file_size_in_bytes(),
            sequence_number: entry.sequence_number.unwrap_or(listed.sequence_number),
        };
        LiveManifest { files: entries.iter().filter(|entry| entry.is_alive()).map(live).collect(), listed }
    }

    pub(crate) async fn read(store: &Store, listed: ManifestFile) -> Result<LiveManifest, Error> {
        let entries = read_entries(store, &listed).await?;
        Ok(LiveManifest::new(listed, &entries))
    }
}

/// The manifests of the current snapshot. Those that are `known` are not read again.
pub(crate) async fn load_manifests(
    store: &Store,
    metadata: &TableMetadata,
    known: &[LiveManifest],
) -> Result<Vec<LiveManifest>, Error> {
    let Some(snapshot) = metadata.current_snapshot() else { return Ok(Vec::new()) };
    let known: &HashMap<&str, &LiveManifest> =
        &known.iter().map(|manifest| (manifest.listed.manifest_path.as_str(), manifest)).collect();
    let load = |listed: ManifestFile| async move {
        match known.get(listed.manifest_path.as_str()) {
            Some(&manifest) => Ok(manifest.clone()),
            None => LiveManifest::read(store, listed).await,
        }
    };
    stream::iter(read_list(store, snapshot.manifest_list()).await?)
        .map(load)
        .buffered(REQUESTS)
        .try_collect()
        .await
}

pub(crate) async fn read_list(store: &Store, url: &str) -> Result<Vec<ManifestFile>, Error> {
    let list = ManifestList::parse_with_version(&store.get(url).await?, FormatVersion::V2);
    Ok(list.map_err(|error| Error::damaged(url, error))?.consume_entries().into_iter().collect())
}

/// The live entries of a manifest, as a later manifest would repeat them.
pub(crate) async fn read_entries(store: &Store, listed: &ManifestFile) -> Result<Vec<ManifestEntry>, Error> {
    let url = &listed.manifest_path;
    let manifest =
        Manifest::parse_avro(&store.get(url).await?).map_err(|error| Error::damaged(url, error))?;
    let existing = |entry: ManifestEntry| ManifestEntry {
        status: ManifestStatus::Existing,
        snapshot_id: entry.snapshot_id.or(Some(listed.added_snapshot_id)),
        sequence_number: entry.sequence_number.or(Some(listed.sequence_number)),
        file_sequence_number: entry.file_sequence_number.or(Some(listed.sequence_number)),
        data_file: entry.data_file,
    };
    let entries = manifest.into_parts().0.into_iter().filter(|entry| entry.is_alive());
    Ok(entries.map(Arc::unwrap_or_clone).map(existing).collect())
}

/// The snapshot for which manifests are written.
pub(crate) struct NewSnapshot<'a> {
    pub(crate) store: &'a Store,
    pub(crate) id: i64,
    pub(crate) sequence_number: i64,
    pub(crate) schema: &'a SchemaRef,
}

impl NewSnapshot<'_> {
    pub(crate) async fn write_manifest(
        &self,
        content: ManifestContentType,
        spec: &PartitionSpec,
        entries: &[ManifestEntry],
    ) -> Result<LiveManifest, Error> {
        let url = self.store.new_manifest_file("", "-m0.avro");
        // Another engine may have added partitions of other types, which only the library can encode.
        let (ours, others) =
            if entries.iter().all(entries::is_supported) { (entries, &[][..]) } else { (&[][..], entries) };
        let (mut listed, mut bytes) = self.encode(&url, content, spec, others).await?;
        if !ours.is_empty() {
            entries::fill(&mut listed, &mut bytes, spec, ours)?;
        }
        self.store.put(&url, bytes).await?;
        Ok(LiveManifest::new(listed, entries))
    }

    /// A manifest as the library writes it.
    async fn encode(
        &self,
        url: &str,
        content: ManifestContentType,
        spec: &PartitionSpec,
        entries: &[ManifestEntry],
    ) -> Result<(ManifestFile, Vec<u8>), Error> {
        let memory = FileIO::new_with_memory();
        let builder = ManifestWriterBuilder::new(
            memory.new_output(url)?,
            Some(self.id),
            self.schema.clone(),
            spec.clone(),
        );
        let mut writer = match content {
            ManifestContentType::Data => builder.build_v2_data(),
            ManifestContentType::Deletes => builder.build_v2_deletes(),
        };
        for entry in entries {
            let (file, number) =
                (entry.data_file.clone(), entry.sequence_number.unwrap_or(self.sequence_number));
            match entry.status {
                ManifestStatus::Added => writer.add_file(file, number)?,
                ManifestStatus::Deleted => {
                    writer.add_delete_file(file, number, entry.file_sequence_number)?
                }
                ManifestStatus::Existing => {
                    let added_by = entry.snapshot_id.unwrap_or(self.id);
                    writer.add_existing_file(file, added_by, number, entry.file_sequence_number)?;
                }
            }
        }
        let mut listed = writer.write_manifest_file().await?;
        listed.sequence_number = self.sequence_number;
        if listed.min_sequence_number < 0 {
            listed.min_sequence_number = self.sequence_number;
        }
        Ok((listed, memory.new_input(url)?.read().await?.into()))
    }

    /// Writes the manifest list, and returns its URL.
    pub(crate) async fn write_list(
        &self,
        parent: Option<&Snapshot>,
        manifests: &[LiveManifest],
    ) -> Result<String, Error> {
        let url = self.store.new_manifest_file(&format!("snap-{}-", self.id), ".avro");
        let memory = FileIO::new_with_memory();
        let output = memory.new_output(&url)?.writer().await?;
        let mut writer =
            ManifestListWriter::v2(output, self.id, parent.map(Snapshot::snapshot_id), self.sequence_number);
        writer.add_manifests(manifests.iter().map(|manifest| manifest.listed.clone()))?;
        writer.close().await?;
        self.store.put(&url, memory.new_input(&url)?.read().await?).await?;
        Ok(url)
    }
}
