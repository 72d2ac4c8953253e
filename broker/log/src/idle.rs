//! Frees the page tables and indexes that reads have left behind in an active segment. The file cache does that for the others.

use std::sync::Arc;

use super::{Map, Reader};
use crate::limits::SWEPT_SEGMENT_BYTES_MIN;

impl Reader {
    /// Must be called at regular intervals, by one thread that is not a shard.
    ///
    /// Returns a map that has been replaced. The caller should keep it for a moment: otherwise a shard that is still sending
    /// slices of it would have to unmap it.
    pub fn release_idle_memory(&self) -> Option<Arc<dyn Map>> {
        let segments = self.shared().segments();
        let active = &segments.active;
        if active.end() < SWEPT_SEGMENT_BYTES_MIN {
            return None;
        }
        active.indexes.pack_if_idle();
        active.map.sweep(&*active.file)
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Offset;

    use crate::LogConfig;
    use crate::limits::BUSY_MAP_SWEEPS_MAX;
    use crate::rig::{Rig, Script};

    /// A log whose active segment has 3 MB.
    fn filled() -> (Rig, Script) {
        let mut rig = Rig::new(LogConfig { segment_bytes: 16 << 20, segment_ms: i64::MAX });
        let mut script = Script::start();
        for _ in 0..100 {
            rig.append(&[script.sized(10_000)]);
        }
        rig.settle();
        (rig, script)
    }

    /// The memory that this process has mapped of the first segment, in KiB. Page tables are needed in proportion.
    fn resident_kib(rig: &Rig) -> u64 {
        let smaps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let path = rig.segment(1).canonicalize().unwrap();
        let mut total = 0;
        for map in smaps.split(path.to_str().unwrap()).skip(1) {
            let resident = map.lines().find_map(|line| line.strip_prefix("Rss:")).unwrap();
            total += resident.trim_end_matches("kB").trim().parse::<u64>().unwrap();
        }
        total
    }

    #[test]
    fn an_active_segment_that_is_no_longer_read_is_unmapped_and_packed() {
        let (mut rig, mut script) = filled();
        let reader = rig.log.reader();
        let offsets = rig.offsets();
        assert!(reader.release_idle_memory().is_none(), "it has just been read");
        assert!(resident_kib(&rig) > 2500 && !rig.log.active.contents.indexes.is_packed());
        assert!(reader.release_idle_memory().is_some());
        assert_eq!(resident_kib(&rig), 0);
        assert!(rig.log.active.contents.indexes.is_packed());
        assert!(reader.release_idle_memory().is_none(), "an unused map is kept");

        rig.append(&[script.sized(20_000), script.sized(20_000)]);
        assert_eq!(rig.offsets()[..100], offsets);
        let entries = rig.log.active.contents.indexes.read().0.entries().to_vec();
        assert!(entries.len() > 50 && entries.is_sorted_by_key(|entry| entry.position));
    }

    #[test]
    fn a_reader_of_the_tail_does_not_keep_the_page_tables_of_a_replay() {
        let (rig, _) = filled();
        let reader = rig.log.reader();
        let held = reader.read(Offset(0), Offset(3), 1, true).unwrap().batches;
        let copy = held[0].to_vec();
        let mut replaced = 0;
        for _ in 0..2 * BUSY_MAP_SWEEPS_MAX {
            reader.read(Offset(297), Offset(300), 1, false).unwrap();
            replaced += reader.release_idle_memory().iter().count();
        }
        assert_eq!(replaced, 2);
        assert_eq!(held[0], copy);
    }
}
