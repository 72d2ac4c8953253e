//! Jobs: work on files that the open logs do not write to.

use caudal_broker_base::ids::Index;
use caudal_broker_base::mark;

use super::creation::{NewLog, create};
use super::discard::{Discarding, remove_discarded};
use super::preparation::{NextSegment, prepare};
use super::removed::Removed;
use super::reserve::Reserve;
use super::*;
use crate::limits::LOGS_MADE_AT_ONCE;
use crate::meta::names;
use crate::round::FIRST_GENERATION;
use crate::segment::SegmentHeader;
use crate::snapshot::{self, Snapshot};
use crate::{Discard, Job, JobDone, PartitionMeta, Provenance, aside, footer, is_no_space};

/// Runs jobs in order. If the disk is full, the result says so; every other failure is fatal.
pub(super) fn run_all(
    fs: &Arc<dyn Fs>,
    root: &Path,
    (reserve, removed): (&mut Reserve, &mut Removed),
    jobs: Vec<Job>,
) -> Result<Vec<JobDone>, Fatal> {
    let mut done = Vec::with_capacity(jobs.len());
    let mut jobs = jobs.into_iter().peekable();
    while jobs.peek().is_some() {
        // Consecutive jobs that create logs or segments share their syncs.
        let mut logs = Vec::new();
        while let Some(Job::Create { partition, start, producers }) =
            jobs.next_if(|job| matches!(job, Job::Create { .. }) && logs.len() < LOGS_MADE_AT_ONCE)
        {
            logs.push(NewLog { partition, start, producers });
        }
        let results = create_files(&**fs, root, removed, logs.len(), || create(fs, root, &logs))?;
        for (log, result) in logs.into_iter().zip(results) {
            done.push(match result {
                JobDone::NoSpace => create_in_reserve(fs, root, (reserve, removed), log)?,
                JobDone::Done => JobDone::Done,
            });
        }

        let mut segments = Vec::new();
        while let Some(Job::Prepare { partition, generation, sequence, bytes }) =
            jobs.next_if(|job| matches!(job, Job::Prepare { .. }))
        {
            segments.push(NextSegment { header: SegmentHeader { partition, generation, sequence }, bytes });
        }
        done.append(&mut create_files(&**fs, root, removed, segments.len(), || prepare(fs, root, segments))?);

        if let Some(job) = jobs.next_if(|job| !matches!(job, Job::Create { .. })) {
            done.push(run(&**fs, root, (reserve, removed), job)?);
        }
    }
    Ok(done)
}

/// Tries again to create a later generation of a log, with the reserved space. Only then can the old generation be removed,
/// which renews the reserve. A state machine needs a snapshot too, which may not fit.
fn create_in_reserve(
    fs: &Arc<dyn Fs>,
    root: &Path,
    (reserve, removed): (&mut Reserve, &mut Removed),
    log: NewLog,
) -> Result<JobDone, Fatal> {
    let failed = |error| Fatal::file("allocation", &paths::reserve_path(root), error);
    let frees_space = log.start.generation > FIRST_GENERATION && !log.partition.topic.holds_state();
    if !frees_space || !reserve.release(&**fs).map_err(failed)? {
        return Ok(JobDone::NoSpace);
    }

    mark!("full disk: a log starts again in the reserved space");
    let results = create_files(&**fs, root, removed, 1, || create(fs, root, &[log]))?;
    if matches!(results[..], [JobDone::Done]) {
        return Ok(JobDone::Done);
    }
    reserve.take(&**fs).map_err(failed)?;
    Ok(JobDone::NoSpace)
}

/// Runs `count` jobs that create files, perhaps where others were removed.
fn create_files(
    fs: &dyn Fs,
    root: &Path,
    removed: &mut Removed,
    count: usize,
    create: impl FnOnce() -> Result<Vec<JobDone>, Fatal>,
) -> Result<Vec<JobDone>, Fatal> {
    if count > 0 && settled(fs, root, removed)? {
        return create();
    }
    Ok((0..count).map(|_| JobDone::NoSpace).collect())
}

/// Makes sure that removed files cannot come back. `false` if the disk has no room for that.
fn settled(fs: &dyn Fs, root: &Path, removed: &mut Removed) -> Result<bool, Fatal> {
    match removed.sync(fs) {
        Err(error) if is_no_space(&error) => Ok(false),
        Err(error) => Err(Fatal::file("sync", &paths::removed_dir(root), error)),
        Ok(()) => Ok(true),
    }
}

fn run(
    fs: &dyn Fs,
    root: &Path,
    (reserve, removed): (&mut Reserve, &mut Removed),
    job: Job,
) -> Result<JobDone, Fatal> {
    let frees = matches!(
        job,
        Job::Remove { .. }
            | Job::RemoveGeneration { .. }
            | Job::RemoveLog { .. }
            | Job::Discard { .. }
            | Job::RemoveDiscarded { .. }
    );
    if !frees && !settled(fs, root, removed)? {
        return Ok(JobDone::NoSpace);
    }
    let (what, partition, done) = match job {
        Job::Create { .. } | Job::Prepare { .. } => unreachable!("invariant: these jobs run together"),
        Job::Producers { partition, start, producers } => {
            let dir = paths::partition_dir(root, partition, start.generation);
            let producers = producers.read(fs, &dir).batches();
            let (path, bytes) = footer::of_producers(&dir, partition, &start, &producers);
            ("producers", partition, reserve.write(fs, &path, &bytes))
        }
        Job::Index(job) => ("index files", job.partition, job.run(fs)),
        Job::RemoveGeneration { partition, generation } => {
            let dir = paths::partition_dir(root, partition, generation);
            ("old generation", partition, removed.take_dir(fs, &dir))
        }
        Job::Snapshot { partition, index, term, data } => {
            let snapshot = Snapshot { index, term, data };
            ("snapshot", partition, snapshot::write(fs, root, partition, &snapshot))
        }
        Job::Install { partition, generation, sequence } => {
            let dir = paths::partition_dir(root, partition, generation);
            ("repaired segment", partition, install(fs, removed, &dir, sequence))
        }
        Job::Remove { partition, files, lasting: false } => {
            ("old files", partition, remove(fs, removed, &files))
        }
        Job::Remove { partition, files, lasting: true } => {
            // A full disk is fatal here too: the log overwrites its entries next, and these files must not come back then.
            let gone = remove(fs, removed, &files).and_then(|()| sync_removal(fs, removed, &files));
            gone.map_err(|error| Fatal::new("truncation", format_args!("partition {partition}"), error))?;
            ("old files", partition, Ok(()))
        }
        Job::RemoveLog { partition } => ("deleted log", partition, remove_log(fs, root, removed, partition)),
        Job::Discard { partition, what, provenance } => {
            let discarding = Discarding { fs, root, partition, what: &what, provenance };
            ("discarded entries", partition, discarding.run(reserve, removed))
        }
        Job::RemoveDiscarded { partition, directories } => {
            ("discarded logs", partition, remove_discarded(fs, root, removed, partition, &directories))
        }
    };
    match done.and_then(|()| if frees { reserve.take(fs) } else { Ok(()) }) {
        Ok(()) => Ok(JobDone::Done),
        Err(error) if is_no_space(&error) => Ok(JobDone::NoSpace),
        Err(source) => Err(Fatal { what: format!("work on the {what} of partition {partition}"), source }),
    }
}

/// Puts a rebuilt segment in place. Its `.idx` file is removed: it lists the old damage. If the folder is gone, the log was
/// deleted or has another generation, and there is nothing to do.
fn install(fs: &dyn Fs, removed: &mut Removed, dir: &Path, sequence: u64) -> io::Result<()> {
    let path = paths::segment_path(dir, sequence);
    let built = paths::unfinished(&path);
    if !fs.exists(&built)? {
        return Ok(());
    }
    let index = paths::index_path(dir, sequence);
    if fs.exists(&index)? {
        fs.remove_file(&index)?;
        // Frames may have other positions in the new file, and nothing else tells that this `.idx` file belongs to the old one.
        fs.sync_dir(dir)?;
    }
    // The damaged file is removed like any other, if there is one and the file system can exchange the two in one step.
    let exchanged = fs.exchange(&built, &path).is_ok();
    if !exchanged {
        fs.rename(&built, &path)?;
    }
    fs.sync_dir(dir)?;
    if exchanged { removed.take_file(fs, &built) } else { Ok(()) }
}

fn remove(fs: &dyn Fs, removed: &mut Removed, files: &[PathBuf]) -> io::Result<()> {
    files.iter().try_for_each(|file| removed.take_file(fs, file))
}

/// Makes sure that removed files do not come back after a power cut.
fn sync_removal(fs: &dyn Fs, removed: &mut Removed, files: &[PathBuf]) -> io::Result<()> {
    let folders: BTreeSet<&Path> = files.iter().filter_map(|file| file.parent()).collect();
    folders.into_iter().try_for_each(|folder| present(fs.sync_dir(folder)))?;
    removed.sync(fs)
}

/// Removes a partition's folder, and the topic's folder with its last partition.
fn remove_log(fs: &dyn Fs, root: &Path, removed: &mut Removed, partition: PartitionId) -> io::Result<()> {
    removed.take_dir(fs, &paths::partition_home(root, partition))?;
    remove_if_empty(fs, &paths::topic_dir(root, partition.topic))
}

/// What [`Disk::sweep`] does for one partition. Whether a log has a successor is not known yet, so its records are kept.
pub(super) fn sweep(
    fs: &dyn Fs,
    root: &Path,
    (reserve, removed): (&mut Reserve, &mut Removed),
    partition: PartitionId,
    meta: &PartitionMeta,
) -> io::Result<()> {
    let home = paths::partition_home(root, partition);
    let has_records = !partition.topic.holds_state();
    let discarding = |what| Discarding { fs, root, partition, what, provenance: Provenance::UNKNOWN };
    if meta.removed {
        return match (fs.exists(&home)?, has_records) {
            (false, _) => Ok(()),
            (true, true) => discarding(&Discard::Log).run(reserve, removed),
            (true, false) => remove_log(fs, root, removed, partition),
        };
    }

    for name in names(fs, &home)? {
        match name.parse::<u64>() {
            Ok(generation) if generation < meta.generation && has_records => {
                let what = Discard::Generation(generation);
                Discarding { what: &what, ..discarding(&Discard::Log) }.run(reserve, removed)?;
            }
            Ok(generation) if generation < meta.generation => {
                removed.take_dir(fs, &home.join(name))?;
            }
            // Nothing is written to a generation before its record exists.
            Ok(generation) if generation > meta.generation => aside::clear(fs, &home.join(name))?,
            Err(_) if snapshot::is_stale(&name, Index(meta.snapshot_index)) => {
                removed.take_file(fs, &home.join(name))?;
            }
            _ => {}
        }
    }
    Ok(())
}

pub(super) fn remove_if_empty(fs: &dyn Fs, folder: &Path) -> io::Result<()> {
    match fs.remove_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => present(removed),
    }
}

/// Ignores the error that says that the file was already gone.
pub(crate) fn present(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
