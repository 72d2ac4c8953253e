//! Creates new logs. For those that are requested together, all folders and files are made first, and then each is synced once:
//! a thousand topics are a thousand logs, and most of their folders are the same.

use super::job::remove_if_empty;
use super::*;
use crate::limits::{SEGMENT_EMPTY_BYTES, SEGMENT_FIRST_BYTES};
use crate::segment::{self, SegmentHeader};
use crate::{JobDone, LogStart, ProducerFrame, aside, footer, is_no_space};

/// A log to create.
pub(super) struct NewLog {
    pub(super) partition: PartitionId,
    pub(super) start: LogStart,
    pub(super) producers: Vec<ProducerFrame>,
}

/// Creates logs, durably. If the disk is full, the result says so; every other failure is fatal.
pub(super) fn create(fs: &Arc<dyn Fs>, root: &Path, logs: &[NewLog]) -> Result<Vec<JobDone>, Fatal> {
    let (shared, fs) = (Arc::clone(fs), &**fs);
    let (mut done, mut files, mut folders) = (Vec::with_capacity(logs.len()), Vec::new(), BTreeSet::new());
    for log in logs {
        match log.make(fs, root) {
            Ok(file) => {
                files.push(SyncFile::new(log.partition, file));
                // As plain bytes: paths are compared part by part, which is slow.
                folders.extend(log.folders(root).map(PathBuf::into_os_string));
                done.push(JobDone::Done);
            }
            Err(error) if is_no_space(&error) => {
                log.remove(fs, root)?;
                done.push(JobDone::NoSpace);
            }
            Err(error) => return Err(log.failed(error)),
        }
    }
    let folders: Vec<PathBuf> = folders.into_iter().map(PathBuf::from).collect();
    let sync_folder =
        move |folder: PathBuf| shared.sync_dir(&folder).map_err(|e| Fatal::file("sync", &folder, e));
    match sync_files(fs, files.iter()).and_then(|()| each(fs, folders, sync_folder)) {
        // It is not known which of them had no room, so all are removed. They will be created again together.
        Err(fatal) if is_no_space(&fatal.source) => {
            logs.iter().try_for_each(|log| log.remove(fs, root))?;
            Ok(logs.iter().map(|_| JobDone::NoSpace).collect())
        }
        synced => synced.map(|()| done),
    }
}

impl NewLog {
    fn dir(&self, root: &Path) -> PathBuf {
        paths::partition_dir(root, self.partition, self.start.generation)
    }

    /// The folders that get a new name in them when this log is created.
    fn folders(&self, root: &Path) -> [PathBuf; 5] {
        let home = paths::partition_home(root, self.partition);
        let topic = paths::topic_dir(root, self.partition.topic);
        [self.dir(root), home, topic, paths::topics_dir(root), root.to_owned()]
    }

    /// Creates the folders, the file of producers and the first segment. Nothing is synced yet.
    fn make(&self, fs: &dyn Fs, root: &Path) -> io::Result<Arc<dyn File>> {
        let dir = self.dir(root);
        // A move of the log to this generation may have stopped halfway: its file names other producers. Entries are here only
        // if the record that named them is lost.
        aside::clear(fs, &dir)?;
        fs.create_dir_all(&dir)?;
        let (partition, generation) = (self.partition, self.start.generation);
        if !self.producers.is_empty() || self.start.head.is_some() {
            let (path, bytes) = footer::of_producers(&dir, partition, &self.start, &self.producers);
            footer::write_whole(fs, &path, &bytes)?;
        }
        // Topics are deleted by commands in the control partition's log, which must work on a full disk too.
        let control = partition == PartitionId::CONTROL;
        let bytes = if control { SEGMENT_FIRST_BYTES } else { SEGMENT_EMPTY_BYTES };
        segment::make(fs, &dir, &SegmentHeader { partition, generation, sequence: 1 }, bytes)
    }

    /// Removes what exists of this log.
    fn remove(&self, fs: &dyn Fs, root: &Path) -> Result<(), Fatal> {
        aside::clear(fs, &self.dir(root))
            .and_then(|()| remove_if_empty(fs, &paths::partition_home(root, self.partition)))
            .and_then(|()| remove_if_empty(fs, &paths::topic_dir(root, self.partition.topic)))
            // The next attempt clears the directory too.
            .or_else(|error| if is_no_space(&error) { Ok(()) } else { Err(error) })
            .map_err(|error| self.failed(error))
    }

    fn failed(&self, source: io::Error) -> Fatal {
        Fatal { what: format!("work on the first segment of partition {}", self.partition), source }
    }
}
