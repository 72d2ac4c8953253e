//! A log at rest that the disk damages.

use std::path::Path;

use bytes::Bytes;
use caudal_broker::ids::{Index, Offset};
use caudal_broker::log::{Disk, Entry, Fs, OffsetRange, ReadError, Recovered, SegmentFacts, paths};
use caudal_harness::lying_fs::ROOT;

use super::entries::stored;
use super::world::{PARTITION, World};

/// What cannot be read when one sector of it cannot.
const BLOCK_BYTES: u64 = 4096;

/// Where the frames of a segment begin.
const FRAMES_AT: u64 = 4096;

/// The header of a frame, and what it knows of a batch.
const KNOWN_BYTES: u64 = 72 + 21;

/// What a reader finds in a whole log.
struct Findings {
    batches: Vec<Bytes>,
    damaged: Vec<OffsetRange>,
}

fn read_all(recovered: &Recovered, end: Offset) -> Findings {
    let reader = recovered.log.reader();
    let mut found = Findings { batches: Vec::new(), damaged: Vec::new() };
    let mut at = Offset(0);
    while at < end {
        match reader.read(at, end, 1, true) {
            Ok(read) => {
                found.batches.extend(read.batches);
                at = read.next_offset;
            }
            Err(ReadError::Damaged { first, last }) => {
                found.damaged.push(OffsetRange { first, last });
                at = Offset(last.0 + 1);
            }
            Err(error) => panic!("{error}"),
        }
    }
    found
}

impl World {
    /// Flips a byte of a frame at rest and looks what comes of it; says whether it cost the entry.
    pub(crate) fn flip_and_check(&mut self) -> bool {
        let (facts, position) = self.place();
        let path = paths::segment_path(&self.folder(), facts.sequence);
        let mask = 1 << self.draw(8);
        self.stop();
        self.disk_of_test().flip(&path, position, mask).expect("a file");
        if self.draw(2) == 0 {
            // There is one for sealed segments only.
            self.disk_of_test().remove_file(&paths::index_path(&self.folder(), facts.sequence)).ok();
        }
        let (entry, inside) = self.entries_within(&facts, position, position + 1).remove(0);
        let recovered = self.open_damaged().expect("damage is no error");
        assert!(!recovered.lost_end);
        assert_eq!(recovered.last_index, self.last().0);
        let goes_on = recovered.entry_ends.last().expect("the last entry ends somewhere");
        assert_eq!((goes_on.next_offset, goes_on.append_time), (self.last().1, self.last().2));
        let end = self.last().1;
        let found = read_all(&recovered, end);
        if found.damaged.is_empty() {
            assert!(inside < KNOWN_BYTES || entry.count == 0, "what a producer wrote is not guessed");
            assert_eq!(found.batches, self.batches_but(&[], end));
            return false;
        }
        // Without its header nothing tells the entry's offsets from those that were given up around it.
        let before = self.entry(entry.index.prev()).map_or(Offset(0), Entry::next_offset);
        let behind = self.entry(entry.index.next()).map_or(entry.next_offset(), |next| next.base_offset);
        for range in &found.damaged {
            assert!(before <= range.first && range.last < behind, "{range:?} is not in {before}..{behind}");
        }
        assert_eq!(found.batches, self.batches_but(&[entry.index], end), "everything else is served");
        true
    }

    /// Two segment files of a log at rest change places, or one gets a name that is no segment's; everything is found.
    pub(crate) fn misname_and_check(&mut self) {
        let sequences: Vec<u64> = self.segments().iter().map(|facts| facts.sequence).collect();
        let [one, other] = [0, 1].map(|_| sequences[self.draw(sequences.len() as u64) as usize]);
        self.stop();
        let folder = self.folder();
        let (first, second, between) =
            (paths::segment_path(&folder, one), paths::segment_path(&folder, other), folder.join("between"));
        let fs = self.disk_of_test();
        fs.rename(&first, &between).expect("a file");
        if one != other {
            fs.rename(&second, &first).expect("a file");
            fs.rename(&between, &second).expect("a file");
        }
        fs.sync_dir(&folder).expect("a folder");
        let recovered = self.open_damaged().expect("names are no error");
        assert!(!recovered.lost_end && recovered.holes.is_empty(), "{one} and {other} of {sequences:?}");
        let end = self.last().1;
        assert_eq!(read_all(&recovered, end).batches, self.batches_but(&[], end));
    }

    /// Makes a block of frames at rest unreadable and looks what comes of it; says whether the log opened whole.
    pub(crate) fn lose_block_and_check(&mut self) -> bool {
        let (facts, position) = self.place();
        let path = paths::segment_path(&self.folder(), facts.sequence);
        let start = position / BLOCK_BYTES * BLOCK_BYTES;
        self.stop();
        self.disk_of_test().make_unreadable(&path, start, start + BLOCK_BYTES).expect("a file");
        let hit = self.entries_within(&facts, start, start + BLOCK_BYTES);
        let hit: Vec<Index> = hit.into_iter().map(|(entry, _)| entry.index).collect();
        let at_end = hit.last() == Some(&self.last().0);
        let recovered = self.open_damaged().expect("what cannot be read is damage");
        let end = if recovered.lost_end { recovered.next_offset } else { self.last().1 };
        assert!(at_end || !recovered.lost_end);
        let found = read_all(&recovered, end);
        assert_eq!(found.batches, self.batches_but(&hit, end), "everything else is served");
        !recovered.lost_end
    }

    /// The disk does not give what lies after the durable mark, from some block on, and then it does again.
    pub(crate) fn lose_new_end_and_check(&mut self) {
        let newest = *self.segments().last().expect("there is one");
        self.stop();
        let meta = self.open_meta().expect("the meta log opens");
        let record = meta.partitions()[&PARTITION].clone();
        drop(meta);
        let frames = self.entries_within(&newest, FRAMES_AT, u64::MAX);
        let bytes = |(entry, _): &(Entry, u64)| 72 + entry.payload.len() as u64;
        let known = frames.iter().take_while(|(entry, _)| entry.index.0 <= record.durable_index);
        let start = (FRAMES_AT + known.map(bytes).sum::<u64>()).next_multiple_of(BLOCK_BYTES);
        let path = paths::segment_path(&self.folder(), newest.sequence);
        self.disk_of_test().make_unreadable(&path, start, newest.bytes + 2 * BLOCK_BYTES).expect("a file");
        let last = self.entries_within(&newest, start, u64::MAX)[0].0.index.prev();
        for _ in 0..2 {
            let recovered = self.open_damaged().expect("what cannot be read is damage");
            assert_eq!((recovered.last_index, recovered.lost_end), (last, true));
        }
        self.disk_of_test().make_readable(&path).expect("a file");
        let recovered = self.open_damaged().expect("all is well");
        assert_eq!(
            (recovered.last_index, recovered.lost_end),
            (self.last().0, false),
            "nothing was written over it"
        );
    }

    /// A place among the frames of the log.
    fn place(&mut self) -> (SegmentFacts, u64) {
        let mut facts = self.segments();
        facts.retain(|facts| facts.bytes > 0);
        let facts = facts[self.draw(facts.len() as u64) as usize];
        (facts, FRAMES_AT + self.draw(facts.bytes))
    }

    pub(super) fn folder(&self) -> std::path::PathBuf {
        paths::partition_dir(Path::new(ROOT), PARTITION, 1)
    }

    fn open_damaged(&self) -> Result<Recovered, Option<String>> {
        let meta = self.open_meta().expect("the meta log opens");
        self.open(&Disk::new(self.shared_fs(), ROOT.into(), meta))
    }

    /// The entries of a segment whose frames have bytes in a range of its file, and where in the first the range begins.
    fn entries_within(&self, facts: &SegmentFacts, from: u64, to: u64) -> Vec<(Entry, u64)> {
        let (mut at, mut index) = (FRAMES_AT, facts.first_index);
        let mut within = Vec::new();
        while index <= facts.last_index && at < to {
            let entry = self.entry(index).expect("an entry of the segment");
            let end = at + 72 + entry.payload.len() as u64;
            if end > from {
                within.push((entry.clone(), from.saturating_sub(at)));
            }
            (at, index) = (end, index.next());
        }
        within
    }

    /// All batches below `end` as they are stored, but for some entries.
    fn batches_but(&self, without: &[Index], end: Offset) -> Vec<Bytes> {
        let batches = self.history().iter().filter(|entry| entry.count > 0 && entry.next_offset() <= end);
        batches.filter(|entry| !without.contains(&entry.index)).map(|entry| stored(entry).payload).collect()
    }
}
