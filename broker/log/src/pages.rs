//! Reads a file in windows, for scans: from the disk itself or through the cache. It notes blocks that cannot be read.

use std::io::{self, IoSlice};
use std::sync::Arc;

use super::{File, Pace};
use crate::limits::TORN_GAP_BYTES;

/// The smallest read, in bytes.
pub(super) const WINDOW_BYTES: usize = 1024 * 1024;

/// The size of a read if the whole window cannot be read at once.
const BLOCK_BYTES: usize = 4096;

static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// The source of the bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum From {
    /// The disk, past the cache: opening a log trusts nothing else.
    Disk,
    /// The cache: this process has synced the file, or read it from the disk before.
    Cache,
}

/// Reads a file in windows. A block that cannot be read counts as zeros, and is noted.
pub(super) struct Pages {
    file: Arc<dyn File>,
    from: From,
    length: u64,
    start: u64,
    window: Vec<u8>,
    verified: bool,
    unreadable: Vec<u64>,
    put_right: usize,
    renewed: usize,
    pace: Option<Arc<dyn Pace>>,
}

impl Pages {
    /// A reader for a whole file.
    pub(super) fn new(file: Arc<dyn File>, from: From) -> io::Result<Pages> {
        let length = file.len()?;
        let (window, unreadable) = (Vec::new(), Vec::new());
        let (verified, put_right, renewed, pace) = (true, 0, 0, None);
        Ok(Pages { file, from, length, start: 0, window, verified, unreadable, put_right, renewed, pace })
    }

    /// Waits for `pace` before each read.
    pub(super) fn paced(self, pace: &Arc<dyn Pace>) -> Pages {
        Pages { pace: Some(Arc::clone(pace)), ..self }
    }

    /// Reads nothing after `length`.
    pub(super) fn cut(mut self, length: u64) -> Pages {
        self.length = self.length.min(length);
        self
    }

    /// The file's length.
    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// Whether everything read came from the disk itself.
    pub(super) fn verified(&self) -> bool {
        self.verified
    }

    /// Whether bytes may be repaired: the log is being opened, so the file has no readers yet.
    pub(super) fn is_opening(&self) -> bool {
        self.from == From::Disk
    }

    /// Overwrites bytes that are wrong on the disk, durably.
    pub(super) fn put_right(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(&[IoSlice::new(bytes)], position)?;
        self.file.sync()?;
        self.window.clear();
        self.put_right += 1;
        Ok(())
    }

    /// How many frames were repaired.
    pub(super) fn count_put_right(&self) -> usize {
        self.put_right
    }

    /// Whether a block of the range could not be read.
    pub(super) fn is_unreadable(&self, position: u64, length: u64) -> bool {
        let end = position.saturating_add(length);
        self.unreadable.iter().any(|&block| block < end && position < block + BLOCK_BYTES as u64)
    }

    /// How many blocks were written again because only the cache still had them.
    pub(super) fn count_renewed(&self) -> usize {
        self.renewed
    }

    /// The blocks that could not be read so far.
    pub(super) fn unreadable(&self) -> &[u64] {
        &self.unreadable
    }

    /// At most the first `length` bytes of the file, and nothing beyond them: for files of which little else is read.
    pub(super) fn head(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let whole = self.length;
        self.length = whole.min(length as u64);
        let head = self.get(0, length).map(<[u8]>::to_vec);
        self.length = whole;
        head
    }

    /// Up to `length` bytes from `position` on; fewer only at the end of the file.
    pub(super) fn get(&mut self, position: u64, length: usize) -> io::Result<&[u8]> {
        let length =
            usize::try_from(self.length.saturating_sub(position)).map_or(length, |left| left.min(length));
        let end = position + length as u64;
        if position < self.start || end > self.start + self.window.len() as u64 {
            self.fill(position, length.max(WINDOW_BYTES))?;
        }
        let from = usize::try_from(position - self.start).unwrap_or(usize::MAX).min(self.window.len());
        let to = (from + length).min(self.window.len());
        Ok(&self.window[from..to])
    }

    /// The next position of `needle`, at or after `position`.
    pub(super) fn find(&mut self, needle: [u8; 4], position: u64) -> io::Result<Option<u64>> {
        let mut at = position;
        while at + 4 <= self.length {
            let window = self.get(at, WINDOW_BYTES)?;
            if window.len() < 4 {
                return Ok(None);
            }
            if let Some(found) = window.windows(4).position(|bytes| bytes == needle) {
                return Ok(Some(at + found as u64));
            }
            at += window.len() as u64 - 3;
        }
        Ok(None)
    }

    /// The end of the last byte, from `position` on, that is not zero. Reserved space that was never written to takes no time.
    /// The search ends after [`TORN_GAP_BYTES`] of other zeros.
    pub(super) fn end_of_rest(&mut self, position: u64) -> io::Result<u64> {
        let (mut end, mut at, mut zeros) = (position, position, 0);
        while zeros < TORN_GAP_BYTES
            && let Some(data) = self.file.next_data(at).filter(|data| *data < self.length)
        {
            let window = self.get(data, WINDOW_BYTES)?;
            let length = window.len().max(1) as u64;
            match last_byte(window) {
                Some(last) => (end, zeros) = (data + last as u64 + 1, length - last as u64 - 1),
                None => zeros += length,
            }
            at = data + length;
        }
        Ok(end)
    }

    fn fill(&mut self, position: u64, length: usize) -> io::Result<()> {
        let left = usize::try_from(self.length - position.min(self.length)).unwrap_or(usize::MAX);
        let length = length.min(left);
        self.start = position;
        self.window = match self.fetch(position, length) {
            Ok(window) => window,
            Err(error) if is_bad_sector(&error) => {
                if self.from == From::Disk {
                    self.renew(position, length)?;
                }
                self.fetch_blocks(position, length)?
            }
            Err(error) => return Err(error),
        };
        Ok(())
    }

    fn fetch(&mut self, position: u64, length: usize) -> io::Result<Vec<u8>> {
        if let Some(pace) = &self.pace {
            pace.before(length)?;
        }
        match self.from {
            From::Disk => {
                let (bytes, verified) = self.file.read_disk(position, length)?;
                self.verified &= verified;
                Ok(bytes)
            }
            From::Cache => {
                let mut bytes = vec![0; length];
                let read = self.file.read_at(&mut bytes, position)?;
                bytes.truncate(read);
                Ok(bytes)
            }
        }
    }

    /// Writes blocks again that the disk cannot read but the cache still has. After a failed write-back, ext4 refuses to read
    /// some blocks that were synced before, until they are written again or the file system is mounted again.
    ///
    /// # Errors
    /// The disk accepts no writes. At the next start the cache may still have the blocks.
    fn renew(&mut self, position: u64, length: usize) -> io::Result<()> {
        let block_bytes = BLOCK_BYTES as u64;
        let blocks = position / block_bytes..(position + length as u64).div_ceil(block_bytes);
        let is_refused =
            |at: &u64| self.file.read_disk(*at, BLOCK_BYTES).is_err_and(|error| is_bad_sector(&error));
        let refused: Vec<u64> = blocks.map(|block| block * block_bytes).filter(is_refused).collect();
        let before = self.renewed;
        for at in refused {
            let mut bytes = [0; BLOCK_BYTES];
            if let Ok(cached) = self.file.read_at(&mut bytes, at) {
                self.file.write_at(&[IoSlice::new(&bytes[..cached])], at)?;
                self.renewed += 1;
            }
        }
        // Not `sync_anew`: this failure would be that of the writes above, and a second sync would only hide it.
        if self.renewed > before { self.file.sync() } else { Ok(()) }
    }

    fn fetch_blocks(&mut self, position: u64, length: usize) -> io::Result<Vec<u8>> {
        let end = position + length as u64;
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            let at = position + bytes.len() as u64;
            // Blocks are aligned, so one bad sector costs one block.
            let next = (at / BLOCK_BYTES as u64 + 1) * BLOCK_BYTES as u64;
            let step = (next.min(end) - at) as usize;
            match self.fetch(at, step) {
                Ok(block) if block.is_empty() => break,
                Ok(block) => bytes.extend_from_slice(&block),
                Err(error) if is_bad_sector(&error) => {
                    let block = next - BLOCK_BYTES as u64;
                    if !self.unreadable.contains(&block) {
                        self.unreadable.push(block);
                    }
                    bytes.resize(bytes.len() + step, 0);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(bytes)
    }
}

/// The position of the last byte that is not zero. Megabytes of zeros follow the frames of a log, so whole blocks are compared
/// instead of single bytes.
fn last_byte(bytes: &[u8]) -> Option<usize> {
    let mut blocks = bytes.chunks(BLOCK_BYTES).enumerate().rev();
    let (at, block) = blocks.find(|(_, block)| *block != &ZEROS[..block.len()])?;
    block.iter().rposition(|&byte| byte != 0).map(|last| at * BLOCK_BYTES + last)
}

/// Overwrites whole blocks of a file with zeros, from a position on, durably.
pub(super) fn clear(file: &dyn File, blocks: &[u64], from: u64) -> io::Result<()> {
    let length = file.len()?;
    let blocks: Vec<u64> = blocks.iter().copied().filter(|&block| block >= from && block < length).collect();
    for &block in &blocks {
        let zeros = &[0; BLOCK_BYTES][..(length - block).min(BLOCK_BYTES as u64) as usize];
        file.write_at(&[IoSlice::new(zeros)], block)?;
    }
    if blocks.is_empty() { Ok(()) } else { file.sync() }
}

/// Syncs a file before it is read from the disk. The system reports a failed write-back only once, possibly to an earlier
/// process; then the disk shows what is missing.
pub(super) fn sync_anew(file: &dyn File) -> io::Result<()> {
    file.sync().or_else(|_| file.sync())
}

/// Whether the disk cannot read these bytes: `EIO` from a read, or `EFAULT` if a page of a map cannot be loaded. Any other
/// error is an error of the call.
pub(super) fn is_bad_sector(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let bad = [
        Errno::IO,
        Errno::FAULT,
        #[cfg(target_os = "linux")]
        Errno::HWPOISON,
    ]
    .map(Errno::raw_os_error);
    error.raw_os_error().is_some_and(|code| bad.contains(&code))
}
