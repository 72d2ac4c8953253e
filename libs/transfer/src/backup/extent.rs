//! Chooses the files and offsets that are restored of one partition.

use caudal_proto::batch::{self, INFLATE_BYTES_MAX};

use super::boundary::{Boundary, Evidence};
use super::directory::Backup;
use super::error::{Damage, Error};
use super::files::Files;
use super::history::{Until, Version};
use super::queues::is_waiting_topic;
use super::reader::Reader;

/// What is restored of a partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Extent {
    /// In the order of their offsets, which may overlap if they belong to different copies.
    pub(super) files: Vec<Files>,
    /// The log start offset.
    pub(super) start: i64,
    /// The first offset that is not restored.
    pub(super) end: i64,
    /// The end in the last run that has the partition.
    pub(super) last_end: i64,
    /// The greatest timestamp up to the time that the search has seen.
    pub(super) newest_ms: Option<i64>,
    pub(super) warnings: Vec<String>,
}

impl Extent {
    /// Checks the names and sizes of the files, and with `until` reads those that decide the end. Blocks.
    pub(super) fn find(
        backup: &Backup,
        versions: &[Version],
        partition: i32,
        until: Option<Until>,
    ) -> Result<Extent, Error> {
        let index = partition.unsigned_abs() as usize;
        let runs: Vec<_> =
            versions.iter().filter_map(|it| Some((it, *it.topic().partitions.get(index)?))).collect();
        let time_ms = until.map_or(i64::MAX, |until| until.time_ms);
        let before = runs.first().filter(|(version, _)| version.run.time_ms <= time_ms);
        let high_watermark = |version: &Version| version.topic().high_watermarks.get(index).copied();
        // These records existed at the time, whatever their timestamps say.
        let certain_to = before.and_then(|(version, _)| high_watermark(version)).unwrap_or(0);
        let mut extent =
            Extent { last_end: runs.last().map_or(0, |(_, entry)| entry.end), ..Extent::default() };
        let mut boundary = Boundary::new(time_ms);
        for (at, (version, entry)) in runs.iter().enumerate() {
            if boundary.is_final() || (!extent.files.is_empty() && entry.end <= extent.end) {
                continue;
            }
            let mut files = match Files::of(&backup.partition(&version.topic().id, partition), entry) {
                Err(error @ Error::Damaged { .. })
                    if runs[at..].iter().any(|(_, it)| it.copy != entry.copy) =>
                {
                    extent
                        .warnings
                        .push(format!("a later copy is used, which may lack records, because {error}"));
                    continue;
                }
                files => files?,
            };
            let first = files.first().unwrap_or(entry.start);
            match extent.files.last() {
                None => {
                    let start = before.map_or(0, |(version, _)| log_start(version, index, until));
                    extent.warnings.extend(before.and_then(|(version, _)| trimmed(version, start, first)));
                    extent.start = first.max(start);
                    extent.end = extent.start;
                }
                Some(previous) if previous.copy != entry.copy => {
                    // What a waiting topic lacks after the earlier run is forwarded again from an earlier copy, or from the input.
                    if !before.is_some_and(|(it, _)| is_waiting_topic(&it.run.queues, it.topic())) {
                        extent.warnings.extend(discontinuity(version, extent.end, first));
                    }
                    boundary.propose(extent.end.max(certain_to));
                }
                Some(_) => {}
            }
            files.list.retain(|file| file.end > extent.end);
            if let Some(until) = until {
                let ended_by_ms = runs.get(at + 1).map_or(until.now_ms, |(next, _)| next.run.time_ms);
                let (began_ms, high_watermark) = (version.run.time_ms, high_watermark(version));
                let evidence = Evidence { began_ms, ended_by_ms, high_watermark };
                search(&files, extent.end.max(certain_to), &evidence, &mut boundary)?;
            }
            extent.files.push(files);
            extent.end = entry.end;
        }
        extent.end = extent.end.min(boundary.end().unwrap_or(i64::MAX));
        extent.files.iter_mut().for_each(|files| files.list.retain(|file| file.first < extent.end));
        extent.newest_ms = boundary.newest_ms();
        extent.warnings.extend(boundary.warnings());
        extent
            .warnings
            .extend(before.and(runs.get(1)).and_then(|(next, _)| backdated(next, index, boundary.kept_to())));
        Ok(extent)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().flat_map(|files| &files.list).map(|file| file.bytes).sum()
    }
}

/// The log start after a run, or for a point in time the one at its beginning.
fn log_start(version: &Version, partition: usize, until: Option<Until>) -> i64 {
    let topic = version.topic();
    until.and(topic.log_starts.get(partition).copied()).unwrap_or(topic.partitions[partition].start)
}

/// Reports a copy that begins at `first` instead of the log start.
fn trimmed(version: &Version, start: i64, first: i64) -> Option<String> {
    let (last, run) = (first - 1, version.run.run);
    (start < first).then(|| {
        format!("offsets {start} to {last} were deleted after run {run} began, and are missing; try an earlier --run")
    })
}

/// What may be missing between a copy that ends at `end` and the next one, which begins at `first`.
fn discontinuity(next: &Version, end: i64, first: i64) -> Option<String> {
    if first > end {
        return Some(format!(
            "offsets {end} to {} were deleted before a run could copy them, and may be from before that time",
            first - 1
        ));
    }
    next.topic().is_compacted().then(|| {
        format!(
            "compaction may have removed tombstones from offset {end} on before a run could copy them, so their keys \
             are restored"
        )
    })
}

/// Reports restored records that did not exist yet when the first run after the time began.
fn backdated(next: &Version, partition: usize, end: i64) -> Option<String> {
    let offset = next.topic().high_watermarks.get(partition).filter(|offset| **offset < end)?;
    Some(format!(
        "records from offset {offset} on were written after that time, but are restored because of their earlier \
         timestamps; --run {} ignores later runs",
        next.run.run
    ))
}

/// Shows the records from an offset on to the boundary, until it needs no more.
fn search(files: &Files, from: i64, evidence: &Evidence, boundary: &mut Boundary) -> Result<(), Error> {
    for file in files.list.iter().filter(|file| file.end > from) {
        let mut reader = Reader::open(files.path(file), *file)?;
        while reader.chunk_bytes() > 0 {
            let chunk = reader.chunk(reader.buffer())?;
            let damaged = |cause| Damage::Records(cause).of(reader.path());
            for (header, bytes) in chunk.iter().filter(|(header, _)| header.last_offset() >= from) {
                if boundary.is_before(header.max_timestamp) {
                    boundary.observe(header.last_offset(), header.max_timestamp, evidence);
                } else {
                    for record in batch::records(bytes, INFLATE_BYTES_MAX).map_err(damaged)? {
                        let record = record.map_err(damaged)?;
                        if record.offset >= from {
                            boundary.observe(record.offset, record.timestamp, evidence);
                        }
                    }
                }
                if boundary.is_complete() {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}
