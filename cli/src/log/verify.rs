//! `caudal log verify`.

use std::path::{Path, PathBuf};

use caudal_broker::ids::{Index, PartitionId};
use caudal_broker::log::{PartitionMeta, Tip};
use serde::Serialize;

use super::clean::{self, CleanFileDocument, MissingDocument};
use super::files::{CleanFiles, Found, FoundLogs, LogFiles, find};
use super::overlay::Journal;
use super::walk::{BadRange, Step, Surroundings, Walk};
use crate::context::{Context, print};
use crate::counted::counted;
use crate::failure::Failure;
use crate::values::show_size;

const EXAMPLES: &str = "Examples:
  caudal log verify ./caudal-data
  caudal log verify ./caudal-data/topics/01890a5d-ac96-774b-bcce-b302099a8057/0
  caudal log verify 0000000001.log --output json";

/// Verify all checksums and the continuity of the log
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// A segment, a clean file, a partition directory or a data directory
    #[arg(value_name = "PATH")]
    path: PathBuf,
}

#[derive(Serialize, Default)]
struct Document {
    segments: Vec<SegmentDocument>,
    clean_files: Vec<CleanFileDocument>,
    missing: Vec<MissingDocument>,
    journal_errors: Vec<String>,
    bad_ranges: usize,
}

/// The result for one segment.
#[derive(Serialize)]
struct SegmentDocument {
    path: String,
    entries: u64,
    records: u64,
    bytes: u64,
    first_offset: Option<i64>,
    next_offset: Option<i64>,
    torn_tail_bytes: u64,
    bad: Vec<BadRange>,
}

pub(super) fn run(context: &Context, args: &Args) -> Result<(), Failure> {
    let FoundLogs { parts, meta, journal } = find(&args.path)?;
    let mut document = Document::default();
    for (at, part) in parts.iter().enumerate() {
        let log = match part {
            Found::Clean(files) => {
                check_clean(context, files, parts.get(at + 1), &mut document)?;
                continue;
            }
            Found::Log(log) => log,
        };
        let mut before = None;
        for (at, path) in log.segments.iter().enumerate() {
            let newest = log.has_newest && at + 1 == log.segments.len();
            let segment = check(path, &journal, newest, &meta_of(log, &meta), &mut before)?;
            if !context.json {
                print(segment.line().as_bytes())?;
            }
            document.bad_ranges += segment.bad.len();
            document.segments.push(segment);
        }
    }
    document.journal_errors = journal.errors(&args.path);
    document.bad_ranges += document.journal_errors.len();
    if context.json {
        context.print_json(&document)?;
    } else {
        document.journal_errors.iter().try_for_each(|error| print(format!("{error}\n").as_bytes()))?;
    }
    match document.bad_ranges {
        0 => Ok(()),
        n => {
            Err(Failure::refused(format!("{}: {}", args.path.display(), counted(n as u64, "damaged range"))))
        }
    }
}

/// Checks a partition's clean files. `next` is what was found after them: the partition's segments, if it has any.
fn check_clean(
    context: &Context,
    files: &CleanFiles,
    next: Option<&Found>,
    document: &mut Document,
) -> Result<(), Failure> {
    let checked = files.files.iter().map(|path| clean::check(path)).collect::<Result<Vec<_>, _>>()?;
    let segments_start = match (next, &files.home, &files.required) {
        (Some(Found::Log(log)), Some(home), None) if log.segments[0].starts_with(home) => {
            first_offset(&log.segments[0])
        }
        _ => None,
    };
    let missing = clean::missing(files, &checked, segments_start);
    if !context.json {
        let lines =
            checked.iter().map(CleanFileDocument::lines).chain(missing.iter().map(MissingDocument::line));
        print(lines.collect::<String>().as_bytes())?;
    }
    document.bad_ranges += missing.len() + checked.iter().map(|file| file.bad.len()).sum::<usize>();
    document.clean_files.extend(checked);
    document.missing.extend(missing);
    Ok(())
}

/// The offset at which a segment begins; `None` if it is empty or begins with damage.
fn first_offset(segment: &Path) -> Option<i64> {
    match Walk::open(segment, &Journal::default(), surroundings(false, &None, None)).ok()?.step().ok()?? {
        Step::Frame { header, .. } => Some(header.base_offset.0),
        Step::Bad(_) | Step::Torn { .. } => None,
    }
}

/// The meta record of a log's partition, which the header of any of its segments identifies.
pub(super) fn meta_of(
    log: &LogFiles,
    meta: &std::collections::BTreeMap<PartitionId, PartitionMeta>,
) -> Option<PartitionMeta> {
    let around = Surroundings { before: None, newest: false, durable: Index(0) };
    let header =
        log.segments.iter().find_map(|path| Walk::open(path, &Journal::default(), around).ok()?.header())?;
    meta.get(&header.partition).filter(|meta| meta.generation == header.generation).cloned()
}

/// What the other segments and the data folder tell about a segment.
pub(super) fn surroundings(newest: bool, meta: &Option<PartitionMeta>, before: Option<Tip>) -> Surroundings {
    let durable = meta.as_ref().map_or(Index(0), |meta| Index(meta.durable_index));
    Surroundings { before, newest, durable }
}

/// Reads one segment. `before` is then set to its end.
fn check(
    path: &Path,
    journal: &Journal,
    newest: bool,
    meta: &Option<PartitionMeta>,
    before: &mut Option<Tip>,
) -> Result<SegmentDocument, Failure> {
    let failure =
        |error: std::io::Error| Failure::refused(format!("{}: {error}", path.display())).caused_by(error);
    let mut walk = Walk::open(path, journal, surroundings(newest, meta, *before)).map_err(failure)?;
    let mut found = SegmentDocument {
        path: path.display().to_string(),
        entries: 0,
        records: 0,
        bytes: 0,
        first_offset: None,
        next_offset: None,
        torn_tail_bytes: 0,
        bad: Vec::new(),
    };
    while let Some(step) = walk.step().map_err(failure)? {
        match step {
            Step::Frame { header, .. } => {
                found.entries += 1;
                found.records += u64::from(header.count);
                found.bytes += header.frame_bytes();
                found.first_offset.get_or_insert(header.base_offset.0);
                found.next_offset = Some(header.next_offset().0);
            }
            Step::Bad(range) => found.bad.push(range),
            Step::Torn { bytes, .. } => found.torn_tail_bytes = bytes,
        }
    }
    // If the end of a segment is damaged, the next one may begin anywhere.
    let ends_bad =
        found.bad.last().is_some_and(|bad| bad.after_offset == walk.tip().map(|tip| tip.next_offset.0));
    *before = walk.tip().filter(|_| !ends_bad);
    Ok(found)
}

impl SegmentDocument {
    /// The lines for people: the segment, then its bad ranges.
    fn line(&self) -> String {
        let offsets = match (self.first_offset, self.next_offset) {
            (Some(first), Some(next)) => format!("offsets {first} to {next} (exclusive)"),
            _ => "empty".to_owned(),
        };
        let state = if self.bad.is_empty() { "intact" } else { "DAMAGED" };
        let size = show_size(self.bytes);
        let entries = counted(self.entries, "entry");
        let records = counted(self.records, "record");
        let mut text = format!("{}: {state}, {entries}, {records}, {size}, {offsets}\n", self.path);
        if self.torn_tail_bytes > 0 {
            text.push_str(&format!(
                "  incomplete write (torn tail) of {} bytes: the broker truncates it when it opens the log\n",
                self.torn_tail_bytes
            ));
        }
        for BadRange { from, to, why, after_offset } in &self.bad {
            let behind =
                after_offset.map_or(String::new(), |offset| format!(", starting at offset {offset}"));
            text.push_str(&format!("  bytes {from} to {to} (exclusive){behind}: {why}\n"));
        }
        text
    }
}
