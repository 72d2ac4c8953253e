//! Reads and checks the batches of a data file, in chunks.

use std::path::PathBuf;

use bytes::Bytes;
use caudal_proto::batch::{HEADER_BYTES, Header};
use caudal_proto::checksum;
use caudal_store::{Location, OpenFile};

use super::error::{Damage, Error, unreadable};
use super::files::DataFile;
use super::limits::{BATCH_BYTES_MAX, CHUNK_BYTES};

/// A data file whose checksum is correct. All its methods block.
#[derive(Debug)]
pub(super) struct Reader {
    path: PathBuf,
    handle: OpenFile,
    file: DataFile,
    position: u64,
    /// The first offset after the batches that have been read.
    offset: i64,
    /// The size of the next batch, if the previous chunk ended inside it.
    next_batch: usize,
}

impl Reader {
    /// Reads the whole file once, so that no batch of a damaged file is returned.
    pub(super) fn open(location: Location, file: DataFile) -> Result<Reader, Error> {
        let (path, mut crc) = (location.path().to_owned(), 0);
        let handle = OpenFile::open(&location, file.bytes).map_err(unreadable(&path))?;
        handle.scan(|part| crc = checksum::crc32c_append(crc, part)).map_err(unreadable(&path))?;
        if crc != file.crc32c {
            return Err(Damage::Checksum.of(&path));
        }
        Ok(Reader { path, handle, file, position: 0, offset: i64::MIN, next_batch: 0 })
    }

    /// The memory that the next chunk takes; 0 at the end of the file.
    pub(super) fn chunk_bytes(&self) -> usize {
        let left = usize::try_from(self.file.bytes - self.position).unwrap_or(usize::MAX);
        left.min(self.next_batch.max(CHUNK_BYTES as usize))
    }

    /// The memory for the next chunk.
    pub(super) fn buffer(&self) -> Vec<u8> {
        vec![0; self.chunk_bytes()]
    }

    /// Fills a [`Reader::buffer`], and returns its whole batches. There are none if the next batch needs a larger chunk.
    pub(super) fn chunk(&mut self, mut buffer: Vec<u8>) -> Result<Vec<(Header, Bytes)>, Error> {
        self.handle.read_at(&mut buffer, self.position).map_err(unreadable(&self.path))?;
        let (mut rest, mut batches) = (Bytes::from(buffer), Vec::new());
        self.next_batch = 0;
        while rest.len() >= HEADER_BYTES || batches.is_empty() {
            let position = self.position;
            let invalid = |cause| Damage::Batch { position, cause }.of(&self.path);
            let header = Header::parse(&rest).map_err(invalid)?;
            let is_placed = header.base_offset >= self.offset
                && (self.file.first..self.file.end).contains(&header.last_offset())
                && header.size() <= BATCH_BYTES_MAX
                && header.size() as u64 <= self.file.bytes - position;
            if !is_placed {
                return Err(Damage::Misplaced { position }.of(&self.path));
            }
            if header.size() > rest.len() {
                self.next_batch = header.size();
                break;
            }
            let batch = rest.split_to(header.size());
            header.matches(&batch).map_err(invalid)?;
            self.position += batch.len() as u64;
            self.offset = header.last_offset() + 1;
            batches.push((header, batch));
        }
        Ok(batches)
    }

    pub(super) fn path(&self) -> &PathBuf {
        &self.path
    }
}
