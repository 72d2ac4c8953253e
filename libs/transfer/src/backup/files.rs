//! The data files of a copy. A file's name states its offsets, its size and its checksum.

use caudal_proto::checksum;
use caudal_store::Location;

use super::error::Error;
use super::listing::Listing;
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

/// Summarises the first files of a copy. A prune replaces them with an empty file of this name, so no manifest has to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Base {
    /// The first offset that they do not cover.
    pub(super) end: i64,
    pub(super) names_crc32c: u32,
}

impl Base {
    /// The beginning of a copy.
    pub(super) fn at(first: i64) -> Base {
        Base { end: first, names_crc32c: 0 }
    }

    pub(super) fn after(self, file: &DataFile) -> Base {
        Base {
            end: file.end,
            names_crc32c: checksum::crc32c_append(self.names_crc32c, file.name().as_bytes()),
        }
    }

    /// It sorts after the data files, so a bucket's listing that misses a pruned file includes it.
    pub(super) fn name(&self) -> String {
        format!("pruned-{:020}-{:08x}", self.end, self.names_crc32c)
    }

    pub(super) fn parse(name: &str) -> Option<Base> {
        let (end, crc) = name.strip_prefix("pruned-")?.split_once('-')?;
        let base = Base { end: end.parse().ok()?, names_crc32c: u32::from_str_radix(crc, 16).ok()? };
        (base.name() == name).then_some(base)
    }
}

impl Partition {
    /// Whether its copy had no file yet, not even a pruned one.
    pub(super) fn has_no_files(&self) -> bool {
        self.start == self.end && self.names_crc32c == 0
    }
}

/// Consecutive files of one copy.
#[derive(Debug, Clone)]
pub(super) struct Files {
    pub(super) copy: u32,
    pub(super) directory: Location,
    /// The pruned files that preceded them.
    pub(super) base: Option<Base>,
    pub(super) list: Vec<DataFile>,
}

impl Files {
    pub(super) fn empty(partition: &Location, copy: u32) -> Files {
        Files { copy, directory: partition.join(&copy.to_string()), base: None, list: Vec::new() }
    }

    /// The files that a manifest refers to. Their sizes are checked, but their contents are not read.
    pub(super) fn of(partition: &Location, entry: &Partition) -> Result<Files, Error> {
        Listing::read(partition, entry.copy)?.of(entry)
    }

    /// The manifest's entry for these files.
    pub(super) fn entry(&self, start: i64, end: i64) -> Partition {
        let names_crc32c = self.base_after(self.list.len()).names_crc32c;
        let bytes = self.list.iter().map(|file| file.bytes).sum();
        Partition { copy: self.copy, start, end, bytes, names_crc32c }
    }

    /// The base that would replace the first `count` files.
    pub(super) fn base_after(&self, count: usize) -> Base {
        self.list[..count].iter().fold(self.base.unwrap_or(Base::at(0)), Base::after)
    }

    pub(super) fn first(&self) -> Option<i64> {
        self.base.map(|base| base.end).or(self.list.first().map(|file| file.first))
    }

    pub(super) fn end(&self) -> Option<i64> {
        self.list.last().map(|file| file.end).or(self.base.map(|base| base.end))
    }

    pub(super) fn path(&self, file: &DataFile) -> Location {
        self.directory.join(&file.name())
    }
}
