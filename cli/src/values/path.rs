//! Paths that must be in the file system.

use std::path::Path;

use crate::failure::Failure;

/// Rejects a URL, which the file system would take for a directory named `s3:`. It may hold a password, so it is not repeated.
pub(crate) fn require_local(what: &str, path: &Path) -> Result<(), Failure> {
    match caudal_store::url_scheme(path) {
        Some(scheme) => Err(Failure::refused(format!(
            "{what} must be a local path, not a URL; for a directory named \"{scheme}:\", begin the path with ./"
        ))),
        None => Ok(()),
    }
}
