//! Checks every file that a run of a backup refers to.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_store::Location;

use super::Error;
use super::directory::Backup;
use super::files::Files;
use super::limits::{PROBLEMS_MAX, READ_PARTITIONS};
use super::manifest::Partition;
use super::reader::Reader;
use crate::tasks::{blocking, concurrently};

/// The result of a verification.
#[derive(Debug, Default)]
pub struct Verified {
    /// The runs that were checked.
    pub runs: u64,
    /// The intact data files.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// The first 100 files that are damaged, missing or unreadable.
    pub problems: Vec<Error>,
    /// The runs that lack records or positions, although their files may be intact. The newest is first.
    pub incomplete_runs: Vec<u64>,
    /// Whether that includes the newest run that was checked.
    pub is_incomplete: bool,
    /// What the first of those lacks, one line each.
    pub warnings: Vec<String>,
}

impl Verified {
    /// Records a problem. A request that a bucket fails says nothing about the file, so it ends the verification instead.
    fn report(&mut self, location: &Location, error: Error) -> Result<(), Error> {
        if location.is_in_bucket()
            && matches!(&error, Error::Read { cause, .. } if cause.kind() != ErrorKind::NotFound)
        {
            return Err(error);
        }
        self.problems.push(error);
        Ok(())
    }
}

/// Checks one run, or all. `records` counts the records in intact batches.
///
/// # Errors
/// The backup has no such run, or its bucket cannot be read. Damage is part of the result.
pub async fn verify(backup: &Backup, run: Option<u64>, records: &Arc<AtomicU64>) -> Result<Verified, Error> {
    let runs = run.map_or_else(|| backup.runs(), |run| Ok(vec![run]))?;
    let (mut verified, mut seen) = (Verified::default(), BTreeSet::new());
    let mut checked_schemas = None;
    // A run refers to all files of a copy that earlier runs do, so only the latest reference is checked.
    for run in runs.into_iter().rev() {
        verified.runs += 1;
        let manifest = match backup.manifest(Some(run)) {
            Ok(manifest) => manifest,
            Err(error @ Error::UnknownRun { .. }) => return Err(error),
            Err(error) => {
                verified.report(backup.root(), error)?;
                continue;
            }
        };
        if verified.incomplete_runs.is_empty() {
            verified.warnings.extend(manifest.warnings.iter().map(|it| format!("run {run}: {}", it.text)));
        }
        verified.is_incomplete |= verified.runs == 1 && manifest.is_incomplete();
        verified.incomplete_runs.extend(manifest.is_incomplete().then_some(run));
        if let Err(error) = backup.passwords(&manifest) {
            verified.report(backup.root(), error)?;
        }
        if std::mem::replace(&mut checked_schemas, manifest.schemas) != manifest.schemas
            && let Err(error) = super::schemas::read(backup, &manifest)
        {
            verified.report(backup.root(), error)?;
        }
        let mut tasks = Vec::new();
        for topic in &manifest.topics {
            for (partition, &entry) in (0..).zip(&topic.partitions) {
                let (directory, records) = (backup.partition(&topic.id, partition), Arc::clone(records));
                if seen.insert((directory.path().to_owned(), entry.copy)) {
                    tasks.push(blocking(move || check(&directory, &entry, &records)));
                }
            }
        }
        for part in concurrently(READ_PARTITIONS, tasks).await? {
            verified.files += part.files;
            verified.bytes += part.bytes;
            verified.problems.extend(part.problems);
        }
        verified.problems.truncate(PROBLEMS_MAX);
    }
    Ok(verified)
}

fn check(directory: &Location, entry: &Partition, records: &AtomicU64) -> Result<Verified, Error> {
    let mut verified = Verified::default();
    let files = match Files::of(directory, entry) {
        Ok(files) => files,
        Err(error) => return verified.report(directory, error).map(|()| verified),
    };
    for file in &files.list {
        let read = Reader::open(files.path(file), *file).and_then(|mut reader| {
            while reader.chunk_bytes() > 0 {
                let count = reader
                    .chunk(reader.buffer())?
                    .iter()
                    .map(|(header, _)| u64::from(header.count.unsigned_abs()))
                    .sum();
                records.fetch_add(count, Ordering::Relaxed);
            }
            Ok(())
        });
        match read {
            Ok(()) => (verified.files, verified.bytes) = (verified.files + 1, verified.bytes + file.bytes),
            Err(error) if verified.problems.len() < PROBLEMS_MAX => verified.report(directory, error)?,
            Err(_) => break,
        }
    }
    Ok(verified)
}
