//! Segment files whose names do not match their headers: exchanged, renamed, copied, or of another log.
//!
//! The header decides. A file with the name of another segment is first renamed to `….log.away`, and then gets its own name
//! if that is free. If it is not free, the file is a copy and is set aside; so is a file of another log. A file without a
//! segment's name is used only if a segment is missing, because people make copies.

use std::path::{Path, PathBuf};

use super::OpenError;
use crate::aside::{free_name, is_aside, set_aside};
use crate::segment::{SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::{Fs, OpenMode, paths};

/// The ending of a segment file's name until the file gets its own name.
const AWAY: &str = "away";

/// The other endings that are normal in a log's folder.
const USUAL: [&str; 3] = [".idx", ".tmp", ".new"];

/// A file with a segment's header but no segment's name. The name that it should have is free.
pub(super) struct Stray {
    pub(super) sequence: u64,
    path: PathBuf,
}

/// Whether a log creates files with such a name.
pub(super) fn is_usual(name: &str) -> bool {
    paths::segment_sequence(name).is_some() || is_aside(name) || USUAL.iter().any(|end| name.ends_with(end))
}

/// Whether recovery looks for a segment's header in a file with this name.
pub(crate) fn may_be_segment(name: &str) -> bool {
    paths::segment_sequence(name).is_some() || !is_usual(name)
}

/// Gives segment files the names that their headers say. Returns files with a segment's header but another kind of name.
///
/// # Errors
/// The file system fails.
pub(super) fn sort_out(fs: &dyn Fs, dir: &Path, log: &SegmentHeader) -> Result<Vec<Stray>, OpenError> {
    let is_of = |header: &SegmentHeader| SegmentHeader { sequence: 0, ..*header } == *log;
    let list = || fs.list(dir).map_err(OpenError::io(dir));
    let rename = |from: &Path, to: &Path| fs.rename(from, to).map_err(OpenError::io(from));
    let aside = |path: &Path, why: &str| set_aside(fs, path, why).map_err(OpenError::io(path));
    for name in list()? {
        let path = dir.join(&name);
        let Some(named) = paths::segment_sequence(&name) else { continue };
        match header_of(fs, &path) {
            Some(header) if !is_of(&header) => {
                let SegmentHeader { partition, generation, sequence } = header;
                let whose = format!("segment {sequence} of generation {generation} of partition {partition}");
                aside(&path, &format!("its header identifies it as {whose}"))?;
            }
            Some(header) if header.sequence != named => {
                let away = free_name(fs, &path, AWAY).map_err(OpenError::io(&path))?;
                rename(&path, &away)?;
            }
            _ => {}
        }
    }
    let mut strays = Vec::new();
    for name in list()?.into_iter().filter(|name| !is_usual(name)) {
        let path = dir.join(&name);
        let Some(header) = header_of(fs, &path).filter(is_of) else { continue };
        let own = paths::segment_path(dir, header.sequence);
        let taken = fs.exists(&own).map_err(OpenError::io(&own))?;
        match (name.ends_with(AWAY), taken) {
            (true, false) => rename(&path, &own)?,
            (true, true) => aside(&path, "its header identifies it as a segment that already has a file")?,
            (false, false) => strays.push(Stray { sequence: header.sequence, path }),
            (false, true) => {}
        }
    }
    fs.sync_dir(dir).map_err(OpenError::io(dir))?;
    Ok(strays)
}

impl Stray {
    /// Gives the file its own name, if that is still free.
    pub(super) fn take_place(self, fs: &dyn Fs, dir: &Path) -> Result<(), OpenError> {
        let own = paths::segment_path(dir, self.sequence);
        let placed = match fs.exists(&own) {
            Ok(false) => fs.rename(&self.path, &own).and_then(|()| fs.sync_dir(dir)),
            other => other.map(drop),
        };
        placed.map_err(OpenError::io(&self.path))
    }
}

/// The header of a segment file; `None` if there is none or the disk cannot read it.
fn header_of(fs: &dyn Fs, path: &Path) -> Option<SegmentHeader> {
    let file = fs.open(path, OpenMode::Read).ok()?;
    let mut block = [0; SEGMENT_HEADER_BYTES as usize];
    let read = file.read_at(&mut block, 0).ok()?;
    SegmentHeader::parse(&block[..read]).ok()
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Index;

    use super::super::tests::{crashed, ranges, stored_all};
    use super::*;
    use crate::Entry;
    use crate::rig::{PARTITION, Rig, SMALL};

    /// Names of files that are exchanged.
    fn swap(rig: &Rig, one: u64, other: u64) {
        let between = rig.folder().join("between");
        std::fs::rename(rig.segment(one), &between).unwrap();
        std::fs::rename(rig.segment(other), rig.segment(one)).unwrap();
        std::fs::rename(between, rig.segment(other)).unwrap();
    }

    fn whole(rig: &mut Rig, entries: &[Entry]) {
        for _ in 0..2 {
            let recovered = rig.restart();
            assert_eq!((recovered.last_index, recovered.lost_end), (entries.last().unwrap().index, false));
            assert_eq!(ranges(&recovered.damage), []);
            assert_eq!(rig.entries(), stored_all(entries));
        }
    }

    #[test]
    fn swapped_segments_are_what_their_headers_say() {
        let (mut rig, entries) = crashed(SMALL, 8, 2);
        for (one, other) in [(1, 2), (2, 4), (1, 3)] {
            swap(&rig, one, other);
            whole(&mut rig, &entries);
        }
        swap(&rig, 1, 2);
        swap(&rig, 2, 3);
        whole(&mut rig, &entries);
    }

    #[test]
    fn a_renamed_segment_is_found_where_one_is_missing() {
        let (mut rig, entries) = crashed(SMALL, 10, 0);
        let count = rig.log.segments_len() as u64;
        for renamed in [vec![1], vec![2], vec![count], vec![count - 1, count], (1..=count).collect()] {
            for sequence in renamed {
                let name = rig.folder().join(format!("old {sequence}.log"));
                std::fs::rename(rig.segment(sequence), name).unwrap();
            }
            whole(&mut rig, &entries);
        }
    }

    #[test]
    fn a_renamed_last_segment_is_found_by_the_durable_mark() {
        let (mut rig, entries) = crashed(SMALL, 10, 0);
        let last = rig.log.segments_len() as u64;
        // The prepared segment would show that one is missing before it.
        std::fs::remove_file(rig.segment(last + 1)).unwrap();
        std::fs::rename(rig.segment(last), rig.folder().join("old.log")).unwrap();
        whole(&mut rig, &entries);
    }

    #[test]
    fn a_copy_takes_nobodys_place_and_is_kept() {
        let (mut rig, entries) = crashed(SMALL, 8, 2);
        let copy = rig.folder().join("0000000002.log.bak");
        std::fs::copy(rig.segment(2), &copy).unwrap();
        whole(&mut rig, &entries);
        assert!(copy.exists());
        // It replaces another file: that one is lost, and nothing else.
        std::fs::copy(&copy, rig.segment(3)).unwrap();
        let recovered = rig.restart();
        assert_eq!((ranges(&recovered.damage), recovered.last_index), (vec![(18, 26)], Index(20)));
        assert!(rig.folder().join("0000000003.log.away.aside").exists());
    }

    #[test]
    fn a_file_of_another_log_is_set_aside_and_costs_the_one_in_whose_place_it_lay() {
        let (mut rig, _) = crashed(SMALL, 8, 2);
        let header = SegmentHeader { partition: PARTITION, generation: 2, sequence: 2 };
        rig.damage(2, 0, |bytes| bytes[..4096].copy_from_slice(&header.to_block()));
        let lying_there = std::fs::read(rig.segment(2)).unwrap();
        for _ in 0..2 {
            let recovered = rig.restart();
            assert_eq!((ranges(&recovered.damage), recovered.last_index), (vec![(9, 17)], Index(20)));
            assert!(std::fs::read(rig.folder().join("0000000002.log.aside")).unwrap() == lying_there);
        }
    }
}
