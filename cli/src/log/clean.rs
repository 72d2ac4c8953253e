//! Checks the clean files of a partition, and finds the offsets that none of them covers.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use caudal_broker::log::{CleanFileContents, DiskFs, Pace, inspect_clean_file};
use serde::Serialize;

use super::files::{CleanFiles, failure};
use crate::counted::counted;
use crate::failure::Failure;
use crate::values::show_size;

/// The result for one clean file.
#[derive(Serialize, Default)]
pub(super) struct CleanFileDocument {
    path: String,
    batches: u64,
    records: u64,
    bytes: u64,
    first_offset: Option<i64>,
    next_offset: Option<i64>,
    pub(super) bad: Vec<BadOffsets>,
}

/// Damage in a clean file. It has no offsets if they are unknown, or if no record is affected.
#[derive(Serialize)]
pub(super) struct BadOffsets {
    first_offset: Option<i64>,
    last_offset: Option<i64>,
    why: String,
}

/// Offsets that are neither in a clean file nor in a segment.
#[derive(Serialize)]
pub(super) struct MissingDocument {
    path: String,
    first_offset: i64,
    last_offset: i64,
}

struct FullSpeed;

impl Pace for FullSpeed {
    fn before(&self, _: usize) -> io::Result<()> {
        Ok(())
    }
}

/// Opens a clean file. The inner error says why its summary cannot be read.
pub(super) fn open(path: &Path) -> Result<Result<CleanFileContents, String>, Failure> {
    match inspect_clean_file(&DiskFs, path) {
        Ok(contents) => Ok(Ok(contents)),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(Err(error.to_string())),
        Err(error) => Err(failure(path, error)),
    }
}

/// Reads one clean file.
pub(super) fn check(path: &Path) -> Result<CleanFileDocument, Failure> {
    let mut found = CleanFileDocument { path: path.display().to_string(), ..CleanFileDocument::default() };
    let without_offsets = |why: String| BadOffsets { first_offset: None, last_offset: None, why };
    let mut contents = match open(path)? {
        Ok(contents) => contents,
        Err(why) => return Ok(CleanFileDocument { bad: vec![without_offsets(why)], ..found }),
    };
    (found.first_offset, found.next_offset) = (Some(contents.summary.first), Some(contents.summary.next));
    for item in contents.by_ref() {
        match item.map_err(|error| failure(path, error))? {
            Ok(batch) => {
                found.batches += 1;
                found.records += u64::from(batch.header.count.unsigned_abs());
                found.bytes += batch.bytes.len() as u64;
            }
            Err(range) => found.bad.push(BadOffsets {
                first_offset: Some(range.first.0),
                last_offset: Some(range.last.0),
                why: "the records are missing or do not match their checksum".to_owned(),
            }),
        }
    }
    let pace: Arc<dyn Pace> = Arc::new(FullSpeed);
    if found.bad.is_empty()
        && contents.has_damaged_copy(&DiskFs, &pace).map_err(|error| failure(path, error))?
    {
        let why = "one of the two copies of its summary or of a block header is damaged; no record is lost";
        found.bad.push(without_offsets(why.to_owned()));
    }
    Ok(found)
}

/// The offsets that these files of a partition should cover, and do not. Without a meta record, the log start is unknown, and
/// `segments_start` is the first offset in a segment, if there is one.
pub(super) fn missing(
    clean: &CleanFiles,
    files: &[CleanFileDocument],
    segments_start: Option<i64>,
) -> Vec<MissingDocument> {
    let Some(home) = &clean.home else { return Vec::new() };
    let covered: Vec<Range<i64>> =
        files.iter().filter_map(|file| Some(file.first_offset?..file.next_offset?)).collect();
    let required = clean.required.clone().or_else(|| {
        let end = segments_start.or(covered.iter().map(|range| range.end).max());
        Some(covered.iter().map(|range| range.start).min()?..end?)
    });
    let document = |gap: Range<i64>| MissingDocument {
        path: home.display().to_string(),
        first_offset: gap.start,
        last_offset: gap.end - 1,
    };
    gaps(required.unwrap_or_default(), covered).into_iter().map(document).collect()
}

fn gaps(required: Range<i64>, mut covered: Vec<Range<i64>>) -> Vec<Range<i64>> {
    covered.push(required.end..i64::MAX);
    covered.sort_by_key(|range| range.start);
    let (mut gaps, mut next) = (Vec::new(), required.start);
    for range in covered {
        if next < range.start {
            gaps.push(next..range.start);
        }
        next = next.max(range.end);
    }
    gaps
}

impl CleanFileDocument {
    /// The lines for people: the file, then its damage.
    pub(super) fn lines(&self) -> String {
        let offsets = match (self.first_offset, self.next_offset) {
            (Some(first), Some(next)) => format!("offsets {first} to {next} (exclusive)"),
            _ => "unknown offsets".to_owned(),
        };
        let state = if self.bad.is_empty() { "intact" } else { "DAMAGED" };
        let (records, size) = (counted(self.records, "record"), show_size(self.bytes));
        let mut text = format!("{}: {state}, {records}, {size}, {offsets}\n", self.path);
        for BadOffsets { first_offset, last_offset, why } in &self.bad {
            text.push_str(&match (first_offset, last_offset) {
                (Some(first), Some(last)) => format!("  offsets {first} to {last}: {why}\n"),
                _ => format!("  {why}\n"),
            });
        }
        text
    }
}

impl MissingDocument {
    pub(super) fn line(&self) -> String {
        let MissingDocument { path, first_offset, last_offset } = self;
        format!(
            "{path}: MISSING, offsets {first_offset} to {last_offset} are in no clean file and no segment\n"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_required_offsets_that_no_file_covers_are_missing() {
        assert_eq!(gaps(5..50, vec![30..40, 10..20, 12..15, 60..70]), [5..10, 20..30, 40..50]);
        assert_eq!(gaps(5..50, vec![0..2, 4..30, 20..55, 60..70]), []);
        assert_eq!(gaps(Range { start: 50, end: 5 }, vec![60..70, 80..90]), []);
    }
}
