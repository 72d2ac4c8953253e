//! The meta log: terms, votes, configurations and durable marks of all partitions in a data folder.
//!
//! It is one file of records. Each record holds the whole [`PartitionMeta`] of one partition. When the file has grown, the
//! newest record of each partition is written to the other file: the two take turns, `meta.a` with the odd sequence numbers and
//! `meta.b` with the even ones. First the new file is complete and synced, then the header of the old one is cleared, and only
//! then does the new one take further records. So an old file that is still valid never lacks a record.

mod apply;
mod clean_stop;
mod mend;
mod orphans;
mod record;
mod seen;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId, Term};

use super::{File, Fs, MARK_UNKNOWN, MetaChange, MetaField, OpenMode, PartitionMeta, is_no_space, paths};
pub(crate) use open::open_or_create;
pub(crate) use orphans::{names, record_of_segments};
use record::{Encoder, HEADER_BYTES, Header, HeaderCheck, Scan};

/// A larger file is rewritten, unless most of its records are still current.
pub const META_REWRITE_BYTES: u64 = 4 * 1024 * 1024;

/// Disk space that is reserved in advance, so that a full disk never stops the meta log.
const ROOM_AHEAD: u64 = 1024 * 1024;

/// The largest file that is read. It has room for more than a million partitions.
const FILE_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Why a meta log cannot be opened. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Bytes that were synced do not validate.
    #[error(
        "meta log {} is damaged at byte {position}: {why}; the Raft votes in it cannot be reconstructed: add \
         another broker of the cluster to cluster.seeds, restore the data directory, or start with an empty \
         one", file.display()
    )]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The position of the damage.
        position: u64,
        /// What is wrong there.
        why: &'static str,
    },
    /// There are logs, but no meta log.
    #[error(
        "{} has topics but no meta log (meta.a, meta.b): add another broker of the cluster to cluster.seeds, \
         restore the data directory, or start with an empty one", root.display()
    )]
    Missing {
        /// The data folder.
        root: PathBuf,
    },
    /// A broker with another format wrote the file.
    #[error("meta log {} has format {found}, but this broker reads format {}: install a newer release", file.display(), record::VERSION)]
    Version {
        /// The file.
        file: PathBuf,
        /// Its version.
        found: u32,
    },
    /// The disk failed, or is full at the first start.
    #[error("meta log {}: {source}; check the disk before you restart the broker", file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

impl Error {
    /// Whether records are lost, and votes with them.
    pub fn is_lost(&self) -> bool {
        matches!(self, Error::Damaged { .. } | Error::Missing { .. })
    }
}

/// The meta log, open. One thread owns it.
pub struct MetaLog {
    fs: Arc<dyn Fs>,
    root: PathBuf,
    rewrite_bytes: u64,
    partitions: BTreeMap<PartitionId, PartitionMeta>,
    file: Arc<dyn File>,
    /// The header of the file in use.
    header: Header,
    /// The position of the next record.
    end: u64,
    /// The part of the file that a completed sync covers ends here.
    synced: u64,
    /// The reserved disk space ends here.
    room: u64,
    /// If the file grows beyond this, it is rewritten.
    limit: u64,
    chain: u32,
    next_record: u64,
    synced_mark: seen::SyncedMarkFile,
    /// The logs that this process will not write again.
    closed: BTreeSet<PartitionId>,
    /// The logs that the previous process did not close; `None` unless it shut down gracefully.
    previous_exceptions: Option<BTreeSet<PartitionId>>,
    verified: bool,
    failed: bool,
    /// Waits briefly for space on a full disk; `false` if waiting is of no use.
    waits: fn() -> bool,
}

impl MetaLog {
    /// Opens the meta log of a data folder. If the folder has neither meta files nor topics, it creates one.
    ///
    /// It reads the disk and not the cache, removes a torn tail, and returns when everything is synced.
    pub fn open(fs: Arc<dyn Fs>, root: &Path) -> Result<MetaLog, Error> {
        MetaLog::open_with(fs, root, META_REWRITE_BYTES)
    }

    /// The content of a data folder's meta log, for tools. It is read through the cache, nothing is changed, and records that
    /// do not validate are left out.
    ///
    /// # Errors
    /// From the disk.
    pub fn peek(fs: &dyn Fs, root: &Path) -> io::Result<BTreeMap<PartitionId, PartitionMeta>> {
        open::peek(fs, root)
    }

    /// Like [`MetaLog::open`], but rewrites the file at another size.
    pub fn open_with(fs: Arc<dyn Fs>, root: &Path, rewrite_bytes: u64) -> Result<MetaLog, Error> {
        open::open(fs, root, rewrite_bytes)
    }

    /// Creates a new meta log in place of a damaged or missing one. Each existing log gets a record with what its files tell.
    /// The control partition must then say which replica it belongs to. Votes and durable marks are unknown.
    ///
    /// If the broker was always `alone`, no other broker relies on its votes, and its logs continue. Otherwise these replicas
    /// take no part in their groups any more.
    ///
    /// # Errors
    /// From the disk.
    pub fn begin_anew(fs: Arc<dyn Fs>, root: &Path, alone: bool) -> Result<MetaLog, Error> {
        open::begin_anew(fs, root, alone)
    }

    /// Whether no partition of a data folder ever had a replica on another broker, as far as the folder records that.
    pub fn was_alone(fs: &dyn Fs, root: &Path) -> bool {
        seen::read(fs, root).is_some_and(|mark| !mark.has_remote_voters)
    }

    /// The record of each partition, with all changes that were appended. Deleted partitions stay, marked `removed`.
    pub fn partitions(&self) -> &BTreeMap<PartitionId, PartitionMeta> {
        &self.partitions
    }

    /// The deleted replicas of this node.
    pub fn deleted(&self) -> BTreeMap<PartitionId, ReplicaId> {
        let deleted = self.partitions.iter().filter(|(_, meta)| meta.removed);
        deleted.map(|(partition, meta)| (*partition, ReplicaId(meta.replica_id))).collect()
    }

    /// See [`PartitionMeta::first_control`]; `None` if that is the current replica.
    pub fn first_control(&self) -> Option<ReplicaId> {
        let record = self.partitions.get(&PartitionId::CONTROL)?;
        (record.first_control > 0).then_some(ReplicaId(record.first_control))
    }

    /// Whether [`MetaLog::open`] could read the disk and not the cache.
    pub fn verified(&self) -> bool {
        self.verified
    }

    /// From now on, a write that finds no space calls `waits` and tries again, as long as that returns `true`.
    pub fn wait_for_room(&mut self, waits: fn() -> bool) {
        self.waits = waits;
    }

    /// The file in use.
    pub(super) fn file(&self) -> &dyn File {
        &*self.file
    }

    /// Whether there are records that no sync covers yet.
    pub fn is_dirty(&self) -> bool {
        self.synced < self.end
    }

    /// Appends changes in order, without a sync. A partition that changes several times gets only one record.
    ///
    /// # Errors
    /// `InvalidInput` for an impossible change; other errors come from the disk. After any error the meta log accepts nothing
    /// more.
    pub fn append(&mut self, changes: &[MetaChange]) -> io::Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.guarded(|log| {
            let mut changed = BTreeMap::new();
            for change in changes {
                if change.what == MetaField::Closed {
                    log.closed.insert(change.partition);
                    continue;
                }
                let before = changed.remove(&change.partition);
                let before = before.or_else(|| log.partitions.get(&change.partition).cloned());
                changed.insert(change.partition, apply::apply(before, change)?);
            }
            if changed.is_empty() {
                return Ok(());
            }
            changed.values().try_for_each(record::check_size)?;
            changed.values().for_each(|meta| log.synced_mark.mark.note(meta));
            let bytes: u64 = changed.values().map(record::record_bytes).sum();
            if log.end + bytes > log.limit {
                log.limit = log.rewrite_bytes.max(2 * log.live_bytes());
            }
            let grown = log.end + bytes > log.limit;
            let written = if grown { None } else { log.write(&changed)? };
            // Not `append`, which builds the whole map anew.
            log.partitions.extend(changed);
            if written.is_none() { log.rewrite() } else { Ok(()) }
        })
    }

    /// Records durably that a log may have had more entries than it has now. The next start could not see that any more.
    ///
    /// # Errors
    /// From the disk.
    pub fn note_lost_end(&mut self, partition: PartitionId) -> Result<(), Error> {
        self.note_lost_ends(&[partition]).map_err(|source| Error::Io { file: self.root.clone(), source })
    }

    /// Like [`MetaLog::note_lost_end`] for the control partition. Also notes whether the other records are still complete.
    ///
    /// # Errors
    /// An error of the disk.
    pub fn note_lost_control(&mut self) -> Result<(), Error> {
        let partition = PartitionId::CONTROL;
        if let Some(record) = self.partitions.get(&partition).filter(|it| it.durable_index != MARK_UNKNOWN) {
            // A mark without a term was raised by a leader that knew of more entries. The whole disk may then be an older copy.
            let may_be_reverted = record.durable_term == 0 && record.durable_index > 0;
            let first = self.first_control().unwrap_or(ReplicaId(record.replica_id));
            let what = MetaField::FirstControl(if may_be_reverted { ReplicaId(0) } else { first });
            let appended = self.append(&[MetaChange { partition, what }]);
            appended.map_err(|source| Error::Io { file: self.root.clone(), source })?;
        }
        self.note_lost_end(partition)
    }

    pub(crate) fn note_lost_ends(&mut self, partitions: &[PartitionId]) -> io::Result<()> {
        let what = || MetaField::Durable { index: Index(MARK_UNKNOWN), term: Term(0) };
        let changes: Vec<_> =
            partitions.iter().map(|&partition| MetaChange { partition, what: what() }).collect();
        self.append(&changes).and_then(|()| self.sync())
    }

    /// Makes all records durable.
    ///
    /// # Errors
    /// An error of the disk. After it the meta log accepts nothing more.
    pub fn sync(&mut self) -> io::Result<()> {
        self.guarded(|log| {
            if log.is_dirty() {
                log.file.sync()?;
                log.synced = log.end;
            }
            log.synced_mark.synced(log.next_record)
        })
    }

    /// The file, if it needs a sync. A caller that has synced it must then call [`MetaLog::note_synced`], before any append.
    pub(super) fn unsynced_file(&self) -> Option<Arc<dyn File>> {
        self.is_dirty().then(|| Arc::clone(&self.file))
    }

    /// The rest of [`MetaLog::sync`], after the sync of [`MetaLog::unsynced_file`].
    pub(super) fn note_synced(&mut self) -> io::Result<()> {
        self.synced = self.end;
        self.sync()
    }

    /// Runs something that must not be tried again after a failure.
    fn guarded(&mut self, run: impl FnOnce(&mut MetaLog) -> io::Result<()>) -> io::Result<()> {
        if self.failed {
            return Err(io::Error::other(
                "an earlier operation on the meta log failed; restart the broker to recover it",
            ));
        }
        self.failed = true;
        run(self)?;
        self.failed = false;
        Ok(())
    }

    /// Appends records; `None` if the file has no space left and the disk gives none.
    fn write(&mut self, changed: &BTreeMap<PartitionId, PartitionMeta>) -> io::Result<Option<()>> {
        let mut records = Vec::new();
        let mut encoder = self.encoder();
        for (partition, meta) in changed {
            encoder.push(&mut records, *partition, meta);
        }
        let end = self.end + records.len() as u64;
        if end > self.room {
            match self.file.allocate(end + ROOM_AHEAD) {
                Ok(()) => self.room = end + ROOM_AHEAD,
                Err(error) if is_no_space(&error) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        with_room(self.waits, || self.file.write_at(&[IoSlice::new(&records)], self.end))?;
        (self.end, self.chain, self.next_record) = (end, encoder.chain, encoder.next);
        Ok(Some(()))
    }

    /// Moves to the other file: it is written and synced, then its name is synced, then the old header is cleared.
    fn rewrite(&mut self) -> io::Result<()> {
        let sequence = self.header.sequence + 1;
        let bytes = self.live_bytes();
        let header = Header { sequence, first_record: self.next_record, live_bytes: bytes };
        let (head, chain) = header.encode();
        let mut content = Vec::with_capacity(HEADER_BYTES + bytes as usize);
        content.extend_from_slice(&head);
        let mut encoder =
            Encoder { header, chain, next: self.next_record, synced: HEADER_BYTES as u64 + bytes };
        for (partition, meta) in &self.partitions {
            encoder.push(&mut content, *partition, meta);
        }
        let path = paths::meta_path(&self.root, sequence);
        let file = with_descriptor(self.waits, || open_or_create(&*self.fs, &path))?;
        let end = content.len() as u64;
        let wanted = self.rewrite_bytes.max(end) + ROOM_AHEAD;
        let room = with_room(self.waits, || open::take_room(&*file, wanted, end))?;
        with_room(self.waits, || file.write_at(&[IoSlice::new(&content)], 0))?;
        file.sync()?;
        with_descriptor(self.waits, || self.fs.sync_dir(&self.root))?;
        with_room(self.waits, || open::clear_header(&*self.file))?;
        self.limit = self.rewrite_bytes.max(2 * (HEADER_BYTES as u64 + bytes));
        (self.file, self.header, self.room) = (file, header, room);
        (self.end, self.synced) = (end, end);
        (self.chain, self.next_record) = (encoder.chain, encoder.next);
        Ok(())
    }

    fn encoder(&self) -> Encoder {
        Encoder { header: self.header, chain: self.chain, next: self.next_record, synced: self.synced }
    }

    fn live_bytes(&self) -> u64 {
        self.partitions.values().map(record::record_bytes).sum()
    }
}

/// Writes to reserved space. On a full disk whose file system copies on write, there may be no space even so. Then this waits
/// for some, and so does everything that needs the disk. The broker stays up, and reads continue.
pub(crate) fn with_room<T>(waits: fn() -> bool, write: impl Fn() -> io::Result<T>) -> io::Result<T> {
    loop {
        match write() {
            Err(error) if is_no_space(&error) && waits() => {}
            done => return done,
        }
    }
}

/// Waits in the same way for a free file descriptor. A sync that has failed is never repeated: without a descriptor it has not begun.
fn with_descriptor<T>(waits: fn() -> bool, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
    loop {
        match open() {
            Err(error) if caudal_broker_fs::is_out_of_descriptors(&error) && waits() => {}
            done => return done,
        }
    }
}

mod open;

#[cfg(test)]
mod tests;
