//! Removes bytes from the page cache that the disk does not have, as after a failed sync.

use std::io;
use std::num::NonZero;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::io::Errno;

use super::{DIRECT_ALIGNMENT, DiskFile, full, read_full};
use crate::{File, platform};

impl DiskFile {
    /// Afterwards the cache has the disk's bytes for these blocks, or none.
    pub(super) fn discard_cached(&self, blocks: Range<u64>) -> io::Result<()> {
        let Some(length) = NonZero::new(blocks.end - blocks.start) else { return Ok(()) };
        let remaining = match platform::evict(&self.file, blocks.start, Some(length)) {
            // These pages must not be evicted: they may have the only readable copy of a neighbouring block.
            Ok(()) => partial_pages(blocks, rustix::param::page_size() as u64),
            Err(_) => [blocks, 0..0],
        };
        for range in remaining {
            if !range.is_empty()
                && let Some(on_disk) = self.read_direct(range.start, (range.end - range.start) as usize)?
            {
                self.overwrite_cached(range.start, &on_disk)?;
            }
        }
        Ok(())
    }

    /// Writes the blocks for which the cache has other bytes than the disk. Normally there are none.
    fn overwrite_cached(&self, start: u64, on_disk: &[u8]) -> io::Result<()> {
        let mut buffer = [0; DIRECT_ALIGNMENT];
        let mut has_written = false;
        for (position, block) in (start..).step_by(DIRECT_ALIGNMENT).zip(on_disk.chunks(DIRECT_ALIGNMENT)) {
            let cached = &mut buffer[..block.len()];
            // A page that cannot be read is not cached.
            if read_full(&self.file, cached, position).is_err() || cached == block {
                continue;
            }
            match self.file.write_all_at(block, position) {
                // The file is open only for reading, so this caller cannot write the stale bytes back.
                Err(error) if Errno::from_io_error(&error) == Some(Errno::BADF) => return Ok(()),
                written => written.map_err(full)?,
            }
            has_written = true;
        }
        // The kernel may write the whole page, and the next direct read must return only durable bytes.
        if has_written { self.sync() } else { Ok(()) }
    }
}

/// The parts of a range before and after its whole pages.
fn partial_pages(range: Range<u64>, page_bytes: u64) -> [Range<u64>; 2] {
    let whole_start = range.start.next_multiple_of(page_bytes).min(range.end);
    let whole_end = (range.end - range.end % page_bytes).max(whole_start);
    [range.start..whole_start, whole_end..range.end]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OpenMode;

    #[test]
    fn exactly_the_bytes_outside_whole_pages_remain_after_an_eviction() {
        for page in [1, 4, 16] {
            for start in 0..40 {
                for end in start..40 {
                    let is_partial = |at: &u64| at / page * page < start || (at / page + 1) * page > end;
                    let remaining = partial_pages(start..end, page).into_iter().flatten();
                    assert!(remaining.eq((start..end).filter(is_partial)), "{start}..{end}, pages of {page}");
                }
            }
        }
    }

    #[test]
    fn stale_blocks_are_overwritten_unless_the_file_is_read_only() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let cached = vec![7; 3 * DIRECT_ALIGNMENT + 10];
        std::fs::write(&file, &cached).unwrap();
        let mut on_disk = cached.clone();
        on_disk[2 * DIRECT_ALIGNMENT + 5..].fill(0);
        for (mode, expected) in [(OpenMode::Read, &cached), (OpenMode::ReadWrite, &on_disk)] {
            let opened = DiskFile::open(file.path(), mode).unwrap();
            opened.overwrite_cached(DIRECT_ALIGNMENT as u64, &on_disk[DIRECT_ALIGNMENT..]).unwrap();
            assert!(std::fs::read(&file).unwrap() == *expected, "{mode:?}");
        }
    }
}
