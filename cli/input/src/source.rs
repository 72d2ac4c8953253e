//! An input that can be read several times.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use crate::Error;

/// A range of a file. Each clone has its own position, and none reads what is appended later.
#[derive(Clone)]
pub(crate) struct Source {
    file: Arc<File>,
    position: u64,
    end: u64,
}

impl Source {
    /// The rest of a file, or a copy of a pipe in a file without a name.
    pub(crate) fn new(mut input: File) -> Result<Source, Error> {
        let metadata = input.metadata()?;
        if metadata.is_dir() {
            return Err(Error::Io(io::ErrorKind::IsADirectory.into()));
        }
        if metadata.is_file() {
            return Ok(Source {
                position: input.stream_position()?,
                end: metadata.len(),
                file: Arc::new(input),
            });
        }
        let mut copy = tempfile::tempfile().map_err(Error::Spool)?;
        let end = io::copy(&mut input, &mut copy).map_err(Error::Spool)?;
        Ok(Source::range(Arc::new(copy), 0..end))
    }

    pub(crate) fn range(file: Arc<File>, bytes: Range<u64>) -> Source {
        Source { file, position: bytes.start, end: bytes.end }
    }

    /// Enough of the first bytes for a byte order mark or the signature of a format.
    pub(crate) fn beginning(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.clone().take(8).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = self.end.saturating_sub(self.position).min(buffer.len() as u64) as usize;
        let read = self.file.read_at(&mut buffer[..wanted], self.position)?;
        if read == 0 && wanted > 0 {
            return Err(io::Error::other(Error::Changed));
        }
        self.position += read as u64;
        Ok(read)
    }
}
