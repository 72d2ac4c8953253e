//! Moves or copies what a replica discards into `discarded/`. It reads no file that it moves.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::mark;

use super::job::{present, remove_if_empty};
use super::removed::Removed;
use super::reserve::Reserve;
use crate::discarded::next_path;
use crate::pages::{From, Pages, WINDOW_BYTES};
use crate::segment::{SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::{Discard, Fs, OpenMode, Provenance, is_no_space, paths, set_aside};

/// The files of one partition that are being discarded.
pub(super) struct Discarding<'a> {
    pub(super) fs: &'a dyn Fs,
    pub(super) root: &'a Path,
    pub(super) partition: PartitionId,
    pub(super) what: &'a Discard,
    pub(super) provenance: Provenance,
}

impl Discarding<'_> {
    /// Afterwards the moved files have left the log, even on a full disk: their successor may need their names.
    pub(super) fn run(&self, reserve: &mut Reserve, removed: &mut Removed) -> io::Result<()> {
        let fs = self.fs;
        let mut kept = self.keep(removed);
        if kept.as_ref().is_err_and(is_no_space) && !self.sources()?.is_empty() && reserve.release(fs)? {
            mark!("full disk: a log is discarded into the reserved space");
            kept = self.keep(removed);
        }

        match kept {
            Ok(()) => {}
            Err(error) if is_no_space(&error) => {
                tracing::warn!(partition = %self.partition, "cannot keep discarded entries, so they are deleted: {error}");
                self.delete(removed)?;
            }
            // A directory of another user or on another volume can still be renamed where it is.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::PermissionDenied | io::ErrorKind::CrossesDevices
                ) =>
            {
                for source in self.sources()? {
                    set_aside(fs, &source, &format!("it cannot be moved to the discarded logs: {error}"))?;
                }
            }
            Err(error) => return Err(error),
        }
        remove_if_empty(fs, &paths::topic_dir(self.root, self.partition.topic))
    }

    fn home(&self) -> PathBuf {
        paths::partition_home(self.root, self.partition)
    }

    /// The files or the directory to move, as far as they exist.
    fn sources(&self) -> io::Result<Vec<PathBuf>> {
        let all = match self.what {
            Discard::Log => vec![self.home()],
            Discard::Generation(generation) => vec![paths::generation_dir(&self.home(), *generation)],
            Discard::Segments { moved, .. } => moved.clone(),
        };

        let mut existing = Vec::new();
        for path in all {
            if self.fs.exists(&path)? {
                existing.push(path);
            }
        }
        Ok(existing)
    }

    fn keep(&self, removed: &mut Removed) -> io::Result<()> {
        let fs = self.fs;
        let sources = self.sources()?;
        let has_copies = matches!(self.what, Discard::Segments { copied, .. } if !copied.is_empty());
        if sources.is_empty() && !has_copies {
            return Ok(());
        }

        // An earlier discarded log may have had the same name.
        removed.sync(fs)?;
        let parent = paths::discarded_dir(self.root, self.partition);
        let new_home = next_path(fs, &parent, self.provenance)?;
        let directory = match self.what {
            Discard::Log => parent,
            Discard::Generation(_) => new_home.clone(),
            Discard::Segments { generation, .. } => paths::generation_dir(&new_home, *generation),
        };
        fs.create_dir_all(&directory)?;
        for ancestor in directory.ancestors().skip(1).take_while(|path| path.starts_with(self.root)) {
            fs.sync_dir(ancestor)?;
        }

        if let Discard::Segments { generation, copied, .. } = self.what {
            for (sequence, positions) in copied {
                let header =
                    SegmentHeader { partition: self.partition, generation: *generation, sequence: *sequence };
                self.copy_frames(&header, positions, &directory)?;
            }
        }
        for source in &sources {
            let name = source.file_name().filter(|_| *self.what != Discard::Log);
            fs.rename(source, &name.map_or_else(|| new_home.clone(), |name| directory.join(name)))?;
        }

        // If the disk is too full for these syncs, no successor is created before they have succeeded.
        removed.sync_later(&directory);
        if let Some(old_parent) = sources.first().and_then(|source| source.parent()) {
            removed.sync_later(old_parent);
        }
        removed.sync(fs).or_else(|error| if is_no_space(&error) { Ok(()) } else { Err(error) })?;
        mark!("discarded: entries are kept");
        tracing::info!(partition = %self.partition, path = %new_home.display(), "set aside entries that this replica has discarded");
        Ok(())
    }

    /// Writes a segment with some of the frames of another one. Damaged bytes are copied as they are.
    fn copy_frames(
        &self,
        header: &SegmentHeader,
        positions: &Range<u64>,
        directory: &Path,
    ) -> io::Result<()> {
        let fs = self.fs;
        let old_directory = paths::generation_dir(&self.home(), header.generation);
        let source = match fs.open(&paths::segment_path(&old_directory, header.sequence), OpenMode::Read) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            source => source?,
        };
        let mut pages = Pages::new(source, From::Cache)?.cut(positions.end);

        let path = paths::segment_path(directory, header.sequence);
        let copied = fs.open(&path, OpenMode::CreateNew).and_then(|copy| {
            copy.write_at(&[IoSlice::new(&header.to_block())], 0)?;
            for position in (positions.start..pages.length()).step_by(WINDOW_BYTES) {
                let bytes = pages.get(position, WINDOW_BYTES)?;
                copy.write_at(&[IoSlice::new(bytes)], SEGMENT_HEADER_BYTES + position - positions.start)?;
            }
            copy.sync()
        });
        if copied.as_ref().is_err_and(is_no_space) {
            present(fs.remove_file(&path))?;
        }
        copied
    }

    fn delete(&self, removed: &mut Removed) -> io::Result<()> {
        for source in self.sources()? {
            match self.what {
                Discard::Log | Discard::Generation(_) => removed.take_dir(self.fs, &source)?,
                Discard::Segments { .. } => removed.take_file(self.fs, &source)?,
            }
        }
        Ok(())
    }
}

/// Removes discarded logs, and the directories above them with the last one.
pub(super) fn remove_discarded(
    fs: &dyn Fs,
    root: &Path,
    removed: &mut Removed,
    partition: PartitionId,
    directories: &[PathBuf],
) -> io::Result<()> {
    for directory in directories {
        removed.take_dir(fs, directory)?;
    }
    remove_if_empty(fs, &paths::discarded_dir(root, partition))?;
    remove_if_empty(fs, &paths::discarded_root(root))
}
