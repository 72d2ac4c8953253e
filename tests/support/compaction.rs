//! Settings of compacted topics, and the files that a broker keeps.

use std::path::{Path, PathBuf};

/// With these settings, a record is cleaned a few seconds after it is written.
pub const EAGER: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")];

/// The files with an extension in a directory and below it. The broker may remove some meanwhile.
pub fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        match path.extension() {
            Some(actual) if actual == extension => found.push(path),
            _ => found.extend(files(&path, extension)),
        }
    }
    found.sort();
    found
}
