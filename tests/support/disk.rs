//! Finds records in a broker's files, and damages those files.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker::ids::{Index, TopicId};
use caudal_broker::log::{DiskFs, FrameHeader, Fs, MetaChange, MetaField, MetaLog, journal, paths};
use caudal_harness::{Broker, wait};

use crate::tiered::files;

/// The topic whose files are damaged.
pub const TOPIC: &str = "precious";

/// Records of equal length, so that none contains another.
pub fn lines(numbers: Range<u32>) -> String {
    numbers.map(|number| format!("value-{number:04}\n")).collect()
}

/// A file that a running broker has deleted meanwhile contains nothing.
fn position(file: &Path, text: &str) -> Option<usize> {
    let (bytes, text) = (fs::read(file).ok()?, text.as_bytes());
    bytes.windows(text.len()).position(|window| window[0] == text[0] && window == text)
}

/// The segment files below a directory that contain a text, and its position in each.
pub fn holding(directory: &Path, text: &str) -> Vec<(PathBuf, usize)> {
    let segments = files(directory).into_iter().filter(|path| path.extension().is_some_and(|it| it == "log"));
    segments.filter_map(|path| position(&path, text).map(|at| (path, at))).collect()
}

#[track_caller]
fn first_holding(data: &Path, text: &str) -> (PathBuf, usize) {
    let found = holding(data, text).into_iter().next();
    found.unwrap_or_else(|| panic!("{text:?} is in no segment of {}", data.display()))
}

/// The directory of the partition whose segments contain a text.
#[track_caller]
pub fn home(data: &Path, text: &str) -> PathBuf {
    first_holding(data, text).0.ancestors().nth(2).unwrap().to_owned()
}

/// Changes one bit of a text in a segment. It writes only that byte, because the broker may be running.
#[track_caller]
pub fn flip(data: &Path, text: &str) {
    let (path, at) = first_holding(data, text);
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(&[text.as_bytes()[0] ^ 0x20], at as u64).unwrap();
}

/// The frames of a segment, with their positions.
pub fn frames(segment: &Path) -> Vec<(u64, FrameHeader)> {
    let bytes = fs::read(segment).unwrap();
    let mut frames = Vec::new();
    // The frames follow the segment's header block.
    let mut position = 4096;
    while let Ok(header) = FrameHeader::parse(&bytes[position as usize..]) {
        frames.push((position, header));
        position += header.frame_bytes();
    }
    frames
}

/// Zeroes an entry on a broker that was killed, so that it looks like a torn write. A broker raises the durable mark about a second
/// after a sync. This puts the mark just before the entry, so that a test need not race that timer.
pub fn tear(data: &Path, segment: &Path, index: Index) {
    let frames = frames(segment);
    let at = frames.iter().position(|(_, header)| header.index == index).expect("the segment has the entry");
    let FrameHeader { index, term, .. } = frames[at - 1].1;
    change_meta(data, segment, MetaField::LowerDurable { index, term });

    let (position, header) = frames[at];
    let file = File::options().write(true).open(segment).unwrap();
    file.write_all_at(&vec![0; header.frame_bytes() as usize], position).unwrap();
}

/// Changes the meta record of a segment's partition, on a broker that was killed.
pub fn change_meta(data: &Path, segment: &Path, what: MetaField) {
    // Empty the journal, as a checkpoint does. Otherwise the next start could restore entries from it.
    let disk: Arc<dyn Fs> = Arc::new(DiskFs);
    let replayed = journal::replay(&disk, data).unwrap();
    let mut meta = MetaLog::open(disk, data).unwrap();
    replayed.finish(&mut meta).unwrap();

    let partition =
        *meta.partitions().keys().find(|id| segment.starts_with(paths::partition_home(data, **id))).unwrap();
    meta.append(&[MetaChange { partition, what }]).unwrap();
    meta.sync().unwrap();
}

/// Truncates a file of the meta log after its first records.
pub fn cut(file: &Path) {
    File::options().write(true).open(file).unwrap().set_len(900).unwrap();
}

/// Copies a directory with everything below it.
pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Waits until every broker has stored a text, in one topic or in any. Replicas that are in sync may still lack the latest entries.
#[track_caller]
pub fn wait_until_stored(brokers: &[Broker], topic: Option<TopicId>, text: &str) {
    for broker in brokers {
        let directory =
            topic.map_or(paths::topics_dir(broker.data()), |topic| paths::topic_dir(broker.data(), topic));
        wait::until(&format!("node {} has stored {text:?}", broker.node()), || {
            wait::that(files(&directory), |files| files.iter().any(|file| position(file, text).is_some()))
        });
    }
}
