//! The real file system.

mod mirror;
mod stale_cache;
mod writeback;

use std::fs;
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{CWD, FlockOperation, RenameFlags};

use self::mirror::MirroredFile;
use self::writeback::Writeback;
use super::mmap::FileMap;
use super::{File, FileCache, Fs, Map, OpenMode, platform};

/// The most slices that one `pwritev` takes on Linux.
const SLICES_MAX: usize = 1024;

/// The alignment of direct reads. A page may be larger.
const DIRECT_ALIGNMENT: usize = 4096;

/// The largest direct read, in bytes.
const DIRECT_CHUNK: usize = 1024 * 1024;

/// Files up to this size are compared with the cache after a direct read.
const COMPARED_BYTES_MAX: usize = 64 * 1024;

/// The unit in which the system counts the blocks of a file.
const BLOCK_BYTES: u64 = 512;

/// How many files are synced at once: a disk with a queue handles them together.
const PARALLEL_SYNCS: usize = 8;

/// The file system of this machine.
#[derive(Debug, Default, Clone, Copy)]
pub struct DiskFs;

impl Fs for DiskFs {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(MirroredFile::new(with_descriptor(|| DiskFile::open(path, mode))?)))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path).map_err(full)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in with_descriptor(|| fs::read_dir(path))? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to).map_err(full)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        Ok(rustix::fs::renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        match fs::remove_dir(path) {
            // A topic that was moved to another disk, with a link in its place.
            Err(error) if error.kind() == io::ErrorKind::NotADirectory && path.is_symlink() => {
                fs::remove_dir(fs::canonicalize(path)?)?;
                fs::remove_file(path)
            }
            removed => removed,
        }
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        with_descriptor(|| fs::File::open(path))?.sync_all().map_err(full)
    }

    fn parallel_syncs(&self) -> usize {
        PARALLEL_SYNCS
    }
}

/// Whether the process or the system has reached its limit of open files.
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(
        rustix::io::Errno::from_io_error(error),
        Some(rustix::io::Errno::MFILE | rustix::io::Errno::NFILE)
    )
}

/// Opens something, if necessary with a descriptor that the file cache gives up.
fn with_descriptor<T>(open: impl Fn() -> io::Result<T>) -> io::Result<T> {
    match open() {
        Err(error) if is_out_of_descriptors(&error) => {
            FileCache::of_process().give_up_descriptors();
            open()
        }
        opened => opened,
    }
}

/// Turns off copy-on-write on btrfs. With it, a change is written to another place, so reserved space would be of no use on a
/// full disk. btrfs then has no checksums for the file, but each frame has its own. Other file systems refuse this, and do not
/// need it.
fn write_in_place(file: &fs::File) {
    let _ = platform::disable_copy_on_write(file);
}

struct DiskFile {
    file: Arc<fs::File>,
    path: PathBuf,
    /// For reads past the cache, if they were asked for and the file system can do them.
    direct: Option<fs::File>,
    writeback: Writeback,
}

impl File for DiskFile {
    fn write_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        write_all(slices, position, |rest, at| Ok(rustix::io::pwritev(&self.file, rest, at)?))
            .map_err(full)?;
        self.writeback.wrote(&self.file, slices.iter().map(|slice| slice.len() as u64).sum());
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if let Some(direct) = &self.direct
            && let Some(bytes) = read_aligned(position, buffer.len(), |pages, at| direct.read_at(pages, at))?
        {
            buffer[..bytes.len()].copy_from_slice(&bytes);
            return Ok(bytes.len());
        }
        read_full(&self.file, buffer, position)
    }

    fn read_disk(&self, position: u64, length: usize) -> io::Result<(Vec<u8>, bool)> {
        let size = self.len()?;
        let length = size.saturating_sub(position).min(length as u64) as usize;
        // If this fails, the cache may be the only place that has the bytes.
        if let Some(bytes) = self.read_direct(position, length)? {
            let is_cached = bytes.len() as u64 == size && self.cache_agrees(&bytes);
            if length > 0 && !is_cached {
                let start = position - position % DIRECT_ALIGNMENT as u64;
                let end = (position + length as u64).next_multiple_of(DIRECT_ALIGNMENT as u64);
                self.discard_cached(start..end)?;
            }
            return Ok((bytes, true));
        }
        let _ = platform::evict(&self.file, 0, None);
        // The kernel may ignore the advice, and nothing tells whether it did: the bytes count as unverified.
        let mut bytes = vec![0; length];
        let read = read_full(&self.file, &mut bytes, position)?;
        bytes.truncate(read);
        Ok((bytes, false))
    }

    fn sync(&self) -> io::Result<()> {
        self.writeback.reset();
        // On macOS the standard library uses `F_FULLFSYNC`. A plain `fsync` would not flush the disk's cache there.
        self.file.sync_data().map_err(full)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        let before = self.len()?;
        if length == 0 {
            return Ok(());
        }
        let room = match platform::allocate(&self.file, length) {
            // No file can have a larger length, and zeros would fill the disk.
            Err(error) if platform::is_unsupported(&error) && i64::try_from(length).is_ok() => {
                self.write_zeros(before, length)
            }
            other => other,
        };
        if room.is_err() {
            // A part may have been taken. It is given back, so that a refusal changes nothing.
            self.file.set_len(before)?;
        }
        room.map_err(full)
    }

    fn keep_room(&self) {
        let Ok(facts) = self.file.metadata() else { return };
        // Only XFS handles shared blocks here, and it fills holes too. If it has no space for that, a later write reports it.
        let has_holes =
            platform::unshare(&self.file, facts.len()).is_err() && facts.blocks() * BLOCK_BYTES < facts.len();
        if has_holes {
            let _ = platform::allocate(&self.file, facts.len());
        }
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        platform::next_data(&self.file, position).unwrap_or(Some(position))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length).map_err(full)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn links(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.nlink())
    }

    fn map(&self, length: u64) -> io::Result<Arc<dyn Map>> {
        Ok(Arc::new(FileMap::new(&self.file, length)?))
    }
}

impl DiskFile {
    fn open(path: &Path, mode: OpenMode) -> io::Result<DiskFile> {
        let mut options = fs::OpenOptions::new();
        let writes = matches!(mode, OpenMode::CreateNew | OpenMode::ReadWrite | OpenMode::Alone);
        options.read(true).write(writes).create_new(mode == OpenMode::CreateNew);
        let file = options.open(path).map_err(full)?;
        // The kernel keeps the lock while the file is open here or mapped.
        let lock = match mode {
            OpenMode::Alone => FlockOperation::NonBlockingLockExclusive,
            _ => FlockOperation::NonBlockingLockShared,
        };
        rustix::fs::flock(&file, lock)?;
        if mode == OpenMode::CreateNew {
            write_in_place(&file);
        }
        let direct = if mode == OpenMode::Direct { open_direct(path)? } else { None };
        Ok(DiskFile { file: Arc::new(file), path: path.to_owned(), direct, writeback: Writeback::default() })
    }

    /// Whether a short file has exactly these bytes in the cache. Then they stay there, which saves the next read from the disk.
    fn cache_agrees(&self, whole: &[u8]) -> bool {
        if whole.len() > COMPARED_BYTES_MAX {
            return false;
        }
        let mut cached = vec![0; whole.len()];
        read_full(&self.file, &mut cached, 0).is_ok_and(|read| cached[..read] == *whole)
    }

    /// Reads past the cache; `None` if the file system refuses that.
    fn read_direct(&self, position: u64, length: usize) -> io::Result<Option<Vec<u8>>> {
        let Ok(Some(direct)) = open_direct(&self.path) else { return Ok(None) };
        let (ours, theirs) = (self.file.metadata()?, direct.metadata()?);
        if (ours.dev(), ours.ino()) != (theirs.dev(), theirs.ino()) {
            return Ok(None); // renamed or replaced since it was opened
        }
        read_aligned(position, length, |pages, at| direct.read_at(pages, at))
    }

    /// Takes space by writing zeros, for file systems that know no other way.
    fn write_zeros(&self, from: u64, to: u64) -> io::Result<()> {
        let zeros = [0; 64 * 1024];
        let mut at = from;
        while at < to {
            let step = (to - at).min(zeros.len() as u64);
            self.file.write_all_at(&zeros[..step as usize], at)?;
            at += step;
        }
        Ok(())
    }
}

/// Opens a file for reads past the cache; `None` if the file system refuses that.
fn open_direct(path: &Path) -> io::Result<Option<fs::File>> {
    match platform::open_direct(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(error),
        opened => Ok(opened.ok()),
    }
}

/// Some file systems reject the flag, and others the read.
pub(crate) fn rejects_direct_reads(path: &Path) -> bool {
    match platform::open_direct(path) {
        Ok(direct) => matches!(read_aligned(0, 1, |pages, at| direct.read_at(pages, at)), Ok(None)),
        Err(error) => platform::is_unsupported(&error),
    }
}

/// Reads up to `length` bytes with `pread`, from a file that allows only aligned reads. It reads no more pages than hold these
/// bytes. `None` if the file system refuses that.
fn read_aligned(
    position: u64,
    length: usize,
    mut pread: impl FnMut(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<Option<Vec<u8>>> {
    let skipped = |at: u64| (at % DIRECT_ALIGNMENT as u64) as usize;
    // The pages that hold the next bytes, as many as one read takes.
    let pages = |at: u64, left: usize| {
        skipped(at).saturating_add(left).min(DIRECT_CHUNK).next_multiple_of(DIRECT_ALIGNMENT)
    };
    let mut memory = vec![0; pages(position, length) + DIRECT_ALIGNMENT];
    let shift = memory.as_ptr().align_offset(DIRECT_ALIGNMENT);
    let Some(buffer) = memory.get_mut(shift..shift + pages(position, length)) else {
        return Ok(None);
    };
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        let at = position + bytes.len() as u64;
        let skip = skipped(at);
        let read = match pread(&mut buffer[..pages(at, length - bytes.len())], at - skip as u64) {
            Ok(read) => read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Ok(None),
            Err(error) => return Err(error),
        };
        let Some(new) = buffer.get(skip..read).filter(|new| !new.is_empty()) else {
            break; // the end of the file
        };
        bytes.extend_from_slice(&new[..new.len().min(length - bytes.len())]);
    }
    Ok(Some(bytes))
}

/// Writes all slices with `pwritev`, which may write fewer bytes and slices than it is given.
fn write_all(
    slices: &[IoSlice<'_>],
    mut position: u64,
    mut pwritev: impl FnMut(&[IoSlice<'_>], u64) -> io::Result<usize>,
) -> io::Result<()> {
    let (mut first, mut inside) = (0, 0); // the next byte: slice and place in it
    loop {
        while slices.get(first).is_some_and(|slice| slice.len() == inside) {
            (first, inside) = (first + 1, 0);
        }
        let Some(slice) = slices.get(first) else {
            return Ok(());
        };
        let written = if inside == 0 {
            pwritev(&slices[first..slices.len().min(first + SLICES_MAX)], position)
        } else {
            pwritev(&[IoSlice::new(&slice[inside..])], position)
        };
        let mut written = match written {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => written,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        position += written as u64;
        while let Some(slice) = slices.get(first).filter(|slice| written >= slice.len() - inside) {
            written -= slice.len() - inside;
            (first, inside) = (first + 1, 0);
        }
        inside += written;
    }
}

/// Reads until the buffer is full or the file ends.
fn read_full(file: &fs::File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    let mut done = 0;
    while done < buffer.len() {
        match file.read_at(&mut buffer[done..], position + done as u64) {
            Ok(0) => break,
            Ok(read) => done += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

/// Reports an exhausted quota as a full disk.
fn full(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::QuotaExceeded => io::Error::new(io::ErrorKind::StorageFull, error),
        _ => error,
    }
}

#[cfg(test)]
mod tests;
