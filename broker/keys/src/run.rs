//! The sorted entries of one range of offsets, in memory or in a file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use caudal_broker_fs::{Cached, Fs, OpenMode};
use parking_lot::Mutex;

use crate::entry::{Entry, Neighbours};
use crate::filter::Filter;
use crate::memory::{Memory, Reservation};
use crate::summary::Summary;
use crate::table::{Layout, Table, TableWriter};

pub(crate) struct Run {
    pub summary: Summary,
    entries: Entries,
    /// A read of its file has failed.
    is_damaged: AtomicBool,
}

enum Entries {
    InMemory { sorted: Vec<Entry>, _reservation: Reservation },
    InFile(RunFile),
}

struct RunFile {
    fs: Arc<dyn Fs>,
    path: PathBuf,
    layout: Layout,
    /// The file cache may have closed it.
    table: Mutex<Option<Cached<Table>>>,
    /// Absent until it is built, and while there is no memory for it.
    filter: OnceLock<Filter>,
    /// Files that nobody searches, such as those of followers, get no filter.
    wants_filter: AtomicBool,
}

impl RunFile {
    fn table(&self) -> io::Result<Arc<Table>> {
        if let Some(table) = self.table.lock().as_ref().and_then(Cached::get) {
            return Ok(table);
        }

        let file = self.fs.open(&self.path, OpenMode::Read)?;
        let table = Arc::new(Table::open(file, self.layout.clone())?);
        *self.table.lock() = Some(self.fs.file_cache().insert(&table));
        Ok(table)
    }
}

impl Run {
    pub(crate) fn in_memory(summary: Summary, sorted: Vec<Entry>, memory: &Arc<Memory>) -> Run {
        let _reservation = memory.reserve(size_of::<Run>() + sorted.capacity() * Entry::BYTES);
        Run {
            summary,
            entries: Entries::InMemory { sorted, _reservation },
            is_damaged: AtomicBool::new(false),
        }
    }

    fn in_file(summary: Summary, fs: &Arc<dyn Fs>, path: PathBuf, layout: Layout) -> Run {
        let file = RunFile {
            fs: Arc::clone(fs),
            path,
            layout,
            table: Mutex::new(None),
            filter: OnceLock::new(),
            wants_filter: AtomicBool::new(false),
        };
        Run { summary, entries: Entries::InFile(file), is_damaged: AtomicBool::new(false) }
    }

    /// Reads only the header. The blocks are verified when they are read.
    pub(crate) fn open(fs: &Arc<dyn Fs>, path: PathBuf) -> io::Result<Run> {
        let (summary, layout) = Layout::read(&*fs.open(&path, OpenMode::Read)?)?;
        Ok(Run::in_file(summary, fs, path, layout))
    }

    /// The path and the size of its file; `None` if it is in memory.
    pub(crate) fn file(&self) -> Option<(&Path, u64)> {
        match &self.entries {
            Entries::InMemory { .. } => None,
            Entries::InFile(file) => Some((&file.path, file.layout.file_bytes())),
        }
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    /// `None` if the file is damaged.
    fn read<T>(&self, file: &RunFile, read: impl FnOnce(&Table) -> io::Result<T>) -> Option<T> {
        let result = file.table().and_then(|table| read(&table));
        result.inspect_err(|_| self.is_damaged.store(true, Ordering::Relaxed)).ok()
    }

    /// Builds the filter of a file that was searched without one, if there is memory for it. Returns whether it has tried.
    pub(crate) fn build_filter(&self, memory: &Arc<Memory>) -> bool {
        let Entries::InFile(file) = &self.entries else { return false };
        if file.filter.get().is_some() || !file.wants_filter.load(Ordering::Relaxed) {
            return false;
        }
        let Some(mut filter) = Filter::new(self.summary.entries, memory) else { return false };

        for number in 0.. {
            let Some(part) = self.part(number) else { return true };
            if part.is_empty() {
                break;
            }
            part.iter().for_each(|entry| filter.insert(entry.hash()));
        }
        file.filter.get_or_init(|| filter);
        true
    }

    /// `false` if the run certainly has no entry with this hash.
    pub(crate) fn may_contain(&self, hash: u64) -> bool {
        let Entries::InFile(file) = &self.entries else { return true };
        let Some(filter) = file.filter.get() else {
            file.wants_filter.store(true, Ordering::Relaxed);
            return true;
        };
        filter.may_contain(hash)
    }

    /// `None` if the run is damaged.
    pub(crate) fn neighbours(&self, position: Entry) -> Option<Neighbours> {
        match &self.entries {
            Entries::InMemory { sorted, .. } => Some(Neighbours::among(sorted, position)),
            Entries::InFile(file) => self.read(file, |table| table.neighbours(position)),
        }
    }

    /// As [`Table::part`]; `None` if the run is damaged.
    fn part(&self, number: u64) -> Option<Vec<Entry>> {
        match &self.entries {
            Entries::InMemory { sorted, .. } => Some(if number == 0 { sorted.clone() } else { Vec::new() }),
            Entries::InFile(file) => self.read(file, |table| table.part(number)),
        }
    }

    /// This run and the next one together; `None` unless both are in memory.
    pub(crate) fn followed_by(&self, next: &Run, memory: &Arc<Memory>) -> Option<Run> {
        let (Entries::InMemory { sorted: older, .. }, Entries::InMemory { sorted: newer, .. }) =
            (&self.entries, &next.entries)
        else {
            return None;
        };

        // The stable sort merges sorted parts in linear time.
        let mut sorted = [&older[..], &newer[..]].concat();
        sorted.sort();
        Some(Run::in_memory(self.summary.clone().followed_by(&next.summary), sorted, memory))
    }

    /// Writes consecutive runs into one file. `None` if one of them is damaged, or `pace` has stopped the merge.
    pub(crate) fn merge(
        runs: &[Arc<Run>],
        fs: &Arc<dyn Fs>,
        path: PathBuf,
        pace: &dyn Fn(u64) -> bool,
    ) -> io::Result<Option<Run>> {
        let summary =
            runs[1..].iter().fold(runs[0].summary.clone(), |all, run| all.followed_by(&run.summary));
        let mut writer = TableWriter::begin(fs.open(&path, OpenMode::CreateNew)?, &summary)?;
        let mut inputs: Vec<_> =
            runs.iter().map(|run| Input { run, parts: 0, part: Vec::new(), at: 0 }).collect();
        let mut merged = Vec::new();
        loop {
            if inputs.iter_mut().any(|input| input.fill().is_none()) {
                return Ok(None);
            }

            // No entry up to this one is in a part that is still unread.
            let Some(last) = inputs.iter().filter_map(|input| input.part.last().copied()).min() else {
                break;
            };
            merged.clear();
            for input in &mut inputs {
                merged.extend_from_slice(input.take_through(last));
            }
            merged.sort();

            writer.push(&merged)?;
            if !pace((merged.len() * Entry::BYTES) as u64) {
                return Ok(None);
            }
        }
        Ok(Some(Run::in_file(summary, fs, path, writer.finish()?)))
    }
}

/// The position of a merge in one of its runs.
struct Input<'a> {
    run: &'a Run,
    /// How many parts were read.
    parts: u64,
    part: Vec<Entry>,
    at: usize,
}

impl Input<'_> {
    /// Reads the next part if this one is used up. `None` if the run is damaged.
    fn fill(&mut self) -> Option<()> {
        let has_ended = self.parts > 0 && self.part.is_empty();
        if self.at == self.part.len() && !has_ended {
            self.part = self.run.part(self.parts)?;
            self.parts += 1;
            self.at = 0;
        }
        Some(())
    }

    fn take_through(&mut self, last: Entry) -> &[Entry] {
        let rest = &self.part[self.at..];
        let count = rest.partition_point(|entry| *entry <= last);
        self.at += count;
        &rest[..count]
    }
}
