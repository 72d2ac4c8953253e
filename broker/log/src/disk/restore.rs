//! Restores an open file that another program has deleted, renamed or replaced, before anything in it is acknowledged.
//!
//! Only the disk thread does this, for the files of a round. The broker removes a file only after the last round that has it, so
//! none of those is mistaken for a lost one.

use std::io;
use std::path::Path;

use super::job::present;
use crate::{Fatal, File, Fs, Location, LockFile, is_no_space, paths, set_aside};

/// What restoring needs to know about the broker.
pub(super) struct Restorer {
    /// Shows whether the data directory itself is gone. Nothing is restored then: its path may belong to another broker.
    pub(super) lock_file: Option<LockFile>,
    /// Waits briefly before another attempt; `false` if waiting is of no use.
    pub(super) waits: fn() -> bool,
}

impl Restorer {
    /// Returns when the file's path leads to its content, durably. That takes one system call if it always did.
    pub(super) fn keep_in_place(&self, fs: &dyn Fs, root: &Path, file: &dyn File) -> Result<(), Fatal> {
        let Location::Missing(path) = file.location() else { return Ok(()) };
        let mut is_logged = false;
        loop {
            self.lock_file.as_ref().map_or(Ok(()), LockFile::check)?;
            let Err(error) = restore(fs, root, file, path) else { break };
            // Exiting would lose the only copy, so the broker waits if the cause can pass.
            let can_pass = is_no_space(&error)
                || matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied);
            if can_pass && !std::mem::replace(&mut is_logged, true) {
                tracing::error!(
                    file = %path.display(),
                    "cannot restore a deleted file: {error}; writes wait until that is corrected; do not restart the broker, \
                     because it has the only copy"
                );
            }
            if !(can_pass && (self.waits)()) {
                return Err(Fatal::file("restoration", path, error));
            }
        }
        tracing::warn!(
            file = %path.display(),
            "another program deleted, renamed or replaced this file; it was restored from the open descriptor"
        );
        Ok(())
    }
}

fn restore(fs: &dyn Fs, root: &Path, file: &dyn File, path: &Path) -> io::Result<()> {
    let copy = paths::unfinished(path);
    path.parent().map_or(Ok(()), |directory| fs.create_dir_all(directory))?;
    present(fs.remove_file(&copy))?;
    file.mirror_to(&copy)?;
    file.sync()?;
    if fs.exists(path)? {
        set_aside(fs, path, "it took the place of a file that the broker was writing")?;
    }
    fs.rename(&copy, path)?;
    let mut directories = path.ancestors().skip(1).take_while(|directory| directory.starts_with(root));
    directories.try_for_each(|directory| fs.sync_dir(directory))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::rig::{BIG, Rig, SMALL, Script, stored};
    use crate::{Entry, Folder, Round, is_aside, paths};

    fn assert_recovers(rig: &mut Rig, entries: &[Entry]) {
        assert!(!rig.restart().lost_end);
        assert_eq!(rig.entries(), entries.iter().map(stored).collect::<Vec<_>>());
    }

    fn write(rig: &mut Rig, entries: &[Entry]) {
        rig.append(entries);
        rig.settle();
    }

    #[test]
    fn a_sync_restores_files_however_they_were_taken_away() {
        let accidents: [fn(&Rig); 6] = [
            |rig| fs::remove_file(rig.segment(1)).unwrap(),
            |rig| fs::rename(rig.segment(1), rig.dir.path().join("rotated")).unwrap(),
            |rig| {
                fs::copy(rig.segment(1), rig.dir.path().join("copy")).unwrap();
                fs::rename(rig.dir.path().join("copy"), rig.segment(1)).unwrap();
            },
            |rig| fs::remove_dir_all(paths::topics_dir(rig.dir.path())).unwrap(),
            |rig| fs::rename(rig.folder(), tempfile::tempdir().unwrap().path()).unwrap(),
            |rig| fs::remove_file(paths::meta_path(rig.dir.path(), 1)).unwrap(),
        ];
        for accident in accidents {
            let (mut rig, entries) = (Rig::new(BIG), Script::start().batches(8));
            write(&mut rig, &entries[..2]);
            // The second accident hits the restored file.
            for later in [&entries[2..4], &entries[4..6]] {
                accident(&rig);
                write(&mut rig, later);
            }
            write(&mut rig, &entries[6..]);
            rig.mark();
            assert_recovers(&mut rig, &entries);
        }
    }

    #[test]
    fn a_file_that_replaced_a_segment_is_kept() {
        let mut rig = Rig::new(BIG);
        fs::remove_file(rig.segment(1)).unwrap();
        fs::write(rig.segment(1), "other").unwrap();
        write(&mut rig, &Script::start().batches(1));
        let mut files = fs::read_dir(rig.folder()).unwrap().map(|entry| entry.unwrap().path());
        let aside = files.find(|path| is_aside(path.to_str().unwrap())).unwrap();
        assert_eq!(fs::read(aside).unwrap(), b"other");
    }

    #[test]
    fn a_deleted_next_segment_is_restored_when_it_is_used() {
        let (mut rig, entries) = (Rig::new(SMALL), Script::start().batches(8));
        write(&mut rig, &entries[..2]);
        assert_eq!(rig.log.sequence(), 1);
        [1, 2].into_iter().for_each(|sequence| fs::remove_file(rig.segment(sequence)).unwrap());
        write(&mut rig, &entries[2..]);
        assert_recovers(&mut rig, &entries);
    }

    #[test]
    fn closing_restores_an_idle_log() {
        let (mut rig, entries) = (Rig::new(BIG), Script::start().batches(2));
        write(&mut rig, &entries);
        fs::remove_dir_all(rig.folder()).unwrap();
        let mut round = Round::default();
        rig.log.close(&mut round);
        rig.disk.run(vec![round]).unwrap();
        assert_recovers(&mut rig, &entries);
    }

    #[test]
    fn no_round_completes_once_the_data_directory_is_gone() {
        let (mut rig, other) = (Rig::new(BIG), tempfile::tempdir().unwrap());
        let folder = Folder::open(other.path(), uuid::Uuid::nil()).unwrap();
        rig.disk.set_lock_file(folder.lock_file().clone());
        rig.append(&Script::start().batches(1));
        [other.path(), rig.dir.path()].into_iter().for_each(|root| fs::remove_dir_all(root).unwrap());
        let round = rig.plan();
        assert!(rig.disk.run(vec![round]).is_err());
        assert!(!rig.dir.path().exists());
    }
}
