//! The records that a table has already passed: which they are, and a second attempt for those in the error table.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Record;

use super::{Outcome, Writer};
use crate::dead_letters::to_batch;
use crate::error::Error;
use crate::origins::{Fingerprint, Origin, last_records, scan_origins};

impl Writer {
    /// Notes the last record that has been pushed or skipped in a claimed partition.
    pub fn set_last_record(&mut self, record: &Record) {
        if let Some(buffer) = self.buffers.get_mut(&record.partition) {
            buffer.last = Some(Fingerprint::of(record));
        }
    }

    /// The last committed record of each partition, if it is known.
    ///
    /// # Errors
    /// [`Error::Damaged`].
    pub fn last_records(&self) -> Result<BTreeMap<i32, Fingerprint>, Error> {
        last_records(&self.table)
    }

    /// Visits all rows of the table and of its error table, in no particular order.
    ///
    /// # Errors
    /// Errors of the store, and files that cannot be read.
    pub async fn origins(&self, mut visit: impl FnMut(Origin)) -> Result<(), Error> {
        scan_origins(&self.table, false, &mut visit).await?;
        scan_origins(&self.errors.table, true, &mut visit).await
    }

    /// Returns about `bytes_max` of the error table's records that follow `after`, in order, and claims all partitions.
    /// Push those that are to be loaded without advancing the offsets, and then call [`Writer::commit_retry`].
    ///
    /// # Errors
    /// Errors of the store, and files that cannot be read.
    pub async fn begin_retry(
        &mut self,
        after: Option<Fingerprint>,
        bytes_max: usize,
    ) -> Result<Vec<Record>, Error> {
        self.buffers.clear();
        self.retried = None;
        self.refresh().await?;
        let records = self.errors.read(after, bytes_max).await?;
        // A key can move, so a commit to any partition may supersede a record.
        let known = self.progress().offsets.keys().copied();
        for partition in known.chain(records.iter().map(|record| record.partition)).collect::<BTreeSet<_>>() {
            self.claim(partition);
        }
        Ok(records)
    }

    /// Commits the pushed rows, and deletes `done` from the error table. All other writers become stale, because they might
    /// load the same records, or overlook the new rows when they replace a key.
    ///
    /// # Errors
    /// See [`Writer::commit`].
    pub async fn commit_retry(&mut self, done: &[Record]) -> Result<Outcome, Error> {
        if done.is_empty() {
            return Ok(Outcome::Committed);
        }
        self.retried = Some(to_batch(done.iter().map(|record| (record, "")))?);
        self.commit().await
    }
}
