//! Reads of a log whose file was evicted from the page cache.

use std::num::NonZero;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset};
use caudal_test_features::directory_on_disk;
use parking_lot::Mutex;
use rustix::fs::Advice;

use super::{Loader, Uncached, UncachedBlock};
use crate::limits::{FRESH_TAIL_MS, LOAD_BLOCK_BYTES};
use crate::rig::{FIRST, Rig, Script};
use crate::{Entry, LogConfig, ReadLimit, Visibility};

const MIB: usize = 1024 * 1024;

/// About 7 MB in the active segment, which nothing has read yet.
fn written() -> (Rig, Vec<Entry>) {
    let mut rig =
        Rig::new_in(&directory_on_disk(), LogConfig { segment_bytes: 16 << 20, segment_ms: i64::MAX });
    let mut script = Script::start();
    let entries = Vec::from_iter((0..700).map(|_| script.sized(3300)));
    rig.append(&entries);
    rig.settle();
    (rig, entries)
}

/// Evicts the segment's first bytes, or all of them.
fn evict(rig: &Rig, bytes: Option<u64>) {
    let reader = rig.log.reader();
    let file = std::fs::File::open(rig.segment(reader.newest_segment())).unwrap();
    rustix::fs::fadvise(&file, 0, bytes.and_then(NonZero::new), Advice::DontNeed).unwrap();
    assert!(uncached_bytes(rig) > 0, "nothing was evicted");
}

fn uncached_bytes(rig: &Rig) -> usize {
    let view = rig.log.reader().shared.segments().live();
    view.map.uncached_bytes(0, view.end as usize)
}

fn load(blocks: &[UncachedBlock]) -> usize {
    for block in blocks {
        assert_eq!(
            block.position / LOAD_BLOCK_BYTES,
            (block.position + block.length as u64 - 1) / LOAD_BLOCK_BYTES
        );
        block.map.load(block.position, block.length).unwrap();
    }
    blocks.iter().map(|block| block.uncached_bytes).sum()
}

#[test]
fn a_shard_reads_an_old_tail_only_while_it_is_cached() {
    let (rig, entries) = written();
    let reader = rig.log.reader();
    let later_ms = entries[699].append_time + FRESH_TAIL_MS as i64;
    let range = |entry: usize| (entries[entry].base_offset, reader.written_end());
    let read = |entry| reader.read_tail(range(entry), ReadLimit::About(100_000), Visibility::ALL, later_ms);
    // If pages are larger than the file system's blocks, a partly written page counts as cached only once it is loaded.
    let view = reader.shared.segments().live();
    view.map.populate(view.end - 1, 1).unwrap();
    evict(&rig, Some(4 * MIB as u64));
    let evicted = uncached_bytes(&rig);
    assert!(read(100).is_none() && reader.record_in_tail(range(100), later_ms).is_none());
    assert_eq!(uncached_bytes(&rig), evicted, "the attempts have read nothing");
    assert_eq!(read(690).unwrap().unwrap().batches.len(), 10);
    assert_eq!(reader.record_in_tail(range(690), later_ms).unwrap().unwrap().unwrap().0, range(690).0);
    assert_eq!(reader.damage(), []);
}

#[test]
fn a_read_touches_only_the_blocks_that_were_named_for_it() {
    let (rig, entries) = written();
    let reader = rig.log.reader();
    let (from, end) = (entries[100].base_offset, reader.written_end());
    let cached = reader.uncached(from, MIB);
    assert!(cached.needed.is_empty() && cached.ahead.is_empty() && cached.until.is_none());
    evict(&rig, None);
    let uncached = reader.uncached(from, MIB);
    assert!((MIB..2 * MIB).contains(&load(&uncached.needed)) && !uncached.is_tail);
    let left = uncached_bytes(&rig);
    let read = reader.read(from, uncached.until.unwrap(), MIB, true).unwrap();
    assert!(read.bytes >= MIB);
    assert_eq!(uncached_bytes(&rig), left);

    // The next read finds its blocks among those that were read ahead.
    assert!((MIB..3 * MIB).contains(&load(&uncached.ahead)));
    assert!(reader.uncached(read.next_offset, MIB).needed.is_empty());

    let tail = reader.uncached(Offset(end.0 - 1), MIB);
    assert!(tail.is_tail && tail.ahead.is_empty() && (1..100_000).contains(&load(&tail.needed)));
}

#[test]
fn entries_and_scans_are_loaded_in_advance_too() {
    #[derive(Default)]
    struct Counting(Mutex<usize>);

    impl Loader for Counting {
        fn load(&self, uncached: Uncached) {
            *self.0.lock() += load(&uncached.needed);
        }
    }

    let (rig, entries) = written();
    evict(&rig, None);
    let loader = Arc::new(Counting::default());
    let reader = rig.log.reader().with_loader(Arc::clone(&loader) as Arc<dyn Loader>);
    let before = uncached_bytes(&rig);
    let loaded = load(&reader.uncached_entries(Index(FIRST + 10), MIB / 2).needed);
    assert!(!reader.entries(Index(FIRST + 10), Index(FIRST + 700), MIB / 2).unwrap().is_empty());
    assert!(reader.scan(entries[300].base_offset, reader.written_end(), MIB).unwrap().bytes >= MIB);
    assert!(
        !reader
            .export((entries[500].base_offset, reader.written_end()), MIB, false)
            .unwrap()
            .batches
            .is_empty()
    );
    assert_eq!(before - uncached_bytes(&rig), loaded + *loader.0.lock());
}
