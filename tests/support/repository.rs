//! Files of the repository.

use std::path::{Path, PathBuf};

/// The path of a file in the repository.
pub fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}
