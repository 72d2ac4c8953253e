//! Protects readers of records that are shown before they are committed: a truncation overwrites these in place.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use parking_lot::{RwLock, RwLockReadGuard};

use super::{ReadError, Reader};

/// What the writer and the readers share.
pub(super) struct Tail {
    /// Records below this offset are never overwritten.
    committed: AtomicI64,
    /// Whether records from `committed` on may be read.
    shown: AtomicBool,
    /// Readers hold it while they read those.
    reading: RwLock<()>,
}

/// The writer's side. Dropping it withdraws the records, since another writer may take over the files.
pub struct UncommittedTail(Arc<Tail>);

impl UncommittedTail {
    /// Records from `committed` on cannot be read yet.
    pub fn new(committed: Offset) -> UncommittedTail {
        let (shown, reading) = Default::default();
        UncommittedTail(Arc::new(Tail { committed: committed.0.into(), shown, reading }))
    }

    /// A reader that may be given an end above the commit.
    pub fn protect(&self, reader: Reader) -> Reader {
        Reader { tail: Some(Arc::clone(&self.0)), ..reader }
    }

    /// To be called before readers learn of a new high watermark.
    pub fn publish(&self, committed: Offset, leads: bool) {
        self.0.committed.store(committed.0, Ordering::SeqCst);
        self.0.shown.store(leads, Ordering::SeqCst);
    }

    /// To be called before a truncation: waits for the reads of uncommitted records, and allows no more.
    pub fn withdraw(&self) {
        self.0.shown.store(false, Ordering::SeqCst);
        drop(self.0.reading.write());
    }
}

impl Drop for UncommittedTail {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// While it exists, the log is not truncated.
pub(super) struct Hold<'a> {
    committed: Offset,
    _reading: RwLockReadGuard<'a, ()>,
}

impl Hold<'_> {
    /// Replaces the slices of uncommitted batches by copies, in one allocation.
    pub(super) fn copy(&self, batches: &mut [Bytes]) {
        let base_offset = |batch: &Bytes| batch.first_chunk().map(|bytes| i64::from_be_bytes(*bytes));
        let first = batches.partition_point(|batch| base_offset(batch) < Some(self.committed.0));
        let mut copies = Bytes::from(batches[first..].concat());
        for batch in &mut batches[first..] {
            *batch = copies.split_to(batch.len());
        }
    }
}

impl Reader {
    /// Records below this offset are never overwritten.
    pub fn committed(&self) -> Offset {
        Offset(self.tail.as_ref().map_or(i64::MAX, |tail| tail.committed.load(Ordering::SeqCst)))
    }

    /// Keeps the records below `end` as they are; `None` if all of them are committed.
    pub(super) fn hold(&self, end: Offset) -> Result<Option<Hold<'_>>, ReadError> {
        let Some(tail) = &self.tail else { return Ok(None) };
        let committed = Offset(tail.committed.load(Ordering::SeqCst));
        if end <= committed {
            return Ok(None);
        }
        let reading = tail.reading.read();
        match tail.shown.load(Ordering::SeqCst) {
            true => Ok(Some(Hold { committed, _reading: reading })),
            false => Err(ReadError::Withdrawn { committed }),
        }
    }
}
