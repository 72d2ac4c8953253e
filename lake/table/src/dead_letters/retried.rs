//! Reads the error table, and deletes the records that have since been loaded into the main table.
//!
//! The commit that loads them names a staged file with these records. Any writer then deletes them from the error table.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type, TimestampMicrosecondType};
use arrow_array::{Array, ArrayRef, RecordBatch};
use bytes::Bytes;
use caudal_client::{Header, Record};

use super::{ErrorTable, Staged, errors_schema, stored_ids};
use crate::commit::{Draft, NewFile, Update};
use crate::conform::{Replaced, conform};
use crate::deletes::{Positions, write_deletes};
use crate::error::Error;
use crate::layout::Partition;
use crate::origins::{Fingerprint, scan};
use crate::reader::{FileReader, Selection};
use crate::store::found;
use crate::table::Table;

/// In the main table: the last such file.
const RETRIED: &str = "caudal.retried";
/// In the error table: the main table's UUID, and the sequence number of the last file that has been applied.
const APPLIED: &str = "caudal.retried-through";
/// The memory of a record or a header, apart from its content.
const RECORD_OVERHEAD: usize = 256;

pub(crate) fn retried(table: &Table) -> Result<Option<Staged>, Error> {
    table.version.property(RETRIED)
}

/// The property for the next commit of the main table, which loads the records in `file`.
pub(crate) fn retried_property(main: &Table, file: &NewFile) -> Result<(String, String), Error> {
    Ok((RETRIED.to_owned(), serde_json::to_string(&Staged::new(main, file))?))
}

impl ErrorTable {
    /// The first records after `after`, in order and without duplicates. Unless there is only one, they fit in `bytes_max`.
    pub(crate) async fn read(
        &self,
        after: Option<Fingerprint>,
        bytes_max: usize,
    ) -> Result<Vec<Record>, Error> {
        let (mut kept, mut bytes, mut end) = (BTreeMap::new(), 0, None);
        scan(&self.table, &errors_schema()?, &stored_ids(&self.table), |_, _, batch| {
            for record in records(batch) {
                let id = Fingerprint::of(&record);
                if Some(id) > after && end.is_none_or(|end| id < end) && !kept.contains_key(&id) {
                    bytes += size(&record);
                    kept.insert(id, record);
                }
                while bytes > bytes_max
                    && kept.len() > 1
                    && let Some((id, dropped)) = kept.pop_last()
                {
                    (bytes, end) = (bytes - size(&dropped), Some(id));
                }
            }
        })
        .await?;
        Ok(kept.into_values().collect())
    }

    /// Deletes the records that the main table has loaded, unless another writer has done so.
    pub(super) async fn delete_retried(&mut self, main: &Table) -> Result<(), Error> {
        let Some(file) = retried(main)? else { return Ok(()) };
        while !self.has_applied(main, &file)? {
            if let Err(error) = self.try_delete(main, &file).await {
                self.table.recover(error).await?;
            }
        }
        Ok(())
    }

    fn has_applied(&self, main: &Table, file: &Staged) -> Result<bool, Error> {
        // This writer may have an older version of the main table than the one that applied the file.
        let (uuid, applied): (String, i64) = self.table.version.property(APPLIED)?;
        Ok(uuid == main.metadata().uuid().to_string() && applied >= file.sequence_number)
    }

    async fn try_delete(&mut self, main: &Table, file: &Staged) -> Result<(), Error> {
        let (schema, mut loaded) = (errors_schema()?, BTreeSet::new());
        // Release 0.3 takes the file for an orphan. The next retry then finds these records in the main table.
        let mut reader =
            found(FileReader::open(&main.store, &file.url, file.bytes, Selection::default()).await)?;
        while let Some(reader) = &mut reader
            && let Some(batch) = reader.next().await?
        {
            let batch = conform(&batch, &schema, &Replaced::new())?;
            loaded.extend(records(&batch).map(|record| Fingerprint::of(&record)));
        }
        let mut draft = Draft::new(&self.table)?;
        let mut deletes = HashMap::<Partition, Positions>::new();
        scan(&self.table, &schema, &stored_ids(&self.table), |data, rows, batch| {
            for (record, row) in records(batch).zip(rows) {
                if loaded.contains(&Fingerprint::of(&record)) {
                    let positions = deletes.entry(data.partition.clone()).or_default();
                    positions.entry(data.url.clone()).or_default().push(*row);
                }
            }
        })
        .await?;
        for (partition, positions) in deletes {
            draft.added.extend(write_deletes(&self.table.store, &partition, positions).await?);
        }
        let mut update = Update::new(self.table.progress.clone());
        let applied = (main.metadata().uuid().to_string(), file.sequence_number);
        update.properties.insert(APPLIED.to_owned(), serde_json::to_string(&applied)?);
        // Only on the version that was read, since a merge changes the positions.
        if !draft.try_commit(&mut self.table, update).await? {
            draft.discard(&self.table).await;
        }
        Ok(())
    }
}

fn size(record: &Record) -> usize {
    let headers = record.headers.iter().flat_map(|header| header.value.iter().chain([&header.key]));
    let content: usize = record.key.iter().chain(&record.value).chain(headers).map(Bytes::len).sum();
    content + RECORD_OVERHEAD * (1 + record.headers.len())
}

/// The records in a batch of the error table.
fn records(batch: &RecordBatch) -> impl Iterator<Item = Record> {
    fn bytes(column: &ArrayRef, row: usize) -> Option<Bytes> {
        column.is_valid(row).then(|| Bytes::copy_from_slice(column.as_binary::<i64>().value(row)))
    }
    (0..batch.num_rows()).map(move |row| {
        let pairs = batch.column(5).as_list::<i32>().value(row);
        let header = |at| Header {
            key: bytes(pairs.as_struct().column(0), at).unwrap_or_default(),
            value: bytes(pairs.as_struct().column(1), at),
        };
        let mut record = Record::default();
        record.partition = batch.column(0).as_primitive::<Int32Type>().value(row);
        record.offset = batch.column(1).as_primitive::<Int64Type>().value(row);
        record.timestamp_ms = batch.column(2).as_primitive::<TimestampMicrosecondType>().value(row) / 1000;
        record.key = bytes(batch.column(3), row);
        record.value = bytes(batch.column(4), row);
        record.headers = (0..pairs.len()).map(header).collect();
        record
    })
}
