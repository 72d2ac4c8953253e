//! Finds the segments and clean files for a path.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use caudal_broker::ids::PartitionId;
use caudal_broker::log::{DiskFs, MetaLog, PartitionMeta, paths};

use super::overlay::Journal;
use crate::failure::Failure;
use crate::values::require_local;

/// The number of folders between a data folder and its segments: `topics`, the topic, the partition, the generation.
const DEPTH: usize = 4;

/// The segments of one generation of a log, in order.
#[derive(Debug)]
pub(super) struct LogFiles {
    /// Never empty.
    pub(super) segments: Vec<PathBuf>,
    /// Whether this includes the newest segment of the log, as far as the path tells.
    pub(super) has_newest: bool,
}

/// The clean files of one partition.
#[derive(Debug)]
pub(super) struct CleanFiles {
    /// The partition's directory; `None` if the path is a single file.
    pub(super) home: Option<PathBuf>,
    /// The oldest first. Empty if all are missing.
    pub(super) files: Vec<PathBuf>,
    /// The offsets from the log start to the first segment, which they must cover; `None` without a meta record.
    pub(super) required: Option<Range<i64>>,
}

/// A part of a partition.
#[derive(Debug)]
pub(super) enum Found {
    Clean(CleanFiles),
    Log(LogFiles),
}

/// What was found for a path.
#[derive(Debug)]
pub(super) struct FoundLogs {
    /// The clean files of a partition come before its segments.
    pub(super) parts: Vec<Found>,
    /// The meta records of the partitions; empty if there is no data folder.
    pub(super) meta: BTreeMap<PartitionId, PartitionMeta>,
    pub(super) journal: Journal,
}

/// Finds the files for a file, a partition's folder, or a data folder.
pub(super) fn find(path: &Path) -> Result<FoundLogs, Failure> {
    require_local("PATH", path)?;
    let (mut meta, mut required, mut journal) = (BTreeMap::new(), BTreeMap::new(), Journal::default());
    if let Some(root) = data_folder(path) {
        meta = MetaLog::peek(&DiskFs, &root).map_err(|error| failure(&root, error))?;
        journal = Journal::read(&root).map_err(|error| failure(&root, error))?;
        let live = meta.iter().filter(|(_, meta)| !meta.removed);
        required.extend(live.map(|(id, meta)| {
            let uploaded_to = meta.start().head.unwrap_or_default().link.end.0;
            (paths::partition_home(&root, *id), meta.log_start.max(uploaded_to)..meta.next_offset)
        }));
    }
    let mut parts = Vec::new();
    if path.is_dir() {
        search(path, DEPTH, &required, &mut parts)?;
    } else if path.extension().is_some_and(|extension| extension == "clean") {
        parts.push(Found::Clean(CleanFiles { home: None, files: vec![path.to_owned()], required: None }));
    } else {
        std::fs::metadata(path).map_err(|error| failure(path, error))?;
        parts
            .push(Found::Log(LogFiles { segments: vec![path.to_owned()], has_newest: !has_successor(path) }));
    }
    if parts.is_empty() {
        return Err(Failure::refused(format!(
            "{} contains no segments: specify a segment, a clean file, a partition directory or a data directory",
            path.display()
        )));
    }
    Ok(FoundLogs { parts, meta, journal })
}

/// The data folder that contains a path. Its meta log and its journal say nothing about the discarded logs.
fn data_folder(path: &Path) -> Option<PathBuf> {
    let absolute = path.canonicalize().ok()?;
    let root = absolute.ancestors().take(DEPTH + 2).find(|folder| paths::identity_path(folder).is_file());
    root.filter(|root| !absolute.starts_with(paths::discarded_root(root))).map(Path::to_owned)
}

fn has_successor(segment: &Path) -> bool {
    let sequence = segment.file_name().and_then(|name| name.to_str()).and_then(paths::segment_sequence);
    match (sequence, segment.parent()) {
        (Some(sequence), Some(dir)) => paths::segment_path(dir, sequence + 1).is_file(),
        _ => false,
    }
}

/// `required` has [`CleanFiles::required`] by the canonical path of each partition's directory.
fn search(
    dir: &Path,
    depth: usize,
    required: &BTreeMap<PathBuf, Range<i64>>,
    parts: &mut Vec<Found>,
) -> Result<(), Failure> {
    let (mut segments, mut clean, mut folders) = (Vec::new(), Vec::new(), Vec::new());
    for entry in std::fs::read_dir(dir).map_err(|error| failure(dir, error))? {
        let entry = entry.map_err(|error| failure(dir, error))?;
        let kind = entry.file_type().map_err(|error| failure(&entry.path(), error))?;
        let name = entry.file_name();
        if kind.is_dir() {
            folders.push(entry.path());
        } else if let Some(sequence) = name.to_str().and_then(paths::segment_sequence) {
            segments.push((sequence, entry.path()));
        } else if let Some(number) = name.to_str().and_then(paths::clean_number) {
            clean.push((number, entry.path()));
        }
    }
    let offsets = dir.canonicalize().ok().and_then(|home| required.get(&home).cloned());
    if !clean.is_empty() || offsets.as_ref().is_some_and(|offsets| !offsets.is_empty()) {
        clean.sort();
        let files = clean.into_iter().map(|(_, path)| path).collect();
        parts.push(Found::Clean(CleanFiles { home: Some(dir.to_owned()), files, required: offsets }));
    }
    if !segments.is_empty() {
        segments.sort();
        let segments = segments.into_iter().map(|(_, path)| path).collect();
        parts.push(Found::Log(LogFiles { segments, has_newest: true }));
    }
    if depth > 0 {
        // They are often damaged, and are read only if the path names them.
        folders.retain(|folder| *folder != paths::discarded_root(dir));
        folders.sort();
        for folder in folders {
            search(&folder, depth - 1, required, parts)?;
        }
    }
    Ok(())
}

pub(super) fn failure(path: &Path, error: std::io::Error) -> Failure {
    Failure::refused(format!("{}: {error}", path.display())).caused_by(error)
}
