//! The data files of a copy. A file's name states its offsets, its size and its checksum.

use std::fs;
use std::path::{Path, PathBuf};

use caudal_proto::checksum;

use super::directory::names;
use super::error::{Damage, Error, unreadable};
use super::manifest::Partition;

/// A complete file of consecutive batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DataFile {
    /// The first offset that it covers. Its first batch may begin earlier.
    pub(super) first: i64,
    /// The first offset that it does not cover.
    pub(super) end: i64,
    pub(super) bytes: u64,
    /// Of its contents. The checksum of a batch does not cover its offset.
    pub(super) crc32c: u32,
}

impl DataFile {
    pub(super) fn name(&self) -> String {
        let DataFile { first, end, bytes, crc32c } = self;
        format!("{first:020}-{end:020}-{bytes}-{crc32c:08x}.batches")
    }

    pub(super) fn parse(name: &str) -> Option<DataFile> {
        let mut parts = name.strip_suffix(".batches")?.split('-');
        let file = DataFile {
            first: parts.next()?.parse().ok()?,
            end: parts.next()?.parse().ok()?,
            bytes: parts.next()?.parse().ok()?,
            crc32c: u32::from_str_radix(parts.next()?, 16).ok()?,
        };
        (file.first < file.end && file.name() == name).then_some(file)
    }
}

/// Consecutive files of one copy.
#[derive(Debug, Clone)]
pub(super) struct Files {
    pub(super) copy: u32,
    pub(super) directory: PathBuf,
    pub(super) list: Vec<DataFile>,
}

impl Files {
    pub(super) fn empty(partition: &Path, copy: u32) -> Files {
        Files { copy, directory: partition.join(copy.to_string()), list: Vec::new() }
    }

    /// The files of a copy that end at or before an offset. Checks that they are consecutive and have the right sizes.
    pub(super) fn list(partition: &Path, copy: u32, end: i64) -> Result<Files, Error> {
        let mut files = Files::empty(partition, copy);
        let names = names(&files.directory)?;
        files.list.extend(names.iter().filter_map(|name| DataFile::parse(name)).filter(|it| it.end <= end));
        files.list.sort_unstable();
        if let Some(pair) = files.list.windows(2).find(|pair| pair[0].end != pair[1].first) {
            return Err(Damage::Missing { offset: pair[0].end }.of(&files.directory));
        }
        for file in &files.list {
            let path = files.path(file);
            let actual = fs::metadata(&path).map_err(unreadable(&path))?.len();
            if actual != file.bytes {
                return Err(Damage::Size { actual, expected: file.bytes }.of(&path));
            }
        }
        Ok(files)
    }

    /// The files that a manifest refers to. Their contents are not read.
    pub(super) fn of(partition: &Path, entry: &Partition) -> Result<Files, Error> {
        let files = Files::list(partition, entry.copy, entry.end)?;
        let damage = match (files.first().unwrap_or(entry.start), files.end().unwrap_or(entry.start)) {
            (first, _) if first > entry.start => Damage::Missing { offset: entry.start },
            (_, end) if end < entry.end => Damage::Missing { offset: end },
            _ if files.entry(entry.start, entry.end) != *entry => Damage::OtherFiles,
            _ => return Ok(files),
        };
        Err(damage.of(&files.directory))
    }

    /// The manifest's entry for these files.
    pub(super) fn entry(&self, start: i64, end: i64) -> Partition {
        let names = self.list.iter().map(DataFile::name);
        let names_crc32c = names.fold(0, |crc, name| checksum::crc32c_append(crc, name.as_bytes()));
        let bytes = self.list.iter().map(|file| file.bytes).sum();
        Partition { copy: self.copy, start, end, bytes, names_crc32c }
    }

    pub(super) fn first(&self) -> Option<i64> {
        self.list.first().map(|file| file.first)
    }

    pub(super) fn end(&self) -> Option<i64> {
        self.list.last().map(|file| file.end)
    }

    pub(super) fn path(&self, file: &DataFile) -> PathBuf {
        self.directory.join(file.name())
    }
}
