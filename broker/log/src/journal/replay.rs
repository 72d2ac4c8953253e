//! Writes the journal's records to their segments at startup, before anything reads a log.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::mark;
use parking_lot::Mutex;

use super::contents::{self, Contents};
use super::mark::Mark;
use crate::disk::{each, present};
use crate::meta::open_or_create;
use crate::pages::{From, Pages, is_bad_sector};
use crate::recovery::may_be_segment;
use crate::segment::{HeaderError, SEGMENT_HEADER_BYTES};
use crate::{
    FRAME_HEADER_BYTES, Fatal, File, FrameHeader, Fs, MetaLog, OpenMode, SegmentHeader, SegmentWrite, paths,
    set_aside,
};

#[derive(Debug, thiserror::Error)]
#[error(
    "cannot replay the journal: {} failed: {}; fix the cause and start again, and keep journal.a and journal.b, which \
     contain acknowledged records", .0.what, .0.source
)]
pub struct ReplayError(#[from] pub Fatal);

/// A journal whose records are durable in their segments.
#[must_use = "no log may be opened before `finish`"]
pub struct Replayed {
    fs: Arc<dyn Fs>,
    root: PathBuf,
    contents: Contents,
    /// Partitions whose segment is missing, unreadable or inconsistent with the journal.
    unmatched: BTreeSet<PartitionId>,
}

/// Replays the journal, if there is one. It runs before the meta log is opened, because a lost one is rebuilt from segments.
///
/// # Errors
/// From the disk. The journal is unchanged.
pub fn replay(fs: &Arc<dyn Fs>, root: &Path) -> Result<Replayed, ReplayError> {
    let mut contents = contents::read(&**fs, root, From::Disk).map_err(|e| Fatal::file("read", root, e))?;
    let writes: Vec<_> = std::mem::take(&mut contents.writes).into_values().collect();
    if !writes.is_empty() {
        let bytes: usize = writes.iter().flatten().map(|write| write.bytes.len()).sum();
        tracing::info!(partitions = writes.len(), bytes, "replaying the journal");
    }
    let unmatched = Arc::new(Mutex::new(BTreeSet::new()));
    // Without the mark, nothing shows whether the last blocks are missing.
    let may_lack_releases = contents.damage.is_some() || contents.mark.is_none();
    let shared = (Arc::clone(fs), root.to_owned(), Arc::clone(&unmatched), may_lack_releases);
    each(&**fs, writes, move |writes| {
        let (fs, root, unmatched, may_lack_releases) = &shared;
        for writes in writes.chunk_by(|one, other| one.segment == other.segment) {
            let SegmentHeader { partition, generation, sequence } = writes[0].segment;
            let directory = paths::partition_dir(root, partition, generation);
            let failed = |error| Fatal::file("write", &paths::segment_path(&directory, sequence), error);
            if !restore_segment(&**fs, &directory, writes, *may_lack_releases).map_err(failed)? {
                unmatched.lock().insert(partition);
            }
        }
        Ok(())
    })?;
    let unmatched = std::mem::take(&mut *unmatched.lock());
    Ok(Replayed { fs: Arc::clone(fs), root: root.to_owned(), contents, unmatched })
}

impl Replayed {
    /// Marks the logs that may lack acknowledged entries, and then empties the journal.
    ///
    /// # Errors
    /// From the disk.
    pub fn finish(self, meta: &mut MetaLog) -> Result<(), ReplayError> {
        let damage = self.contents.damage.as_ref();
        if let Some(damage) = damage {
            mark!("journal: damage is found");
            tracing::error!(
                "the journal is damaged: {damage}; every partition on this broker may lack its newest records, and will be \
                 restored from other replicas if it has any"
            );
        }
        for partition in self.unmatched.iter().filter(|_| damage.is_none()) {
            mark!("journal: records match no segment");
            tracing::error!(%partition, "the journal has records for a segment that is missing or unreadable, or does not match them");
        }
        let logs = meta.partitions().iter().filter(|(id, log)| **id != PartitionId::CONTROL && !log.removed);
        let lost: Vec<PartitionId> =
            logs.map(|(id, _)| *id).filter(|id| damage.is_some() || self.unmatched.contains(id)).collect();
        meta.note_lost_ends(&lost).map_err(|error| Fatal::new("write", "the meta log", error))?;
        Ok(self.reset(!lost.is_empty()).map_err(|error| Fatal::file("write", &self.root, error))?)
    }

    fn reset(&self, keeps_files: bool) -> io::Result<()> {
        let (fs, path) = (&*self.fs, paths::journal_mark_path(&self.root));
        let Contents { mark, sequence, files, .. } = &self.contents;
        if mark.is_none() {
            // A bad sector cannot be overwritten in part.
            present(fs.remove_file(&path))?;
            if files.is_empty() {
                return Ok(());
            }
            tracing::warn!(file = %path.display(), "the record of the journal's length is missing or corrupt; creating it again");
        }
        let empty = Mark { freed: *sequence, ..Mark::default() };
        if *mark != Some(empty) {
            let file = open_or_create(fs, &path)?;
            empty.write(&*file).and_then(|()| file.sync()).and_then(|()| fs.sync_dir(&self.root))?;
        }
        for (path, _) in files.iter().filter(|(_, length)| *length > 0) {
            if keeps_files {
                mark!("journal: a file is set aside");
                set_aside(fs, path, "it may contain records that could not be replayed")?;
            } else {
                let file = fs.open(path, OpenMode::ReadWrite)?;
                file.set_len(0).and_then(|()| file.sync())?;
            }
        }
        Ok(())
    }
}

/// Makes the writes to one segment durable. Returns whether it has a file that can take them.
fn restore_segment(
    fs: &dyn Fs,
    directory: &Path,
    writes: &[SegmentWrite],
    may_lack_releases: bool,
) -> io::Result<bool> {
    let Some(file) = find_segment(fs, directory, &writes[0].segment)? else { return Ok(false) };
    // Even bytes that look right are written: after a failed writeback, the cache has what the disk lacks.
    let restore = || {
        let is_complete = match may_lack_releases {
            true => extend_chain(&file, writes)?,
            false => write_all(&*file, writes).map(|()| true)?,
        };
        file.sync().map(|()| is_complete)
    };
    let is_unreadable = |write: &SegmentWrite| {
        file.read_at(&mut vec![0; write.bytes.len()], write.position)
            .is_err_and(|error| is_bad_sector(&error))
    };
    // The first sync may report a failure of the previous process.
    match restore().or_else(|_| restore()) {
        Err(error) if is_bad_sector(&error) && writes.iter().any(is_unreadable) => Ok(false),
        restored => restored,
    }
}

/// As in recovery, a file is what its header says. Its name counts only if the header is damaged.
fn find_segment(fs: &dyn Fs, directory: &Path, segment: &SegmentHeader) -> io::Result<Option<Arc<dyn File>>> {
    let open = |path: &Path| {
        let file = fs.open(path, OpenMode::ReadWrite)?;
        let header = Pages::new(Arc::clone(&file), From::Cache)?.head(SEGMENT_HEADER_BYTES as usize)?;
        io::Result::Ok((file, segment.check(&header)))
    };
    let is_missing =
        |error: &io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
    match open(&paths::segment_path(directory, segment.sequence)) {
        Ok((file, Ok(()) | Err(HeaderError::NotAHeader))) => return Ok(Some(file)),
        Err(error) if !is_missing(&error) => return Err(error),
        _ => {}
    }
    mark!("journal: a segment is not under its name");
    let names =
        fs.list(directory).or_else(|error| if is_missing(&error) { Ok(Vec::new()) } else { Err(error) })?;
    let files =
        names.iter().filter(|name| may_be_segment(name)).filter_map(|name| open(&directory.join(name)).ok());
    let mut matching: Vec<_> = files.filter_map(|(file, header)| header.ok().map(|()| file)).collect();
    // Of several copies, recovery might choose another one.
    Ok(matching.pop().filter(|_| matching.is_empty()))
}

fn write_all(file: &dyn File, writes: &[SegmentWrite]) -> io::Result<()> {
    writes.chunk_by(|one, next| one.position + one.bytes.len() as u64 == next.position).try_for_each(|run| {
        let slices: Vec<_> = run.iter().map(|write| IoSlice::new(&write.bytes)).collect();
        file.write_at(&slices, run[0].position)
    })
}

/// Writes only frames that continue the segment's intact ones. Returns whether all did.
fn extend_chain(file: &Arc<dyn File>, writes: &[SegmentWrite]) -> io::Result<bool> {
    let mut pages = Pages::new(Arc::clone(file), From::Cache)?;
    let mut unwritten: u64 = writes.iter().map(|write| write.bytes.len() as u64).sum();
    let mut copies = BTreeMap::new();
    for write in writes {
        // Earlier writes at or after this position were truncated.
        copies.split_off(&write.position);
        copies.insert(write.position, &write.bytes[..]);
    }
    let (mut position, mut chain) = (SEGMENT_HEADER_BYTES, None);
    loop {
        let intact = |bytes: &[u8]| {
            let header =
                FrameHeader::parse(bytes).ok().filter(|it| chain.is_none_or(|chain| it.prev == chain))?;
            header
                .check_payload(bytes.get(FRAME_HEADER_BYTES..header.frame_bytes() as usize)?)
                .then_some(header)
        };
        let length =
            FrameHeader::parse(pages.get(position, FRAME_HEADER_BYTES)?).map_or(0, |it| it.frame_bytes());
        let stored = intact(pages.get(position, length as usize)?);
        let copy = copies
            .range(..=position)
            .next_back()
            .and_then(|(start, bytes)| bytes.get((position - start) as usize..));
        let copied = copy.and_then(intact);
        let Some(header) = stored.or(copied) else { return Ok(unwritten == 0) };
        if let Some(copy) = copy.filter(|_| copied == Some(header)) {
            file.write_at(&[IoSlice::new(&copy[..header.frame_bytes() as usize])], position)?;
            unwritten -= header.frame_bytes();
        }
        (position, chain) = (position + header.frame_bytes(), Some(header.crc));
    }
}
