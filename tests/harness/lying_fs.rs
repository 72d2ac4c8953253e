//! A file system in memory that does what disks do to programs that do not sync.
//!
//! Everything comes from a seed. What was not synced can be lost, torn and reordered by sector of 512 bytes when the
//! power dies, and lives on in the cache when only the process dies. Names are durable once their folder is synced.
//! After a failed sync the pages count as clean: reads through the cache still see them, the disk does not have them.
//! Slices of maps are watched: one that is written over, or that shows what nobody wrote, is a violation.

mod content;
mod erasures;
mod image;
mod keep;
mod names;
mod open_file;
mod state;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use caudal_broker_log::{File, FileCache, Fs, OpenMode};

use content::Content;
use erasures::Watch;
pub use erasures::{Erasure, Snapshot};
use names::Node;
use open_file::OpenFile;
use state::{Plan, State, Step, power_cut};

/// The folder that is always there.
pub const ROOT: &str = "/data";

/// How a world ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// The process dies, the cache lives.
    ProcessDies,
    /// The power dies: of what was not synced, a random part is kept.
    PowerDies,
}

/// What a call does, to name it in a plan of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Op {
    /// Makes a file.
    Create,
    /// Writes a file.
    Write,
    /// Syncs a file.
    Sync,
    /// Takes room.
    Allocate,
    /// Cuts or extends a file.
    SetLength,
    /// Makes folders.
    CreateFolder,
    /// Renames a file.
    Rename,
    /// Removes a file or a folder.
    Remove,
    /// Syncs a folder.
    SyncFolder,
    /// Opens, reads or asks for facts.
    Read,
}

impl Op {
    /// Whether it counts for [`LyingFs::cut_after`].
    fn changes(self) -> bool {
        self != Op::Read
    }
}

/// How a call fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The disk has a fault.
    Io,
    /// The disk is full.
    NoSpace,
}

impl From<Fault> for io::Error {
    fn from(fault: Fault) -> io::Error {
        match fault {
            Fault::Io => io::Error::other("the disk has a fault (planned)"),
            Fault::NoSpace => io::ErrorKind::StorageFull.into(),
        }
    }
}

#[derive(Debug)]
struct PowerCut;

impl std::fmt::Display for PowerCut {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the power is off (planned)")
    }
}

impl std::error::Error for PowerCut {}

/// Whether an error is the power cut that [`LyingFs::cut_after`] planned, also below other errors.
pub fn is_power_cut(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut next = Some(error);
    while let Some(error) = next {
        let io = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        if error.is::<PowerCut>() || io.is_some_and(|inner| inner.is::<PowerCut>()) {
            return true;
        }
        next = error.source();
    }
    false
}

/// The file system. Clones are the same one.
#[derive(Clone)]
pub struct LyingFs {
    state: Arc<Mutex<State>>,
    cache: Arc<FileCache>,
    /// Whether this handle belongs to the program under test.
    is_program: bool,
}

impl LyingFs {
    /// A file system with nothing but the folder [`ROOT`].
    pub fn new(seed: u64) -> LyingFs {
        let state = Arc::new(Mutex::new(State::new(seed, Path::new(ROOT))));
        LyingFs { state, cache: Arc::default(), is_program: false }
    }

    /// The same file system, for the program under test. Its [`Erasure`]s can be told from those of the test.
    pub fn for_program(&self) -> LyingFs {
        LyingFs { is_program: true, ..self.clone() }
    }

    /// Reports every [`Erasure`] of the watched files from now on. `report` must not use this file system.
    pub fn watch(&self, is_watched: fn(&Path) -> bool, report: impl Fn(Erasure) + Send + 'static) {
        self.state().watch = Some(Watch { is_watched, report: Box::new(report) });
    }

    /// The paths of all watched files.
    pub fn watched_files(&self) -> Vec<PathBuf> {
        self.state().watched_files(Path::new(ROOT)).into_iter().map(|(path, _)| path).collect()
    }

    /// A file as it is now. Unlike a read, this neither meets nor uses up a planned fault.
    ///
    /// # Errors
    /// When there is no such file.
    pub fn snapshot(&self, path: &Path) -> io::Result<Snapshot> {
        let mut state = self.state();
        let file = state.names.file(path)?;
        Ok(state.snapshot(file))
    }

    /// Ends the world: open files are dead, planned faults are forgotten, and the next process finds what is left.
    pub fn crash(&self, crash: Crash) {
        self.state().crash(crash == Crash::PowerDies);
    }

    /// Lets a call fail: the one after `after` others of its kind whose path contains `path_has`.
    ///
    /// A failed write leaves some of its sectors in the cache, a failed sync some of them on the disk.
    pub fn fail(&self, op: Op, path_has: &str, after: u64, fault: Fault) {
        self.state().plans.push(Plan { op, path_has: path_has.to_owned(), after, fault });
    }

    /// Cuts the power in the middle of the changing call after the next `operations`: that and all later calls fail
    /// until [`LyingFs::crash`].
    pub fn cut_after(&self, operations: u64) {
        self.state().left = Some(operations);
    }

    /// Fails the changing call after the next `operations`, whatever its kind.
    pub fn fail_after(&self, operations: u64, fault: Fault) {
        let mut state = self.state();
        state.failing_call = Some((state.operations + operations + 1, fault));
    }

    /// The kernel fails to write back the dirty files whose path contains `path_has`. Their pages count as clean, and only the
    /// next sync of each reports the error, even in another process.
    pub fn fail_writeback(&self, path_has: &str) {
        let State { names, files, random, failed_is_unreadable, .. } = &mut *self.state();
        for (path, node) in &names.current {
            if let Node::File(file) = node
                && path.to_string_lossy().contains(path_has)
                && let Some(content) = files.get_mut(file).filter(|content| content.is_dirty())
            {
                content.fail_sync(random, *failed_is_unreadable);
                content.has_unreported_error = true;
            }
        }
    }

    /// The changing calls so far.
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Limits the room that all files take together, in bytes.
    pub fn set_quota(&self, bytes: Option<u64>) {
        self.state().quota = bytes;
    }

    /// The room that all files take, in bytes.
    pub fn used(&self) -> u64 {
        self.state().used()
    }

    /// How many calls the quota has rejected.
    pub fn rejections(&self) -> u64 {
        self.state().rejections
    }

    /// Whether reads can go past the cache.
    pub fn set_direct_reads(&self, possible: bool) {
        self.state().direct_reads = possible;
    }

    /// Flips bits of a byte at rest.
    ///
    /// # Errors
    /// When there is no such file.
    pub fn flip(&self, path: &Path, position: u64, mask: u8) -> io::Result<()> {
        self.damage(path, |content| content.change_at_rest(position, |byte| byte ^ mask))
    }

    /// Overwrites bytes at rest with zeros.
    ///
    /// # Errors
    /// When there is no such file.
    pub fn zero(&self, path: &Path, range: std::ops::Range<u64>) -> io::Result<()> {
        self.damage(path, |content| range.for_each(|position| content.change_at_rest(position, |_| 0)))
    }

    /// Whether the disk gives no block of which a failed sync lost something, until it is written again or the power goes.
    pub fn set_failed_unreadable(&self, on: bool) {
        self.state().failed_is_unreadable = on;
    }

    /// Makes a range of a file unreadable, until it is written as a whole.
    ///
    /// # Errors
    /// When there is no such file.
    pub fn make_unreadable(&self, path: &Path, start: u64, end: u64) -> io::Result<()> {
        self.damage(path, |content| content.unreadable.insert(start, end))
    }

    /// The file of the last write, if that failed because it shared a block with unreadable bytes. It is returned only once.
    pub fn take_refused_write(&self) -> Option<PathBuf> {
        self.state().refused_write.take()
    }

    /// The disk gives all of a file again.
    ///
    /// # Errors
    /// When there is no such file.
    pub fn make_readable(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        let file = state.names.file(path)?;
        state.content(file).unreadable.cut(0);
        Ok(())
    }

    /// What must never happen and did: writes over slices that someone holds, slices of what nobody wrote or a dead
    /// process left unsynced, reads of the disk before a sync.
    pub fn violations(&self) -> Vec<String> {
        self.state().violations.clone()
    }

    /// A number that stands for all durable names and bytes.
    pub fn durable_hash(&self) -> u64 {
        self.state().durable_hash()
    }

    /// Writes down the changing calls from here on, or stops; those so far come back.
    pub fn trace(&self, on: bool) -> Vec<String> {
        std::mem::replace(&mut self.state().trace, on.then(Vec::new)).unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn damage(&self, path: &Path, change: impl FnOnce(&mut Content)) -> io::Result<()> {
        let mut state = self.state();
        let file = state.names.file(path)?;
        state.erasing((file, path), false, |state| change(state.content(file)));
        Ok(())
    }

    fn read<T>(&self, path: &Path, run: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.state();
        match state.step(Op::Read, path, String::new)? {
            Step::Goes => run(&mut state),
            Step::Fails(fault) => Err(fault.into()),
            Step::Cut => Err(power_cut()),
        }
    }

    fn change(
        &self,
        op: Op,
        path: &Path,
        verb: &str,
        run: impl FnOnce(&mut State) -> io::Result<()>,
    ) -> io::Result<()> {
        let what = || format!("{verb} {}", path.display());
        self.state().all_or_nothing((op, path), what, run)
    }
}

impl Fs for LyingFs {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        if mode == OpenMode::CreateNew {
            self.change(Op::Create, path, "create", |state| state.new_file(path).map(drop))?;
        }
        let (file, epoch) = self.read(path, |state| {
            let file = state.names.file(path)?;
            if mode == OpenMode::Alone && state.content(file).is_in_use() {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            state.content(file).handles += 1;
            Ok((file, state.epoch))
        })?;
        let writable = matches!(mode, OpenMode::CreateNew | OpenMode::ReadWrite | OpenMode::Alone);
        Ok(Arc::new(OpenFile { fs: self.clone(), file, epoch, path: path.to_owned(), writable }))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        if self.read(path, |state| Ok(state.names.get(path) == Some(Node::Folder)))? {
            return Ok(());
        }
        self.change(Op::CreateFolder, path, "create folder", |state| state.names.create_folders(path))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.read(path, |state| state.names.list(path))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.read(path, |state| Ok(state.names.get(path).is_some()))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(Op::Rename, to, "rename to", |state| {
            state.renaming(&[from, to], self.is_program, |state| state.names.rename(from, to))
        })
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.change(Op::Rename, one, "exchange", |state| {
            state.renaming(&[one, other], self.is_program, |state| state.names.exchange(one, other))
        })
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.change(Op::Remove, path, "remove", |state| {
            state.renaming(&[path], self.is_program, |state| state.names.remove_file(path))
        })
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.read(path, |state| state.names.check_empty(path))?;
        self.change(Op::Remove, path, "remove folder", |state| state.names.remove_all(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.change(Op::Remove, path, "remove folder", |state| {
            state.renaming(&[path], self.is_program, |state| state.names.remove_all(path))
        })
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.change(Op::SyncFolder, path, "sync folder", |state| state.names.sync(path))
    }

    fn file_cache(&self) -> &Arc<FileCache> {
        &self.cache
    }
}

#[cfg(test)]
mod tests;
