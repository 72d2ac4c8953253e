//! Encodes the entries of a manifest without leaking memory.
//!
//! `iceberg` 0.11 leaks the name of each partition field of each entry that it encodes. So it only writes the manifest's header,
//! and describes the files without their partitions. This module is obsolete once `lake/tests/test_memory.py` passes without it.

use apache_avro::types::Value;
use apache_avro::{Reader, Writer, read_marker};
use iceberg::spec::{
    FormatVersion, Literal, ManifestEntry, ManifestFile, ManifestStatus, PartitionSpec, PrimitiveLiteral,
    StructType, write_data_files_to_avro,
};

use crate::error::Error;

/// Whether all partition values are integers, dates or null, as in every layout of caudal-lake.
pub(super) fn is_supported(entry: &ManifestEntry) -> bool {
    entry.data_file.partition().iter().flatten().all(|value| integer(value).is_some())
}

fn integer(value: &Literal) -> Option<i32> {
    match value {
        Literal::Primitive(PrimitiveLiteral::Int(value)) => Some(*value),
        _ => None,
    }
}

fn partition_value(entry: &ManifestEntry, position: usize) -> Option<i32> {
    integer(entry.data_file.partition().fields().get(position)?.as_ref()?)
}

/// Adds supported entries to an empty manifest, and to its description.
pub(super) fn fill(
    listed: &mut ManifestFile,
    manifest: &mut Vec<u8>,
    spec: &PartitionSpec,
    entries: &[ManifestEntry],
) -> Result<(), Error> {
    let mut described = Vec::new();
    let files = entries.iter().map(|entry| entry.data_file.clone());
    write_data_files_to_avro(&mut described, files, &StructType::new(Vec::new()), FormatVersion::V2)?;

    let schema = Reader::new(&manifest[..])?.writer_schema().clone();
    let mut writer = Writer::append_to(&schema, Vec::new(), read_marker(manifest));
    let mut described = Reader::new(&described[..])?;
    for entry in entries {
        let Some(Value::Record(mut file)) = described.next().transpose()? else {
            unreachable!("invariant: each file has a record")
        };
        let values = spec
            .fields()
            .iter()
            .enumerate()
            .map(|(position, field)| (field.name.clone(), Value::from(partition_value(entry, position))));
        let partition = file.iter_mut().find(|(name, _)| name == "partition");
        partition.expect("invariant: a file has a partition").1 = Value::Record(values.collect());
        // An entry names the snapshot that has added or deleted its file.
        let snapshot_id = entry.snapshot_id.filter(|_| entry.status == ManifestStatus::Existing);
        let fields = [
            ("status", Value::Int(entry.status as i32)),
            ("snapshot_id", snapshot_id.or(Some(listed.added_snapshot_id)).into()),
            ("sequence_number", entry.sequence_number.or(Some(listed.sequence_number)).into()),
            ("file_sequence_number", entry.file_sequence_number.into()),
            ("data_file", Value::Record(file)),
        ];
        writer.append(Value::Record(fields.map(|(name, value)| (name.to_owned(), value)).into()))?;
    }
    manifest.extend(writer.into_inner()?);
    listed.manifest_length = manifest.len() as i64;
    summarize(listed, entries);
    Ok(())
}

/// Sets the counts and the bounds by which readers skip a manifest.
fn summarize(listed: &mut ManifestFile, entries: &[ManifestEntry]) {
    for entry in entries {
        let (files, rows) = match entry.status {
            ManifestStatus::Added => (&mut listed.added_files_count, &mut listed.added_rows_count),
            ManifestStatus::Existing => (&mut listed.existing_files_count, &mut listed.existing_rows_count),
            ManifestStatus::Deleted => (&mut listed.deleted_files_count, &mut listed.deleted_rows_count),
        };
        *files.get_or_insert(0) += 1;
        *rows.get_or_insert(0) += entry.record_count();
        if let Some(number) = entry.sequence_number.filter(|_| entry.is_alive()) {
            listed.min_sequence_number = listed.min_sequence_number.min(number);
        }
    }
    for (position, summary) in listed.partitions.iter_mut().flatten().enumerate() {
        let values = || entries.iter().map(|entry| partition_value(entry, position));
        summary.contains_null = values().any(|value| value.is_none());
        summary.lower_bound = values().flatten().min().map(|value| value.to_le_bytes().to_vec().into());
        summary.upper_bound = values().flatten().max().map(|value| value.to_le_bytes().to_vec().into());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use iceberg::spec::{
        DataContentType, DataFileBuilder, DataFileFormat, Datum, Manifest, ManifestContentType, Struct,
        Transform,
    };

    use super::*;
    use crate::manifests::NewSnapshot;
    use crate::store::Store;

    fn entry(number: i64, partition: Struct) -> ManifestEntry {
        let mut file = DataFileBuilder::default();
        file.content(DataContentType::Data).file_format(DataFileFormat::Parquet).partition(partition);
        file.file_path(number.to_string()).record_count(10 + number as u64).file_size_in_bytes(1);
        file.lower_bounds([(2, Datum::long(number))].into()).split_offsets(Some(vec![4]));
        let status =
            [ManifestStatus::Deleted, ManifestStatus::Added, ManifestStatus::Existing][number as usize % 3];
        let earlier = (status != ManifestStatus::Added).then_some(number);
        ManifestEntry {
            status,
            snapshot_id: earlier.map(|number| 100 + number),
            sequence_number: earlier,
            file_sequence_number: earlier.map(|number| number + 1),
            data_file: file.build().unwrap(),
        }
    }

    #[tokio::test]
    async fn a_manifest_equals_that_of_the_library() {
        let store = Store::new(Arc::new(object_store::memory::InMemory::new()), "t".into(), "memory://t");
        let schema = Arc::new(caudal_lake_decode::initial_schema());
        let new = NewSnapshot { store: &store, id: 77, sequence_number: 9, schema: &schema };
        let days = [None, Some(300), Some(-2), Some(5), Some(1)];
        for (column, value) in [("_src_partition", Literal::int(3)), ("_rest", Literal::string("text"))] {
            let spec = PartitionSpec::builder(schema.clone());
            let spec = spec.add_partition_field(column, column, Transform::Identity).unwrap();
            let spec = spec.add_partition_field("_src_time", "day", Transform::Day).unwrap().build().unwrap();
            let partitions = days.map(|day| Struct::from_iter([Some(value.clone()), day.map(Literal::date)]));
            let all =
                Vec::from_iter((0..).zip(partitions).map(|(number, partition)| entry(number, partition)));
            for entries in [&all[..1], &all[1..], &all[..]] {
                let listed =
                    new.write_manifest(ManifestContentType::Data, &spec, entries).await.unwrap().listed;
                let url = &listed.manifest_path;
                let (expected, bytes) = new.encode(url, listed.content, &spec, entries).await.unwrap();
                assert_eq!(listed, expected);
                let written = store.get(url).await.unwrap();
                assert_eq!(Manifest::parse_avro(&written).unwrap(), Manifest::parse_avro(&bytes).unwrap());
            }
        }
    }
}
