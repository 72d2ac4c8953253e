//! The file of a run: an immutable B+ tree of entries. `docs/internals/on-disk-format.md` describes it.
//!
//! Files are never synced. Each block has a checksum that depends on its file and position, so a crash can only cause an error.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use caudal_broker_fs::File;
use prost::Message;

use crate::entry::{Entry, Neighbours};
use crate::limits::MERGE_BLOCKS;
use crate::summary::Summary;

const MAGIC: [u8; 8] = *b"CAUDKEY1";
/// The magic, and the length and the checksum of the summary.
const PREFIX_BYTES: usize = 16;
const SUMMARY_BYTES_MAX: usize = 1 << 20;
const BLOCK_BYTES: usize = 4096;
const BLOCK_ENTRIES: usize = 255;
const CHECKED_BYTES: usize = BLOCK_BYTES - 4;

/// The leaves, or the first entries of the blocks of the level below.
#[derive(Clone, Copy)]
struct Level {
    first_block: u64,
    entries: u64,
}

/// Where the blocks of a file are. It follows from the summary.
#[derive(Clone)]
pub(crate) struct Layout {
    /// The checksum of the summary.
    seed: u32,
    /// From the leaves to the root, which is one block.
    levels: Vec<Level>,
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn read_exact(file: &dyn File, buffer: &mut [u8], position: u64) -> io::Result<()> {
    if file.read_at(buffer, position)? < buffer.len() {
        return Err(invalid("the file is truncated"));
    }
    Ok(())
}

impl Layout {
    fn new(encoded_summary: &[u8], entries: u64) -> Layout {
        let first_block = (PREFIX_BYTES + encoded_summary.len()).div_ceil(BLOCK_BYTES) as u64;
        let above = |level: &Level| {
            let blocks = level.entries.div_ceil(BLOCK_ENTRIES as u64);
            (blocks > 1).then_some(Level { first_block: level.first_block + blocks, entries: blocks })
        };
        let levels = std::iter::successors(Some(Level { first_block, entries }), above).collect();
        Layout { seed: crc32fast::hash(encoded_summary), levels }
    }

    /// Reads the header of a file, and checks that the file has its full length.
    pub(crate) fn read(file: &dyn File) -> io::Result<(Summary, Layout)> {
        let mut prefix = [0; PREFIX_BYTES];
        read_exact(file, &mut prefix, 0)?;
        let mut fields = prefix.strip_prefix(&MAGIC).ok_or_else(|| invalid("the format is unknown"))?;
        let length = fields.get_u32_le() as usize;
        let checksum = fields.get_u32_le();

        let mut encoded = vec![0; length.min(SUMMARY_BYTES_MAX)];
        read_exact(file, &mut encoded, PREFIX_BYTES as u64)?;
        let summary = Summary::decode(&encoded[..])?;
        let layout = Layout::new(&encoded, summary.entries);
        if layout.seed != checksum || file.len()? != layout.file_bytes() {
            return Err(invalid("the file does not match its header"));
        }
        Ok((summary, layout))
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        let root = self.levels[self.levels.len() - 1];
        (root.first_block + root.entries.min(1)) * BLOCK_BYTES as u64
    }

    fn checksum(&self, number: u64, block: &[u8]) -> [u8; 4] {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.seed ^ number as u32);
        hasher.update(&block[..CHECKED_BYTES]);
        hasher.finalize().to_le_bytes()
    }

    /// The entries of a level's block, once it is verified.
    fn entries<'a>(&self, level: Level, at: u64, block: &'a [u8]) -> io::Result<&'a [[u8; Entry::BYTES]]> {
        if block[CHECKED_BYTES..] != self.checksum(level.first_block + at, block) {
            return Err(invalid("a block has a wrong checksum"));
        }
        let count = (level.entries - at * BLOCK_ENTRIES as u64).min(BLOCK_ENTRIES as u64);
        Ok(&block.as_chunks().0[..count as usize])
    }

    /// The entries of some consecutive blocks of a level, as far as it has them.
    fn read_blocks(&self, file: &dyn File, level: Level, blocks: Range<u64>) -> io::Result<Vec<Entry>> {
        let end = blocks.end.min(level.entries.div_ceil(BLOCK_ENTRIES as u64)).max(blocks.start);
        let mut bytes = vec![0; (end - blocks.start) as usize * BLOCK_BYTES];
        read_exact(file, &mut bytes, (level.first_block + blocks.start) * BLOCK_BYTES as u64)?;

        let mut entries = Vec::with_capacity(bytes.len() / Entry::BYTES);
        for (at, block) in blocks.zip(bytes.chunks_exact(BLOCK_BYTES)) {
            entries.extend(self.entries(level, at, block)?.iter().map(Entry::from_bytes));
        }
        Ok(entries)
    }
}

/// An open file. Only its root is in memory.
pub(crate) struct Table {
    file: Arc<dyn File>,
    layout: Layout,
    root: Vec<Entry>,
}

impl Table {
    pub(crate) fn open(file: Arc<dyn File>, layout: Layout) -> io::Result<Table> {
        let root = layout.read_blocks(&*file, layout.levels[layout.levels.len() - 1], 0..1)?;
        Ok(Table { file, layout, root })
    }

    pub(crate) fn neighbours(&self, position: Entry) -> io::Result<Neighbours> {
        let mut found = Neighbours::among(&self.root, position);
        let Some(child) = self.root.partition_point(|entry| *entry < position).checked_sub(1) else {
            return Ok(found);
        };

        let mut at = child as u64;
        let mut block = [0; BLOCK_BYTES];
        for level in self.layout.levels.iter().rev().skip(1) {
            read_exact(&*self.file, &mut block, (level.first_block + at) * BLOCK_BYTES as u64)?;
            let entries = self.layout.entries(*level, at, &block)?;
            let count = entries.partition_point(|entry| Entry::from_bytes(entry) < position);
            let last = count.checked_sub(1).ok_or_else(|| invalid("a block contradicts its parent"))?;

            // If this block has no later entry, the first one of the next block is known from a level above.
            found.from = entries.get(count).map(Entry::from_bytes).or(found.from);
            found.before = Some(Entry::from_bytes(&entries[last]));
            at = at * BLOCK_ENTRIES as u64 + last as u64;
        }
        Ok(found)
    }

    /// One of the consecutive parts of all entries; empty after the last one.
    pub(crate) fn part(&self, number: u64) -> io::Result<Vec<Entry>> {
        let first = number * MERGE_BLOCKS as u64;
        self.layout.read_blocks(&*self.file, self.layout.levels[0], first..first + MERGE_BLOCKS as u64)
    }
}

/// Writes a file from its sorted entries.
pub(crate) struct TableWriter {
    file: Arc<dyn File>,
    layout: Layout,
    next_block: u64,
    /// The entries of the current level that are not written yet.
    pending: Vec<Entry>,
    /// The entries of the next level.
    firsts: Vec<Entry>,
}

impl TableWriter {
    pub(crate) fn begin(file: Arc<dyn File>, summary: &Summary) -> io::Result<TableWriter> {
        let encoded = summary.encode_to_vec();
        let layout = Layout::new(&encoded, summary.entries);
        let next_block = layout.levels[0].first_block;

        let mut header = MAGIC.to_vec();
        header.put_u32_le(encoded.len() as u32);
        header.put_u32_le(layout.seed);
        header.extend(encoded);
        header.resize(next_block as usize * BLOCK_BYTES, 0);
        file.write_at(&[IoSlice::new(&header)], 0)?;
        Ok(TableWriter { file, layout, next_block, pending: Vec::new(), firsts: Vec::new() })
    }

    pub(crate) fn push(&mut self, entries: &[Entry]) -> io::Result<()> {
        self.pending.extend_from_slice(entries);
        if self.pending.len() < MERGE_BLOCKS * BLOCK_ENTRIES {
            return Ok(());
        }
        self.write(self.pending.len() / BLOCK_ENTRIES * BLOCK_ENTRIES)
    }

    pub(crate) fn finish(mut self) -> io::Result<Layout> {
        for _ in 0..self.layout.levels.len() {
            self.write(self.pending.len())?;
            self.pending = std::mem::take(&mut self.firsts);
        }
        Ok(self.layout)
    }

    /// Writes the first `count` pending entries.
    fn write(&mut self, count: usize) -> io::Result<()> {
        let position = self.next_block * BLOCK_BYTES as u64;
        let mut bytes = vec![0; count.div_ceil(BLOCK_ENTRIES) * BLOCK_BYTES];
        let blocks = bytes.chunks_exact_mut(BLOCK_BYTES);
        for (entries, block) in self.pending[..count].chunks(BLOCK_ENTRIES).zip(blocks) {
            for (entry, slot) in entries.iter().zip(block.as_chunks_mut().0) {
                *slot = entry.to_bytes();
            }
            let checksum = self.layout.checksum(self.next_block, block);
            block[CHECKED_BYTES..].copy_from_slice(&checksum);
            self.firsts.push(entries[0]);
            self.next_block += 1;
        }

        self.pending.drain(..count);
        if bytes.is_empty() { Ok(()) } else { self.file.write_at(&[IoSlice::new(&bytes)], position) }
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_fs::{DiskFs, Fs, OpenMode};
    use proptest::prelude::*;

    use super::*;

    /// Entries at the even offsets, 7 for each hash.
    fn written(count: i64) -> (Arc<dyn File>, Vec<Entry>) {
        let directory = tempfile::tempdir().unwrap();
        let file = DiskFs.open(&directory.path().join("file"), OpenMode::CreateNew).unwrap();
        let entries: Vec<_> = (0..count).map(|n| Entry::new(n as u64 / 7, 2 * n + 2)).collect();
        let summary = Summary { entries: count as u64, ..Summary::default() };
        let mut writer = TableWriter::begin(Arc::clone(&file), &summary).unwrap();
        entries.chunks(1000).for_each(|part| writer.push(part).unwrap());
        writer.finish().unwrap();
        (file, entries)
    }

    fn open(file: &Arc<dyn File>) -> io::Result<Table> {
        Table::open(Arc::clone(file), Layout::read(&**file)?.1)
    }

    #[test]
    fn a_file_of_any_height_has_the_neighbours_that_its_entries_have() {
        for count in [0, 1, 255, 256, 255 * 255, 255 * 255 + 1] {
            let (file, entries) = written(count);
            let table = open(&file).unwrap();
            let parts = (0..).map(|number| table.part(number).unwrap()).take_while(|part| !part.is_empty());
            assert_eq!(parts.flatten().collect::<Vec<_>>(), entries);

            // The first and last entries of blocks, and the positions next to them.
            for n in (0..=count).filter(|n| n % 255 == 0 || *n >= count - 1) {
                for position in (0..4).map(|step| Entry::new(n as u64 / 7, 2 * n + step)) {
                    assert_eq!(table.neighbours(position).unwrap(), Neighbours::among(&entries, position));
                }
            }
        }
    }

    proptest! {
        #[test]
        fn a_changed_file_gives_the_right_answer_or_an_error(at in 0..5 * BLOCK_BYTES as u64, byte: u8, truncates: bool) {
            let (file, entries) = written(600);
            match truncates {
                true => file.set_len(at).unwrap(),
                // Half of the cases change the header.
                false => file.write_at(&[IoSlice::new(&[byte])], if at % 2 == 0 { at } else { at % 30 }).unwrap(),
            }

            let Ok(table) = open(&file) else { return Ok(()) };
            prop_assert!(!truncates);
            for position in entries.iter().copied() {
                if let Ok(found) = table.neighbours(position) {
                    prop_assert_eq!(found, Neighbours::among(&entries, position));
                }
            }
        }
    }
}
