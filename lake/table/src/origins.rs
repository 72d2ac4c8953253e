//! Tells which records a table contains, so that it can be compared with a topic.

use std::collections::BTreeMap;
use std::hash::Hasher;
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type, TimestampMicrosecondType};
use arrow_schema::SchemaRef;
use caudal_client::Record;
use caudal_lake_decode::SourceColumn;
use iceberg::spec::DataContentType;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::conform::{Replaced, conform, field_id};
use crate::dead_letters::{errors_schema, stored_ids, stored_time_ms};
use crate::deletes::DeleteCache;
use crate::error::Error;
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::table::Table;

/// The topic id, and the [`LastRecord`] of each partition.
const LAST_RECORDS: &str = "caudal.last-records";

/// Identifies a record, also in a copy of its topic. An offset alone does not, because a restored topic can reuse it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint {
    /// The record's partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Its timestamp, as `_src_time` has it.
    pub time_ms: i64,
    hash: u64,
}

impl Fingerprint {
    /// The fingerprint of a record. Tables store it, so the calculation must never change.
    pub fn of(record: &Record) -> Fingerprint {
        let mut hasher = SipHasher13::new();
        for part in [&record.key, &record.value] {
            hasher.write(&part.as_ref().map_or(-1, |bytes| bytes.len() as i64).to_le_bytes());
            hasher.write(part.as_deref().unwrap_or_default());
        }
        let Record { partition, offset, .. } = *record;
        Fingerprint { partition, offset, time_ms: stored_time_ms(record), hash: hasher.finish() }
    }
}

/// The last record before an offset of the table, and that offset.
pub(crate) type LastRecord = (Fingerprint, i64);

/// The last record of each partition, unless a rollback or release 0.3 has changed its offset since.
pub(crate) fn last_records(table: &Table) -> Result<BTreeMap<i32, Fingerprint>, Error> {
    let (topic_id, mut stored): (String, Vec<LastRecord>) = table.version.property(LAST_RECORDS)?;
    let progress = &table.progress;
    stored.retain(|(last, next)| topic_id == progress.topic_id && *next == progress.offset(last.partition));
    Ok(stored.into_iter().map(|(last, _)| (last.partition, last)).collect())
}

pub(crate) fn property(topic_id: &str, records: &[LastRecord]) -> Result<(String, String), Error> {
    Ok((LAST_RECORDS.to_owned(), serde_json::to_string(&(topic_id, records))?))
}

/// The record from which a row was created.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    /// `_src_partition`.
    pub partition: i32,
    /// `_src_offset`.
    pub offset: i64,
    /// `_src_time`.
    pub time_ms: i64,
    /// `_src_key`.
    pub key: Option<&'a [u8]>,
    /// Whether the row is in the error table.
    pub is_error: bool,
}

/// Visits the origin of every row. These columns have the same types in a table and in its error table.
pub(crate) async fn scan_origins(
    table: &Table,
    is_error: bool,
    visit: &mut impl FnMut(Origin),
) -> Result<(), Error> {
    let schema = Arc::new(errors_schema()?.project(&[0, 1, 2, 3])?);
    let each = |_: &LiveFile, _: &[u32], batch: &RecordBatch| {
        let partitions = batch.column(0).as_primitive::<Int32Type>();
        let offsets = batch.column(1).as_primitive::<Int64Type>();
        let times = batch.column(2).as_primitive::<TimestampMicrosecondType>();
        for (row, key) in batch.column(3).as_binary::<i64>().iter().enumerate() {
            let (partition, offset) = (partitions.value(row), offsets.value(row));
            visit(Origin { partition, offset, time_ms: times.value(row) / 1000, key, is_error });
        }
    };
    let sources = [SourceColumn::Partition, SourceColumn::Offset, SourceColumn::Time, SourceColumn::Key];
    let ids = sources.map(|source| (source as i32, source.id(table.schema())));
    scan(table, &schema, &if is_error { stored_ids(table) } else { ids.into() }, each).await
}

/// Visits some columns of the rows that are not deleted, with their file and their positions in it. `ids` has the table's id
/// for each field of `schema`.
pub(crate) async fn scan(
    table: &Table,
    schema: &SchemaRef,
    ids: &Replaced,
    mut visit: impl FnMut(&LiveFile, &[u32], &RecordBatch),
) -> Result<(), Error> {
    let wanted = schema.fields().iter().filter_map(|field| field_id(field));
    let columns: Vec<i32> = wanted.map(|id| ids.get(&id).copied().unwrap_or(id)).collect();
    let files: Vec<&LiveFile> = table.files().filter(|file| file.content == DataContentType::Data).collect();
    let mut cache = DeleteCache::default();
    for file in files {
        let deletes = cache.load(table, &file.partition).await?;
        let deleted = deletes.lists(&file.url);
        let is_live = |row: &u32| deleted.iter().all(|rows| rows.binary_search(row).is_err());
        let live: Vec<u32> = (0..file.rows as u32).filter(is_live).collect();
        let selection = Selection { columns: Some(&columns), rows: Some(&live) };
        let mut reader = FileReader::open(&table.store, &file.url, file.bytes, selection).await?;
        let mut done = 0;
        while let Some(batch) = reader.next().await? {
            visit(file, &live[done..done + batch.num_rows()], &conform(&batch, schema, ids)?);
            done += batch.num_rows();
        }
    }
    Ok(())
}
