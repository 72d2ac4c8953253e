//! Creates the next segments of logs. Equally loaded partitions ask for them at the same time, so their syncs run in parallel.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::each;
use crate::segment::{self, SegmentHeader};
use crate::{Fatal, Fs, JobDone, is_no_space, paths};

/// A segment to create.
pub(super) struct NextSegment {
    pub(super) header: SegmentHeader,
    pub(super) bytes: u64,
}

/// Creates segments, durably. If the disk is full, the result says so; every other failure is fatal.
pub(super) fn prepare(
    fs: &Arc<dyn Fs>,
    root: &Path,
    segments: Vec<NextSegment>,
) -> Result<Vec<JobDone>, Fatal> {
    let results: Vec<JobDone> = segments.iter().map(|_| JobDone::Done).collect();
    let results = Arc::new(Mutex::new(results));
    let create = {
        let fs = Arc::clone(fs);
        let root = root.to_owned();
        let results = Arc::clone(&results);
        move |(position, NextSegment { header, bytes }): (usize, NextSegment)| {
            let partition = header.partition;
            let directory = paths::partition_dir(&root, partition, header.generation);
            match segment::create(&*fs, &directory, &header, bytes) {
                Ok(()) => {}
                Err(error) if is_no_space(&error) => results.lock()[position] = JobDone::NoSpace,
                Err(source) => {
                    let what = format!("work on the next segment of partition {partition}");
                    return Err(Fatal { what, source });
                }
            }
            Ok(())
        }
    };
    each(&**fs, segments.into_iter().enumerate().collect(), create)?;
    Ok(std::mem::take(&mut *results.lock()))
}
