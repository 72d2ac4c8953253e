//! Finds the files of a run among those in the directory of its copy.
//!
//! The directory may also hold files of later and of interrupted runs, files that an interrupted prune left, and *stray* files:
//! uploads that arrived after their writer had lost the lock. The manifest's checksum of the names tells them apart.

use std::collections::BTreeMap;

use caudal_store::{Entry, Location};

use super::error::{Damage, Error, unreadable};
use super::files::{Base, DataFile, Files};
use super::limits::{FIRST_FILES_MAX, SEARCH_STEPS_PER_FILE};
use super::manifest::Partition;

/// The directory of a copy.
pub(super) struct Listing {
    empty: Files,
    bases: Vec<Base>,
    /// With their actual sizes.
    files: BTreeMap<DataFile, u64>,
}

impl Listing {
    pub(super) fn read(partition: &Location, copy: u32) -> Result<Listing, Error> {
        let empty = Files::empty(partition, copy);
        let entries = empty.directory.list().map_err(unreadable(empty.directory.path()))?;
        Ok(Listing::new(empty, &entries))
    }

    pub(super) fn new(empty: Files, entries: &[Entry]) -> Listing {
        let bases = entries.iter().filter_map(|entry| Base::parse(&entry.name)).collect();
        let files =
            entries.iter().filter_map(|entry| Some((DataFile::parse(&entry.name)?, entry.bytes))).collect();
        Listing { empty, bases, files }
    }

    /// The files that a manifest refers to, as far as they have not been pruned.
    pub(super) fn of(&self, entry: &Partition) -> Result<Files, Error> {
        if entry.has_no_files() {
            return Ok(self.empty.clone());
        }
        let base = self.bases.iter().copied().filter(|base| base.end <= entry.start).max();
        let candidates: Vec<_> =
            self.beginning_at(base.map(|it| it.end)).filter(|it| it.end <= entry.end).collect();
        if let Some(list) = search(&candidates, base, entry) {
            return self.checked(Files { base, list, ..self.empty.clone() });
        }
        let files = self.checked(Files { base, list: candidates, ..self.empty.clone() })?;
        let damage = match (files.first().unwrap_or(entry.start), files.end().unwrap_or(entry.start)) {
            (first, _) if first > entry.start => Damage::Missing { offset: entry.start },
            (_, end) if end < entry.end => Damage::Missing { offset: end },
            _ => Damage::OtherFiles,
        };
        Err(damage.of(files.directory.path()))
    }

    /// The files that a writer continues: those of the previous run, and those of interrupted runs after them.
    pub(super) fn continued(&self, previous: Option<Partition>) -> Result<Files, Error> {
        let mut files = match previous {
            Some(entry) => self.of(&entry)?,
            None => Files { base: self.bases.iter().copied().max(), ..self.empty.clone() },
        };
        let end = previous.map(|entry| entry.end).or(files.end());
        files.list.extend(self.beginning_at(end));
        self.checked(files)
    }

    fn beginning_at(&self, offset: Option<i64>) -> impl Iterator<Item = DataFile> {
        self.files.keys().copied().filter(move |file| offset.is_none_or(|offset| file.first >= offset))
    }

    /// Checks that the files are consecutive and have the right sizes.
    fn checked(&self, files: Files) -> Result<Files, Error> {
        let mut offset = files.first().unwrap_or_default();
        for file in &files.list {
            if file.first != offset {
                return Err(Damage::Missing { offset }.of(files.directory.path()));
            }
            if self.files[file] != file.bytes {
                return Err(Damage::Size { actual: self.files[file], expected: file.bytes }
                    .of(files.path(file).path()));
            }
            offset = file.end;
        }
        Ok(files)
    }
}

/// The consecutive files that have the entry's end and checksum. Without stray files, the first sequence that is tried matches.
fn search(sorted: &[DataFile], base: Option<Base>, entry: &Partition) -> Option<Vec<DataFile>> {
    let roots = match base {
        Some(base) => vec![base],
        None => sorted.iter().take(FIRST_FILES_MAX).rev().map(|file| Base::at(file.first)).collect(),
    };
    // Each holds the number of files before it in its sequence, its file, and the state after that file.
    let mut pending: Vec<_> =
        roots.into_iter().filter(|it| it.end <= entry.start).map(|it| (0, None, it)).collect();
    let mut sequence = Vec::new();
    for _ in 0..=sorted.len() * SEARCH_STEPS_PER_FILE {
        let (length, file, reached): (usize, Option<DataFile>, Base) = pending.pop()?;
        sequence.truncate(length);
        sequence.extend(file);
        if reached.end == entry.end && reached.names_crc32c == entry.names_crc32c {
            return Some(sequence);
        }
        let later = &sorted[sorted.partition_point(|file| file.first < reached.end)..];
        let next = later.iter().take_while(|file| file.first == reached.end);
        pending.extend(next.map(|file| (sequence.len(), Some(*file), reached.after(file))));
    }
    None
}
