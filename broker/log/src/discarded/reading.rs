//! Reads discarded logs for repairs. Each call opens them again: that is rare, and no file stays open in between.

use std::cmp::Reverse;
use std::io;
use std::path::{Path, PathBuf};

use caudal_broker_base::ids::{Index, Offset, Term};

use super::{DiscardedLogs, bytes_of};
use crate::meta::{names, record_of_segments};
use crate::{
    CleanFileContents, Entry, Loan, Log, ReadError, Recovered, Scanned, inspect_clean_file, is_no_space,
    paths,
};

/// The result of [`DiscardedLogs::lend`].
#[derive(Debug, PartialEq, Eq)]
pub enum DiscardedLoan {
    /// At least the first requested entry, and the chain value before it. Those up to `shared_to` are committed, or precede
    /// an entry of the requester's term.
    Entries { prev: u32, entries: Vec<Entry>, shared_to: Index },
    /// No discarded log has the requested entries up to this one.
    LacksTo(Index),
}

/// The result of [`DiscardedLogs::scan`].
#[derive(Debug)]
pub enum DiscardedRecords {
    Found(Scanned),
    /// No discarded log can restore the requested offsets before this one.
    LacksTo(Offset),
}

/// What the current log knows about the records that still belong to the partition.
#[derive(Debug, Clone, Copy, Default)]
pub struct Survivors {
    /// A committed entry. Earlier entries of its term are committed too.
    pub committed: (Index, Term),
    pub log_start: Offset,
    /// Tombstones below this offset may be gone.
    pub tombstones_to: Offset,
}

impl Survivors {
    /// The first offset that may be restored from a file whose records have no successors below `mapped_to`. An earlier record
    /// may have been deleted, and the tombstone that would delete it again is gone.
    fn first_restorable(&self, mapped_to: Offset) -> Offset {
        if mapped_to >= self.tombstones_to { self.log_start } else { self.log_start.max(self.tombstones_to) }
    }
}

/// A segment or a clean file of a discarded log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscardedFile {
    /// The file, and the index file of a segment.
    pub paths: Vec<PathBuf>,
    pub bytes: u64,
    /// The offset after its last record.
    pub next: Offset,
    /// No record has a successor below this offset; 0 for a segment.
    mapped_to: Offset,
}

impl DiscardedFile {
    /// Whether retention, a trim or compaction has left none of its records that could be restored.
    pub fn is_obsolete(&self, survivors: &Survivors) -> bool {
        self.next <= survivors.first_restorable(self.mapped_to)
    }
}

impl DiscardedLogs {
    /// Reads about `max_bytes` of the entries from `first` to `last`. They may belong to another history, so the caller must
    /// verify them. `later_term` is the term of an entry that the caller has at `last` or later.
    ///
    /// # Errors
    /// A later call may find the entries.
    pub fn lend(
        &self,
        (first, last): (Index, Index),
        later_term: Term,
        max_bytes: usize,
    ) -> io::Result<DiscardedLoan> {
        let mut lacks_to = last;
        for (home, commit) in self.readable() {
            let Some(Recovered { log, .. }) = self.open(home)? else { continue };
            let first_index = log.start().first_index;
            if first < first_index {
                lacks_to = lacks_to.min(first_index.prev());
            }

            let Some(stretch) = log.stretch_with(first) else { continue };
            let range = (first, last.min(log.written()));
            match unless_unreadable(log.reader().lend(&stretch, range, max_bytes))? {
                Some(Loan::Entries { prev, entries }) => {
                    let shared_to = commit.max(log.first_of_term(later_term).unwrap_or_default());
                    return Ok(DiscardedLoan::Entries { prev, entries, shared_to });
                }
                Some(Loan::DamagedTo(index)) => lacks_to = lacks_to.min(index),
                None => {}
            }
        }
        Ok(DiscardedLoan::LacksTo(lacks_to))
    }

    /// Like [`Reader::scan`](crate::Reader::scan), for the records that are known to be committed and have not been deleted.
    ///
    /// # Errors
    /// A later call may find the records.
    pub fn scan(
        &self,
        (from, until): (Offset, Offset),
        survivors: &Survivors,
        max_bytes: usize,
    ) -> io::Result<DiscardedRecords> {
        let mut lacks_to = until;
        for (home, commit) in self.readable() {
            for (_, file) in self.clean_files(home)? {
                match scan_clean_file(file, (from, until), survivors, max_bytes)? {
                    DiscardedRecords::LacksTo(offset) => lacks_to = lacks_to.min(offset),
                    found => return Ok(found),
                }
            }

            let Some(recovered) = self.open(home)? else { continue };
            match scan_segments(&recovered, commit, (from, until), survivors, max_bytes)? {
                DiscardedRecords::LacksTo(offset) => lacks_to = lacks_to.min(offset),
                found => return Ok(found),
            }
        }
        Ok(DiscardedRecords::LacksTo(lacks_to))
    }

    /// The files whose offsets are known.
    ///
    /// # Errors
    /// A later call may succeed.
    pub fn files(&self) -> io::Result<Vec<DiscardedFile>> {
        let file = |paths: Vec<PathBuf>, next, mapped_to| {
            let bytes = paths.iter().map(|path| bytes_of(&*self.fs, path)).sum();
            DiscardedFile { paths, bytes, next, mapped_to }
        };

        let mut files = Vec::new();
        for (home, _) in self.readable() {
            for (path, CleanFileContents { summary, .. }) in self.clean_files(home)? {
                files.push(file(vec![path], Offset(summary.next), summary.unique_to()));
            }

            let Some(Recovered { log, .. }) = self.open(home)? else { continue };
            for segment in log.segments() {
                let sequence = segment.sequence;
                let paths =
                    vec![paths::segment_path(&log.dir, sequence), paths::index_path(&log.dir, sequence)];
                files.push(file(paths, segment.next_offset, Offset(0)));
            }
        }
        Ok(files)
    }

    /// `None` if the directory has no segments that can be read.
    fn open(&self, home: &Path) -> io::Result<Option<Recovered>> {
        let record = unless_unreadable(record_of_segments(&*self.fs, home, self.partition))?;
        let Some(record) = record.flatten() else { return Ok(None) };
        unless_unreadable(Log::open_discarded(&self.fs, home, self.partition, &record))
    }

    /// The clean files whose summaries can be read, the newest first.
    fn clean_files(&self, home: &Path) -> io::Result<Vec<(PathBuf, CleanFileContents)>> {
        let mut files = Vec::new();
        for name in unless_unreadable(names(&*self.fs, home))?.unwrap_or_default() {
            if paths::clean_number(&name).is_none() {
                continue;
            }
            let path = home.join(name);
            let file = unless_unreadable(inspect_clean_file(&*self.fs, &path))?;
            let own = file.filter(|file| file.summary.partition == self.partition.to_bytes());
            files.extend(own.map(|file| (path, file)));
        }
        files.sort_by_key(|(_, file)| Reverse(file.summary.number));
        Ok(files)
    }
}

/// Files that cannot be read have nothing to offer, and must not make a repair wait for ever. Only errors that pass are returned:
/// a lack of resources, and a file that was deleted during the call.
fn unless_unreadable<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is_no_space(&error) || error.kind() == io::ErrorKind::NotFound => Err(error),
        result => Ok(result.ok()),
    }
}

fn scan_clean_file(
    file: CleanFileContents,
    (from, until): (Offset, Offset),
    survivors: &Survivors,
    max_bytes: usize,
) -> io::Result<DiscardedRecords> {
    let restorable = survivors.first_restorable(file.summary.unique_to());
    let first = Offset(file.summary.first).max(restorable);
    let end = Offset(file.summary.next).min(until);
    if end <= from.max(first) {
        return Ok(DiscardedRecords::LacksTo(until));
    }
    if from < first {
        return Ok(DiscardedRecords::LacksTo(first));
    }

    let mut scanned = Scanned { batches: Vec::new(), next: end, bytes: 0 };
    for item in file {
        let Some(item) = unless_unreadable(item)? else { return Ok(DiscardedRecords::LacksTo(until)) };
        match item {
            Err(damaged) if damaged.last < from => {}
            Err(damaged) if damaged.first <= from => {
                return Ok(DiscardedRecords::LacksTo(damaged.last.plus(1)));
            }
            Err(damaged) => {
                scanned.next = end.min(damaged.first);
                break;
            }
            Ok(batch) if batch.next() <= from => {}
            Ok(batch) if batch.first() >= end || scanned.bytes >= max_bytes => {
                scanned.next = end.min(batch.first());
                break;
            }
            Ok(batch) => {
                scanned.bytes += batch.bytes.len();
                scanned.batches.push(batch);
            }
        }
    }
    Ok(DiscardedRecords::Found(scanned))
}

fn scan_segments(
    recovered: &Recovered,
    commit: Index,
    (from, until): (Offset, Offset),
    survivors: &Survivors,
    max_bytes: usize,
) -> io::Result<DiscardedRecords> {
    let first = recovered.log.start().next_offset.max(survivors.first_restorable(Offset(0)));
    let mut end = committed_end(recovered, commit, survivors.committed).min(until);
    if end <= from.max(first) {
        return Ok(DiscardedRecords::LacksTo(until));
    }
    if from < first {
        return Ok(DiscardedRecords::LacksTo(first));
    }

    loop {
        match recovered.log.reader().scan(from, end, max_bytes) {
            Ok(scanned) if scanned.next > from => return Ok(DiscardedRecords::Found(scanned)),
            // The damage follows a gap in the offsets, or batches of aborted transactions.
            Err(ReadError::Damaged { first, .. }) if from < first && first < end => end = first,
            Err(ReadError::Damaged { last, .. }) if last >= from => {
                return Ok(DiscardedRecords::LacksTo(last.plus(1)));
            }
            Err(ReadError::Io(error)) => {
                unless_unreadable::<()>(Err(error))?;
                return Ok(DiscardedRecords::LacksTo(until));
            }
            // The log ends within a transaction, whose outcome is therefore unknown.
            Ok(_) | Err(_) => return Ok(DiscardedRecords::LacksTo(until)),
        }
    }
}

/// The offset after the records that are known to be committed. Later ones may be the tail of a deposed leader.
fn committed_end(recovered: &Recovered, commit: Index, (known, term): (Index, Term)) -> Offset {
    let mut proven = commit;
    if let Some(at) = recovered.terms.iter().position(|(_, other)| *other == term) {
        let next_term = recovered.terms.get(at + 1).map(|(first, _)| *first);
        let last_of_term = next_term.map_or(recovered.last_index, Index::prev);
        proven = proven.max(known.min(last_of_term));
    }

    // The terms of entries in a hole are only assumed, so an entry counts only if its header is intact.
    let proven = proven.min(recovered.last_index);
    let ends = recovered.log.reader().entry_ends(proven, proven.next()).unwrap_or_default();
    let before_hole = recovered.holes.iter().find(|hole| hole.has(proven) && proven <= commit);
    let end = ends.first().map(|end| end.next_offset);
    end.or(before_hole.map(|hole| hole.first_offset)).unwrap_or_default()
}
