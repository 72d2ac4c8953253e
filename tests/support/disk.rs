//! Finds records in a broker's files, and damages those files.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use caudal_broker::ids::TopicId;
use caudal_broker::log::paths;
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
