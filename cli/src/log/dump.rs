//! `caudal log dump`.

use std::path::PathBuf;

use super::clean;
use super::entry::{COLUMNS, EntryDocument};
use super::files::{CleanFiles, Found, FoundLogs, failure, find};
use super::verify::{meta_of, surroundings};
use super::walk::{BadRange, Step, Walk};
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal log dump ./caudal-data
  caudal log dump 0000000001.log --from 1000 -n 5 --records
  caudal log dump ./caudal-data --output json";

/// Print log entries
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// A segment, a clean file, a partition directory or a data directory
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Start at the entry that contains this offset
    #[arg(long, value_name = "OFFSET")]
    from: Option<i64>,
    /// Stop after this many entries
    #[arg(short = 'n', long = "count", value_name = "N")]
    count: Option<u64>,
    /// Also print the records in each batch
    #[arg(long)]
    records: bool,
}

pub(super) fn run(context: &Context, args: &Args) -> Result<(), Failure> {
    let mut dump = Dump { json: context.json, left: args.count, printed: 0, bad: 0 };
    dump.begin()?;
    let walked = dump.logs(args);
    dump.end()?;
    walked?;
    match dump.bad {
        0 => Ok(()),
        n => Err(Failure::refused(format!(
            "{}: {} skipped",
            args.path.display(),
            counted(n as u64, "damaged range")
        ))),
    }
}

struct Dump {
    json: bool,
    /// How many entries may still be printed; `None` means any number.
    left: Option<u64>,
    printed: u64,
    bad: usize,
}

impl Dump {
    fn logs(&mut self, args: &Args) -> Result<(), Failure> {
        let FoundLogs { parts, meta, journal } = find(&args.path)?;
        for error in journal.errors(&args.path) {
            self.bad += 1;
            tell(&format!("error: {error}"));
        }
        for part in &parts {
            let log = match part {
                _ if self.left == Some(0) => break,
                Found::Clean(files) => {
                    self.clean_files(files, args)?;
                    continue;
                }
                Found::Log(log) => log,
            };
            let meta = meta_of(log, &meta);
            let mut before = None;
            for (at, path) in log.segments.iter().enumerate() {
                let failure = |error| failure(path, error);
                let newest = log.has_newest && at + 1 == log.segments.len();
                let mut walk =
                    Walk::open(path, &journal, surroundings(newest, &meta, before)).map_err(failure)?;
                let name = path.display().to_string();
                self.segment(&name, &walk)?;
                while let Some(step) = walk.step().map_err(failure)? {
                    if self.left == Some(0) {
                        return Ok(());
                    }
                    self.step(&name, step, args)?;
                }
                // The damaged end was already reported.
                before = walk.tip().filter(|_| self.bad == 0);
            }
        }
        Ok(())
    }

    /// Prints the batches of a partition's clean files, in the order of the files' first offsets.
    fn clean_files(&mut self, files: &CleanFiles, args: &Args) -> Result<(), Failure> {
        let mut ordered = Vec::new();
        for path in &files.files {
            ordered.push((clean::open(path)?.ok().map(|contents| contents.summary.first), path));
        }
        ordered.sort();
        for (_, path) in ordered {
            let name = path.display().to_string();
            let contents = match clean::open(path)? {
                Ok(contents) => contents,
                Err(why) => {
                    self.bad += 1;
                    tell(&format!("error: {name}: {why}"));
                    continue;
                }
            };
            if !self.json {
                let (first, next) = (contents.summary.first, contents.summary.next);
                print(format!("{name} (clean file, offsets {first} to {next}, exclusive)\n").as_bytes())?;
            }
            for item in contents {
                match item.map_err(|error| failure(path, error))? {
                    Ok(batch) if args.from.is_some_and(|from| batch.next().0 <= from) => {}
                    Ok(batch) => {
                        self.left = self.left.map(|left| left - 1);
                        self.entry(&EntryDocument::of_clean(&name, &batch, args.records))?;
                    }
                    Err(range) => {
                        self.bad += 1;
                        tell(&format!(
                            "error: {name}: offsets {} to {} are damaged",
                            range.first, range.last
                        ));
                    }
                }
                if self.left == Some(0) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn step(&mut self, path: &str, step: Step, args: &Args) -> Result<(), Failure> {
        match step {
            Step::Frame { header, .. } if args.from.is_some_and(|from| header.next_offset().0 <= from) => {
                Ok(())
            }
            Step::Frame { position, header, payload } => {
                if let Some(left) = &mut self.left {
                    *left -= 1;
                }
                self.entry(&EntryDocument::new(path, position, &header, &payload, args.records))
            }
            Step::Bad(BadRange { from, to, why, .. }) => {
                self.bad += 1;
                tell(&format!("error: {path}: bytes {from} to {to} (exclusive): {why}"));
                Ok(())
            }
            Step::Torn { position, bytes } => {
                tell(&format!(
                    "{path}: incomplete write (torn tail) of {bytes} bytes at position {position}: the broker \
                     truncates it when it opens the log"
                ));
                Ok(())
            }
        }
    }

    fn begin(&self) -> Result<(), Failure> {
        if self.json { print(b"{\"entries\":[") } else { print(format!("{COLUMNS}\n").as_bytes()) }
    }

    fn segment(&self, path: &str, walk: &Walk) -> Result<(), Failure> {
        if self.json {
            return Ok(());
        }
        let whose = match walk.header() {
            Some(header) => {
                format!("{} generation {} segment {}", header.partition, header.generation, header.sequence)
            }
            None => "damaged header".to_owned(),
        };
        print(format!("{path} ({whose})\n").as_bytes())
    }

    fn entry(&mut self, entry: &EntryDocument) -> Result<(), Failure> {
        let text = if self.json {
            let comma = if self.printed == 0 { "\n" } else { ",\n" };
            let json = serde_json::to_string(entry)
                .map_err(|error| Failure::refused(format!("cannot encode an entry as JSON: {error}")))?;
            format!("{comma}{json}")
        } else {
            entry.lines()
        };
        self.printed += 1;
        print(text.as_bytes())
    }

    fn end(&self) -> Result<(), Failure> {
        if self.json { print(b"\n]}\n") } else { Ok(()) }
    }
}
