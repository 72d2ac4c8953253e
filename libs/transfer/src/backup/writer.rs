//! Appends batches to the latest copy of a partition, or begins a new copy.

use bytes::Bytes;
use caudal_proto::batch::Header;
use caudal_proto::checksum;
use caudal_store::{Location, NewFile};

use super::directory::names;
use super::error::{Error, unwritable};
use super::files::{DataFile, Files};
use super::limits::{BUCKET_FILE_BYTES, CHUNK_BYTES, FILE_BYTES};
use super::listing::Listing;
use super::manifest::Partition;

/// Writes the data files of one partition. All its methods block.
#[derive(Debug)]
pub(super) struct Writer {
    partition: Location,
    files: Files,
    open: Option<(NewFile, DataFile)>,
    /// This process began the copy, so no manifest refers to it.
    is_new: bool,
}

impl Writer {
    /// Continues the latest copy, including the files of an interrupted run. If files are missing or truncated, it begins a new
    /// copy and returns the damage.
    pub(super) fn open(
        partition: Location,
        previous: Option<Partition>,
    ) -> Result<(Writer, Option<Error>), Error> {
        let numbers = names(&partition)?.into_iter().filter_map(|name| name.parse().ok());
        let latest: Option<u32> = numbers.chain(previous.map(|entry| entry.copy)).max();
        let copy = latest.unwrap_or(1);
        let listed = Listing::read(&partition, copy)?.continued(previous.filter(|entry| entry.copy == copy));
        let files = Files::empty(&partition, copy);
        let mut writer = Writer { partition, files, open: None, is_new: latest.is_none() };
        match listed {
            Ok(files) => Ok((Writer { files, ..writer }, None)),
            Err(damage @ Error::Damaged { .. }) => writer.restart().map(|()| (writer, Some(damage))),
            Err(error) => Err(error),
        }
    }

    /// The complete files.
    pub(super) fn files(&self) -> &Files {
        &self.files
    }

    /// Begins a new, empty copy. A copy that a manifest may refer to is kept.
    pub(super) fn restart(&mut self) -> Result<(), Error> {
        self.open = None;
        let new = Files::empty(&self.partition, self.files.copy.saturating_add(1));
        new.directory.create_directory().map_err(unwritable(new.directory.path()))?;
        let old = std::mem::replace(&mut self.files, new);
        if self.is_new {
            let names: Vec<_> = old.list.iter().map(|file| format!("{}/{}", old.copy, file.name())).collect();
            self.partition.delete(&names).map_err(unwritable(old.directory.path()))?;
        }
        self.is_new = true;
        Ok(())
    }

    /// Appends the batches that cover the offsets from `first` to `end`, and returns the number of their records.
    pub(super) fn append(&mut self, first: i64, end: i64, batches: &[Bytes]) -> Result<u64, Error> {
        let path = self.files.directory.path();
        let (mut unfinished, mut file) = match self.open.take() {
            Some(open) => open,
            None => {
                let unfinished = NewFile::create(&self.files.directory).map_err(unwritable(path))?;
                (unfinished, DataFile { first, end, bytes: 0, crc32c: 0 })
            }
        };
        let mut records = 0;
        for batch in batches {
            let header = Header::parse(batch).and_then(|header| header.matches(batch).map(|()| header));
            let corrupt = |cause| Error::CorruptResponse { path: path.to_owned(), cause };
            records += u64::from(header.map_err(corrupt)?.count.unsigned_abs());
            file.bytes += batch.len() as u64;
            file.crc32c = checksum::crc32c_append(file.crc32c, batch);
        }
        // Small batches are joined, to save system calls.
        for group in batches.chunk_by(|a, b| a.len().max(b.len()) < CHUNK_BYTES as usize / 256) {
            match group {
                [batch] => unfinished.write(batch).map_err(unwritable(path))?,
                small => unfinished.write(&small.concat()).map_err(unwritable(path))?,
            }
        }
        self.open = Some((unfinished, DataFile { end, ..file }));
        let limit = if self.partition.is_in_bucket() { BUCKET_FILE_BYTES } else { FILE_BYTES };
        if file.bytes >= limit {
            self.flush()?;
        }
        Ok(records)
    }

    /// Completes the open file.
    pub(super) fn flush(&mut self) -> Result<(), Error> {
        if let Some((unfinished, file)) = self.open.take() {
            unfinished.finish(&file.name()).map_err(unwritable(self.files.path(&file).path()))?;
            self.files.list.push(file);
        }
        Ok(())
    }
}
