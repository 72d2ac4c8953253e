//! Files that are written or read in parts.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::FileExt;

use bytes::Bytes;

use crate::Location;
use crate::buffers::Buffer;
use crate::directory::Unfinished;
use crate::limits::BUFFER_BYTES;

/// A file that gets its name when it is complete. For a bucket, it is held in memory until then.
#[derive(Debug)]
pub struct NewFile {
    sink: Sink,
    directory: Location,
}

#[derive(Debug)]
enum Sink {
    Disk(Unfinished),
    Memory(Buffer),
}

impl NewFile {
    /// Begins a file. A directory can have one at a time.
    pub fn create(directory: &Location) -> io::Result<NewFile> {
        let sink = match directory.object() {
            Some((bucket, _)) => Sink::Memory(bucket.buffers.take()),
            None => Sink::Disk(Unfinished::create(directory.path())?),
        };
        Ok(NewFile { sink, directory: directory.clone() })
    }

    /// Appends bytes.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.sink {
            Sink::Disk(file) => file.write(bytes)?,
            Sink::Memory(buffer) => buffer.bytes.extend_from_slice(bytes),
        }
        Ok(())
    }

    /// Stores the file durably.
    pub fn finish(self, name: &str) -> io::Result<()> {
        let target = self.directory.join(name);
        match self.sink {
            Sink::Disk(file) => target.before_change().and_then(|()| file.finish(target.path())),
            Sink::Memory(buffer) => target.write(Bytes::from_owner(buffer)),
        }
    }
}

/// A file that is open for reading. An object of up to 12 MiB is downloaded once, and held in memory.
#[derive(Debug)]
pub struct OpenFile {
    source: Source,
    bytes: u64,
}

#[derive(Debug)]
enum Source {
    Disk(File),
    Memory(Buffer),
    Ranges(Location),
}

impl OpenFile {
    /// Opens a file whose size is known from a listing.
    pub fn open(file: &Location, bytes: u64) -> io::Result<OpenFile> {
        let source = match file.object() {
            Some((bucket, key)) if bytes <= BUFFER_BYTES as u64 => Source::Memory(bucket.download(key)?),
            Some(_) => Source::Ranges(file.clone()),
            None => Source::Disk(File::open(file.path())?),
        };
        Ok(OpenFile { source, bytes })
    }

    /// Fills the buffer from a position.
    pub fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        match &self.source {
            _ if buffer.is_empty() => Ok(()),
            Source::Disk(file) => file.read_exact_at(buffer, position),
            Source::Memory(held) => {
                let rest = usize::try_from(position).ok().and_then(|position| held.bytes.get(position..));
                rest.ok_or(ErrorKind::UnexpectedEof)?.read_exact(buffer)
            }
            Source::Ranges(file) => {
                let (bucket, key) = file.object().expect("invariant: only objects are read in ranges");
                bucket.get(key, Some(position..position + buffer.len() as u64))?.as_ref().read_exact(buffer)
            }
        }
    }

    /// Passes the whole file to `visit`, in consecutive parts.
    pub fn scan(&self, mut visit: impl FnMut(&[u8])) -> io::Result<()> {
        // Small parts stay in the processor's cache, and large ones save requests.
        let step = if matches!(self.source, Source::Ranges(_)) { 2 * 1024 * 1024 } else { 128 * 1024 };
        let mut buffer = vec![0; step];
        for position in (0..self.bytes).step_by(step) {
            let part = &mut buffer[..(self.bytes - position).min(step as u64) as usize];
            self.read_at(part, position)?;
            visit(part);
        }
        Ok(())
    }
}
