//! How far each guarded log was written, in a file that the kernel keeps in memory.
//!
//! The file outlives the process, and does not depend on the data's disk. So a start can tell whether unsynced entries are gone:
//! after a failed write-back the log is shorter than the file says, and after a power cut there is no file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::by_partition::PartitionMap;
use caudal_broker_base::ids::{Index, PartitionId, Term};
use caudal_broker_base::mark;

use super::{
    DiskFs, Fatal, File, Fs, MetaChange, MetaField, MetaLog, OpenError, OpenMode, PartitionMeta, Recovered,
};

/// The term and index of a log's last entry. Their order is that of Raft's votes.
type LogEnd = (Term, Index);

/// The logs of one shard at the start.
type Logs = BTreeMap<PartitionId, (PartitionMeta, Result<Recovered, OpenError>)>;

/// A slot never crosses a page, so a process that dies has written all of it or nothing.
const SLOT_BYTES: usize = 64;
/// Changed slots that are this close are written together, with those between them. That costs less than another system call.
const GAP_BYTES_MAX: usize = 4096;
const PARTITION_BYTES: usize = 20;
const SUMMED_BYTES: usize = PARTITION_BYTES + 16;

/// A folder whose files outlive processes, and never the kernel.
#[derive(Clone)]
pub struct MemoryFolder {
    pub fs: Arc<dyn Fs>,
    pub path: PathBuf,
}

impl MemoryFolder {
    /// Linux's shared memory.
    pub fn of_system() -> MemoryFolder {
        MemoryFolder { fs: Arc::new(DiskFs), path: "/dev/shm".into() }
    }

    fn file(&self, id: u64) -> PathBuf {
        self.path.join(format!("caudal-{id:016x}"))
    }

    /// The intact slots of a file.
    fn read(&self, id: u64) -> BTreeMap<[u8; PARTITION_BYTES], LogEnd> {
        let Ok(file) = self.fs.open(&self.file(id), OpenMode::Read) else { return BTreeMap::new() };
        let slots = (0..).step_by(SLOT_BYTES).map_while(|position| {
            let mut slot = [0; SLOT_BYTES];
            file.read_at(&mut slot, position).ok().and_then(|_| decode(&slot))
        });
        slots.collect()
    }

    /// A file that stays only takes memory.
    fn remove(&self, id: u64) {
        let _ = self.fs.remove_file(&self.file(id));
    }
}

/// The file of one shard, for one run of the broker.
pub struct WrittenEnds {
    folder: MemoryFolder,
    id: u64,
    /// It is created for the first guarded log.
    file: Option<Arc<dyn File>>,
    /// The file could not be written, and is removed.
    given_up: bool,
    /// The position of each partition's slot, and its content.
    slots: PartitionMap<(usize, LogEnd)>,
    /// What the file contains after the next flush.
    content: Vec<u8>,
    /// The positions of the slots that have changed since the last flush.
    changed: Vec<usize>,
}

impl WrittenEnds {
    fn new(folder: MemoryFolder, id: u64) -> WrittenEnds {
        WrittenEnds {
            folder,
            id,
            file: None,
            given_up: false,
            slots: PartitionMap::default(),
            content: Vec::new(),
            changed: Vec::new(),
        }
    }

    /// Marks, durably, each guarded log that may have lost written entries since the last run. Returns the files of this run,
    /// one for each shard. `new_id` gives numbers that no run had before, and never 0.
    ///
    /// # Errors
    /// The meta log cannot be written.
    pub fn start(
        folder: &MemoryFolder,
        meta: &mut MetaLog,
        shards: &mut [Logs],
        mut new_id: impl FnMut() -> u64,
    ) -> Result<Vec<WrittenEnds>, Fatal> {
        let ids = meta.partitions().values().map(|record| record.written_ends);
        let ids: BTreeSet<u64> = ids.filter(|id| *id != 0).collect();
        let before: BTreeMap<_, _> = ids.iter().map(|id| (*id, folder.read(*id))).collect();
        let (mut all, mut changes) = (Vec::new(), Vec::new());
        for logs in shards {
            let id = new_id();
            let mut ends = WrittenEnds::new(folder.clone(), id);
            for (&partition, (record, log)) in logs.iter_mut().filter(|(_, (record, _))| record.guarded) {
                let found = log.as_ref().map(|log| (log.last_term, log.last_index)).unwrap_or_default();
                let written = before.get(&record.written_ends).map(|file| file.get(&partition.to_bytes()));
                if written.is_some_and(|written| written.is_none_or(|written| found < *written)) {
                    mark!("written ends: unsynced entries may be lost");
                    record.marked_term = record.term.max(found.0.0);
                    changes.push(MetaChange { partition, what: MetaField::Marked(Term(record.marked_term)) });
                }
                ends.begin(partition, found);
                record.written_ends = id;
                changes.push(MetaChange { partition, what: MetaField::Guarded { written_ends: id } });
            }
            ends.flush()?;
            all.push(ends);
        }
        if !changes.is_empty() {
            let stored = meta.append(&changes).and_then(|()| meta.sync());
            stored.map_err(|error| Fatal::new("write", "the meta log", error))?;
        }
        ids.into_iter().for_each(|id| folder.remove(id));
        Ok(all)
    }

    /// What the meta log calls this file.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Whether a log that ends here is behind what was written to it.
    pub fn is_behind(&self, partition: PartitionId, end: LogEnd) -> bool {
        self.slots.get(&partition).is_some_and(|(_, written)| end < *written)
    }

    /// Notes a write. A truncation lowers nothing: until its new entries are written, the replica has less than it reported.
    pub fn note(&mut self, partition: PartitionId, end: LogEnd) {
        if !self.is_behind(partition, end) {
            self.begin(partition, end);
        }
    }

    /// Notes the end of a log, whatever an earlier replica of the partition had.
    pub fn begin(&mut self, partition: PartitionId, end: LogEnd) {
        let slot = self.slots.get_or_insert_with(partition, || {
            let position = self.content.len();
            self.content.resize(position + SLOT_BYTES, 0);
            (position, end)
        });
        slot.1 = end;
        self.content[slot.0..][..SLOT_BYTES].copy_from_slice(&encode(partition, end));
        self.changed.push(slot.0);
    }

    /// Whether the file has everything that was noted.
    #[inline]
    pub fn is_flushed(&self) -> bool {
        self.changed.is_empty()
    }

    /// Writes what was noted. No client and no other broker may learn of a write before this.
    ///
    /// # Errors
    /// The file can be neither written nor removed: the next start would believe it.
    pub fn flush(&mut self) -> Result<(), Fatal> {
        let is_done = self.is_flushed() || self.given_up || self.write_changes().is_ok();
        self.changed.clear();
        if is_done {
            return Ok(());
        }
        self.given_up = true;
        let path = self.folder.file(self.id);
        let removed = self.file.take().map_or(Ok(()), |_| self.folder.fs.remove_file(&path));
        removed.map_err(|error| Fatal::file("removal", &path, error))
    }

    fn write_changes(&mut self) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(self.folder.fs.open(&self.folder.file(self.id), OpenMode::CreateNew)?),
        };
        self.changed.sort_unstable();
        for positions in self.changed.chunk_by(|one, next| next - one <= GAP_BYTES_MAX) {
            let start = positions[0];
            let end = positions[positions.len() - 1] + SLOT_BYTES;
            file.write_at(&[IoSlice::new(&self.content[start..end])], start as u64)?;
        }
        Ok(())
    }

    /// Removes the file, at a clean stop. A log whose record still names it is marked at the next start.
    pub fn close(&mut self) {
        if self.file.take().is_some() {
            self.folder.remove(self.id);
        }
    }
}

fn encode(partition: PartitionId, (term, index): LogEnd) -> [u8; SLOT_BYTES] {
    let mut slot = [0; SLOT_BYTES];
    slot[..PARTITION_BYTES].copy_from_slice(&partition.to_bytes());
    slot[PARTITION_BYTES..][..8].copy_from_slice(&term.0.to_le_bytes());
    slot[PARTITION_BYTES + 8..][..8].copy_from_slice(&index.0.to_le_bytes());
    let sum = crc32fast::hash(&slot[..SUMMED_BYTES]);
    slot[SUMMED_BYTES..][..4].copy_from_slice(&sum.to_le_bytes());
    slot
}

fn decode(slot: &[u8; SLOT_BYTES]) -> Option<([u8; PARTITION_BYTES], LogEnd)> {
    let (partition, rest) = slot.split_first_chunk()?;
    let (term, rest) = rest.split_first_chunk()?;
    let (index, rest) = rest.split_first_chunk()?;
    let end = (Term(u64::from_le_bytes(*term)), Index(u64::from_le_bytes(*index)));
    rest.starts_with(&crc32fast::hash(&slot[..SUMMED_BYTES]).to_le_bytes()).then_some((*partition, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: PartitionId = PartitionId::CONTROL;

    #[test]
    fn no_slot_with_a_flipped_bit_is_believed() {
        let slot = encode(ID, (Term(7), Index(40)));
        assert_eq!(decode(&slot), Some((ID.to_bytes(), (Term(7), Index(40)))));
        assert_eq!(decode(&[0; SLOT_BYTES]), None);
        for bit in 0..(SUMMED_BYTES + 4) * 8 {
            let mut flipped = slot;
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&flipped), None, "bit {bit}");
        }
    }

    #[test]
    fn a_flush_writes_near_and_distant_slots_and_keeps_those_between() {
        let dir = tempfile::tempdir().unwrap();
        let mut ends = WrittenEnds::new(MemoryFolder { fs: Arc::new(DiskFs), path: dir.path().into() }, 1);
        let mut expected = BTreeMap::new();
        for (index, partitions) in (1..).zip([Vec::from_iter(0..300), vec![299, 3, 150, 0, 3, 300], vec![7]])
        {
            for partition in partitions {
                let id = PartitionId { partition, ..ID };
                ends.note(id, (Term(1), Index(index)));
                expected.insert(id.to_bytes(), (Term(1), Index(index)));
            }
            ends.flush().unwrap();
            assert_eq!(ends.folder.read(1), expected);
        }
    }

    #[test]
    fn a_truncation_does_not_lower_the_written_end() {
        let dir = tempfile::tempdir().unwrap();
        let folder = MemoryFolder { fs: Arc::new(DiskFs), path: dir.path().into() };
        let mut ends = WrittenEnds::new(folder, 1);
        for ((term, index), kept) in [((7, 40), (7, 40)), ((7, 30), (7, 40)), ((8, 31), (8, 31))] {
            ends.note(ID, (Term(term), Index(index)));
            ends.flush().unwrap();
            assert_eq!(ends.folder.read(1)[&ID.to_bytes()], (Term(kept.0), Index(kept.1)));
        }
    }
}
