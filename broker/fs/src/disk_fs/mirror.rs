//! An open file that can get a copy, because a deleted file cannot be given a name again.
//!
//! Reads and maps keep using the original, so the file's users notice nothing.

use std::io::{self, IoSlice};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use rustix::fd::AsFd;
use rustix::fs::CWD;

use super::DiskFile;
use crate::platform::inode;
use crate::{File, Location, Map, OpenMode};

/// How many bytes are copied at a time.
const COPY_STEP_BYTES: usize = 1024 * 1024;

/// A device and an inode number. No other file can have them while this one is open.
type FileId = (u64, u64);

pub(super) struct MirroredFile {
    original: DiskFile,
    id: OnceLock<Option<FileId>>,
    /// Every change holds the read lock, so none is missed while the content is copied.
    mirror: RwLock<Option<Arc<DiskFile>>>,
}

impl MirroredFile {
    pub(super) fn new(original: DiskFile) -> MirroredFile {
        MirroredFile { original, id: OnceLock::new(), mirror: RwLock::new(None) }
    }

    fn mirror(&self) -> Option<Arc<DiskFile>> {
        self.mirror.read().clone()
    }

    fn change(&self, change: impl Fn(&DiskFile) -> io::Result<()>) -> io::Result<()> {
        let mirror = self.mirror.read();
        // The copy comes first: if it gets no space, the original must not look as if it had some.
        mirror.as_deref().map_or(Ok(()), &change)?;
        change(&self.original)
    }
}

impl File for MirroredFile {
    fn write_at(&self, slices: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.change(|file| file.write_at(slices, position))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.original.read_at(buffer, position)
    }

    fn read_disk(&self, position: u64, length: usize) -> io::Result<(Vec<u8>, bool)> {
        self.original.read_disk(position, length)
    }

    fn sync(&self) -> io::Result<()> {
        self.mirror().as_deref().unwrap_or(&self.original).sync()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.change(|file| file.allocate(length))
    }

    fn keep_room(&self) {
        self.original.keep_room();
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        self.original.next_data(position)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.change(|file| file.set_len(length))
    }

    fn len(&self) -> io::Result<u64> {
        self.original.len()
    }

    fn links(&self) -> io::Result<u64> {
        self.original.links()
    }

    fn device(&self) -> Option<u64> {
        self.id.get_or_init(|| id_of(&self.original)).map(|(device, _)| device)
    }

    fn location(&self) -> Location<'_> {
        let (id, found) = match self.mirror() {
            Some(mirror) => (id_of(&mirror), Location::Mirrored),
            None => (*self.id.get_or_init(|| id_of(&self.original)), Location::InPlace),
        };
        let path = &self.original.path;
        let is_missing = match inode(CWD, path).or_else(|_| path.metadata().map(|it| (it.dev(), it.ino()))) {
            Ok(there) => id.is_some_and(|id| id != there),
            // Other errors say nothing about the name.
            Err(error) => matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
        };
        if is_missing { Location::Missing(path) } else { found }
    }

    fn mirror_to(&self, path: &Path) -> io::Result<()> {
        let copy = DiskFile::open(path, OpenMode::CreateNew)?;
        let mut mirror = self.mirror.write();
        copy.allocate(self.original.len()?)?;
        let (mut buffer, mut position) = (vec![0; COPY_STEP_BYTES], 0);
        loop {
            let read = self.original.read_at(&mut buffer, position)?;
            if read == 0 {
                break;
            }
            if buffer[..read].iter().any(|byte| *byte != 0) {
                copy.write_at(&[IoSlice::new(&buffer[..read])], position)?;
            }
            position += read as u64;
        }
        *mirror = Some(Arc::new(copy));
        Ok(())
    }

    fn map(&self, length: u64) -> io::Result<Arc<dyn Map>> {
        self.original.map(length)
    }
}

fn id_of(file: &DiskFile) -> Option<FileId> {
    let by_fstat = |_| file.file.metadata().map(|it| (it.dev(), it.ino()));
    inode(file.file.as_fd(), Path::new("")).or_else(by_fstat).ok()
}
