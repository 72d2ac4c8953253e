//! What the log needs from a file system. Tests can replace it to simulate failures.
//!
//! All calls block. A failed `write_at` or `sync` is final for the process (`docs/reference/guarantees.md`): nothing is tried again, and
//! the next start reads the disk.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::FileCache;

/// How a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must not exist; for reading and writing.
    CreateNew,
    /// The file must exist; for reading and writing.
    ReadWrite,
    /// The file must exist; for reading.
    Read,
    /// The file must exist; for reading past the cache, if the file system can do that.
    Direct,
    /// The file must exist; for reading and writing. Fails with `WouldBlock` while another process has it open, or while a
    /// slice of its map exists.
    Alone,
}

/// Whether the path under which a file was opened still leads to its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Location<'a> {
    /// It does.
    InPlace,
    /// The file, or a directory above it, was deleted, renamed or replaced. This is the path.
    Missing(&'a Path),
    /// It leads to the copy from [`File::mirror_to`].
    Mirrored,
}

/// A file system: the real one, or a test's.
pub trait Fs: Send + Sync {
    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Creates a folder and its parents; the folder may exist. Durable after [`Fs::sync_dir`] of each parent.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// The names in a folder, sorted. `NotFound` if there is no folder.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;
    /// Whether a file or a folder exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Renames a file, replacing another one if there is one; or renames a folder to a free name. Durable after
    /// [`Fs::sync_dir`] of both folders.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Exchanges the names of two files in one step. Durable after [`Fs::sync_dir`]. Not every file system can do this.
    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()>;
    /// Removes a file. Durable after [`Fs::sync_dir`].
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes an empty folder; `DirectoryNotEmpty` for any other.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;
    /// Removes a folder with everything in it.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a folder durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// The files that are kept open for readers.
    fn file_cache(&self) -> &Arc<FileCache> {
        FileCache::of_process()
    }
    /// How many files to sync at once. More than 1 means threads, so it stays 1 in tests that must be repeatable.
    fn parallel_syncs(&self) -> usize {
        1
    }
}

/// An open file.
pub trait File: Send + Sync {
    /// Writes all slices, one after the other, from `position` on.
    fn write_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()>;
    /// Reads up to `buffer.len()` bytes through the cache. It reads fewer only at the end of the file.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
    /// Reads up to `length` bytes from `position` on, from the disk and not from the cache. It reads fewer only at the end of
    /// the file. Then the cache has the same bytes, or none. So later reads and maps see what the disk has, and a later write
    /// does not bring back what the disk had lost.
    ///
    /// Call it only after [`File::sync`] and before [`File::map`]. If the file system cannot read past the cache, it returns
    /// `false`: the bytes are unverified.
    fn read_disk(&self, position: u64, length: usize) -> io::Result<(Vec<u8>, bool)>;
    /// Makes the content and the size durable (`fdatasync`).
    fn sync(&self) -> io::Result<()>;
    /// Reserves disk space for the file up to `length` bytes. What was not written reads as zeros.
    fn allocate(&self, length: u64) -> io::Result<()>;
    /// Makes sure that the file has disk space for its whole length. A copied file may have holes instead, or share its space
    /// with the original. If the disk is full, a later write reports it.
    fn keep_room(&self) {}
    /// The first position at or after `position` that was written to; `None` if only reserved space follows, which reads as
    /// zeros. If the file system cannot tell, this is `position`.
    fn next_data(&self, position: u64) -> Option<u64> {
        Some(position)
    }
    /// Shortens or extends the file. It must never become shorter than a mapped length.
    fn set_len(&self, length: u64) -> io::Result<()>;
    /// The length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// How many names the file has: none after it was deleted, several with hard links.
    fn links(&self) -> io::Result<u64> {
        Ok(1)
    }
    /// The device that holds the file, if that is known.
    fn device(&self) -> Option<u64> {
        None
    }
    /// Looks up the path under which the file was opened.
    fn location(&self) -> Location<'_> {
        Location::InPlace
    }
    /// Creates a copy at a free path. From then on every write goes to both files, and [`File::sync`] syncs the copy. Maps stay
    /// valid. Writes wait while the content is copied.
    fn mirror_to(&self, _path: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Whether the file is empty.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Maps the first `length` bytes for reading; `length` may be beyond the end of the file.
    fn map(&self, length: u64) -> io::Result<Arc<dyn Map>>;
}

/// A read-only map of a file.
pub trait Map: Send + Sync {
    /// The bytes of a range that was written, without a copy. They are never overwritten while a slice of them exists.
    fn slice(&self, position: u64, length: usize) -> Bytes;
    /// Loads a range into memory, or returns the error that a bad sector causes. Without this, reading the map would raise
    /// SIGBUS later.
    fn populate(&self, position: u64, length: usize) -> io::Result<()>;
    /// How many bytes of a range's pages are not in the page cache, or are still being read; 0 if the system cannot tell. It never
    /// waits for the disk.
    fn uncached_bytes(&self, _position: u64, _length: usize) -> usize {
        0
    }
    /// Like [`Map::populate`] for a range that is not cached. It asks the disk for all of it at once, and for nothing else.
    fn load(&self, position: u64, length: usize) -> io::Result<()> {
        self.populate(position, length)
    }
    /// Copies a range that was written. For a few bytes, that is cheaper than counting a reference to the map.
    fn copy_to(&self, position: u64, buffer: &mut [u8]) {
        buffer.copy_from_slice(&self.slice(position, buffer.len()));
    }
    /// The same map, whose slices have a reference count of their own. Threads that take thousands of slices would otherwise
    /// contend for one cache line. `None` if that gains nothing.
    fn with_own_count(&self) -> Option<Box<dyn Map>> {
        None
    }
}
