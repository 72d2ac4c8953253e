//! Reads the journal, and tells damage from a torn last block.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::mark;

use super::block::{self, Epoch, HEADER_BYTES, Record};
use super::mark::{Mark, Synced};
use crate::limits::JOURNAL_FILE_BYTES;
use crate::pages::{From, Pages, sync_anew};
use crate::{Fs, OpenMode, SegmentWrite, paths};

const READ_BYTES: usize = 1024 * 1024;

/// What a replay would write.
#[derive(Default)]
pub struct Contents {
    /// The writes of each partition since its last release, in order.
    pub writes: BTreeMap<PartitionId, Vec<SegmentWrite>>,
    /// Set if blocks are lost. Then writes may be missing, and the remaining ones may have been released.
    pub damage: Option<String>,
    /// `None` if it is missing or damaged.
    pub(super) mark: Option<Mark>,
    /// The newest epoch that has been used.
    pub(super) sequence: u64,
    /// The existing files with their lengths, the older one first.
    pub(super) files: Vec<(PathBuf, usize)>,
}

/// The journal of a data directory, for tools. Nothing is changed. While a broker writes it, it may appear damaged.
///
/// # Errors
/// From the disk.
pub fn peek(fs: &dyn Fs, root: &Path) -> io::Result<Contents> {
    read(fs, root, From::Cache)
}

pub(super) fn read(fs: &dyn Fs, root: &Path, from: From) -> io::Result<Contents> {
    let mark =
        Loaded::read(fs, paths::journal_mark_path(root), from)?.and_then(|file| Mark::parse(&file.bytes));
    let Mark { freed, files: synced } = mark.unwrap_or_default();
    let mut contents = Contents { mark, sequence: freed, ..Contents::default() };
    let mut files = Vec::new();
    for (path, synced) in paths::journal_paths(root).into_iter().zip(synced) {
        contents.sequence = contents.sequence.max(synced.epoch.sequence);
        match Loaded::read(fs, path.clone(), from)? {
            Some(file) => files.push((file.epoch(synced), synced.end, file)),
            None if synced.end > 0 => contents.damage = Some(format!("{} is missing", path.display())),
            None => {}
        }
    }
    let has_lost_start = files.iter().any(|(epoch, _, file)| epoch.is_none() && !file.is_free());
    if mark.is_none() && (files.len() == 1 || has_lost_start) {
        let mark = paths::journal_mark_path(root);
        contents.damage = Some(format!("{} and a journal file are missing or corrupt", mark.display()));
    }
    files.sort_by_key(|(epoch, ..)| epoch.map(|epoch| epoch.sequence));
    for (epoch, synced_end, file) in files {
        if let Some(epoch) = epoch.filter(|epoch| epoch.sequence > freed) {
            contents.scan(&file, epoch, synced_end);
        }
        contents.files.push((file.path, file.bytes.len()));
    }
    Ok(contents)
}

impl Contents {
    fn scan(&mut self, file: &Loaded, epoch: Epoch, synced_end: u64) {
        self.sequence = self.sequence.max(epoch.sequence);
        let mut position = 0;
        loop {
            while let Some((records, end)) = file.block(position, epoch) {
                records.into_iter().for_each(|record| self.add(record));
                position = end;
            }
            // A block is written only after the one before it is synced, so only the last one can be torn.
            let later = file.next_header(position + 1, epoch);
            let may_be_synced = match self.mark {
                Some(_) => (position as u64) < synced_end,
                None => file.has_header(position, epoch),
            };
            if later.is_some() || may_be_synced || file.is_unreadable(position, epoch) {
                let text = format!("{} is truncated or corrupt at byte {position}", file.path.display());
                self.damage.get_or_insert(text);
            }
            let Some(later) = later else { return };
            position = later;
        }
    }

    fn add(&mut self, record: Record) {
        match record {
            Record::Write(write) => self.writes.entry(write.segment.partition).or_default().push(write),
            Record::Release(partition) => drop(self.writes.remove(&partition)),
        }
    }
}

/// A whole file. What the disk cannot read appears as zeros.
struct Loaded {
    path: PathBuf,
    bytes: Bytes,
    pages: Pages,
}

impl Loaded {
    fn read(fs: &dyn Fs, path: PathBuf, from: From) -> io::Result<Option<Loaded>> {
        let file = match fs.open(&path, if from == From::Disk { OpenMode::ReadWrite } else { OpenMode::Read })
        {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        if from == From::Disk {
            sync_anew(&*file)?;
        }
        let mut pages = Pages::new(file, from)?.cut(JOURNAL_FILE_BYTES);
        let mut bytes = Vec::with_capacity(pages.length() as usize);
        for position in (0..pages.length()).step_by(READ_BYTES) {
            bytes.extend_from_slice(pages.get(position, READ_BYTES)?);
        }
        Ok(Some(Loaded { path, bytes: bytes.into(), pages }))
    }

    /// The epoch that the mark requires, or else that of the first block.
    fn epoch(&self, synced: Synced) -> Option<Epoch> {
        if synced.end > 0 {
            return Some(synced.epoch);
        }
        block::claimed_epoch(&self.bytes).filter(|epoch| block::parse(&self.bytes, 0, *epoch).is_some())
    }

    /// The records and the end of the block at this position, if it is intact or has one flipped bit.
    fn block(&self, position: usize, epoch: Epoch) -> Option<(Vec<Record>, usize)> {
        let intact = block::parse(&self.bytes, position, epoch);
        if intact.is_some() || self.is_unreadable(position, epoch) {
            return intact;
        }
        let corrected = block::parse_corrected(&self.bytes, position, epoch)?;
        mark!("journal: a flipped bit is corrected");
        tracing::warn!(file = %self.path.display(), position, "corrected a flipped bit in the journal");
        Some(corrected)
    }

    fn is_free(&self) -> bool {
        self.bytes.iter().take(HEADER_BYTES).all(|byte| *byte == 0) && !self.pages.is_unreadable(0, 1)
    }

    fn next_header(&self, from: usize, epoch: Epoch) -> Option<usize> {
        let bytes = &self.bytes[..];
        (from..bytes.len()).find(|at| bytes[*at] != 0 && block::claimed_epoch(&bytes[*at..]) == Some(epoch))
    }

    fn has_header(&self, position: usize, epoch: Epoch) -> bool {
        block::claimed_epoch(&self.bytes[position..]) == Some(epoch)
    }

    /// Whether a bad sector may hide a block at this position.
    fn is_unreadable(&self, position: usize, epoch: Epoch) -> bool {
        let has_header = self.has_header(position, epoch);
        self.pages.is_unreadable(position as u64, if has_header { u64::MAX } else { HEADER_BYTES as u64 })
    }
}
