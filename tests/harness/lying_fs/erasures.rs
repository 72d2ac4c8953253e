//! Reports the calls that destroy stored bytes, so that a test can judge what a program has deleted.

use std::path::{Path, PathBuf};

use super::image::{Image, Ranges, SECTOR};
use super::state::State;

/// A file at one moment.
pub struct Snapshot {
    image: Image,
    unreadable: Ranges,
}

impl Snapshot {
    /// Its content, with zeros in place of unreadable bytes. Space at its end that was never written is omitted.
    pub fn bytes(&self) -> Vec<u8> {
        let sectors = self.image.sectors.keys().next_back().map_or(0, |last| last + 1);
        let length = self.image.length.min(sectors * SECTOR as u64);
        let mut bytes = vec![0; length as usize];
        self.image.read(0, &mut bytes);

        for (start, end) in self.unreadable.within(0, length) {
            bytes[start as usize..end as usize].fill(0);
        }
        bytes
    }
}

/// A watched file was overwritten, shortened, damaged or deleted, or got a name that is not watched.
pub struct Erasure {
    /// The number of the file, which a rename keeps. Later files have higher numbers.
    pub file: u64,
    /// Its name before the call.
    pub path: PathBuf,
    /// Whether the call came through [`super::LyingFs::for_program`]. Otherwise it is the test's own.
    pub is_by_program: bool,
    /// Its content before the call.
    pub before: Snapshot,
    /// `None` if the whole file is gone.
    pub after: Option<Snapshot>,
}

pub(super) struct Watch {
    pub(super) is_watched: fn(&Path) -> bool,
    pub(super) report: Box<dyn Fn(Erasure) + Send>,
}

impl State {
    pub(super) fn is_watched(&self, path: &Path) -> bool {
        self.watch.as_ref().is_some_and(|watch| (watch.is_watched)(path))
    }

    pub(super) fn snapshot(&mut self, file: u64) -> Snapshot {
        let content = self.content(file);
        Snapshot { image: content.cached.clone(), unreadable: content.unreadable.clone() }
    }

    /// The watched files at or below a path.
    pub(super) fn watched_files(&self, path: &Path) -> Vec<(PathBuf, u64)> {
        let files = self.names.files_within(path).filter(|(name, _)| self.is_watched(name));
        files.map(|(name, file)| (name.clone(), file)).collect()
    }

    /// Runs a change that may destroy bytes of one file.
    pub(super) fn erasing<T>(
        &mut self,
        (file, path): (u64, &Path),
        is_by_program: bool,
        change: impl FnOnce(&mut State) -> T,
    ) -> T {
        if !self.is_watched(path) {
            return change(self);
        }
        let before = self.snapshot(file);
        let result = change(self);
        let after = Some(self.snapshot(file));
        self.report(Erasure { file, path: path.to_owned(), is_by_program, before, after });
        result
    }

    /// Runs a change of the names at or below these paths.
    pub(super) fn renaming<T>(
        &mut self,
        paths: &[&Path],
        is_by_program: bool,
        change: impl FnOnce(&mut State) -> T,
    ) -> T {
        let watched = |state: &State| -> Vec<(PathBuf, u64)> {
            paths.iter().flat_map(|path| state.watched_files(path)).collect()
        };
        let files = watched(self);
        let result = change(self);
        let remaining = watched(self);

        for (path, file) in files {
            if remaining.iter().all(|(_, other)| *other != file) {
                let before = self.snapshot(file);
                self.report(Erasure { file, path, is_by_program, before, after: None });
            }
        }
        result
    }

    fn report(&self, erasure: Erasure) {
        if let Some(watch) = &self.watch {
            (watch.report)(erasure);
        }
    }
}
