//! The releases that are kept, and the recording of a new one.

use std::path::{Path, PathBuf};

/// A release: what its own programs wrote and said.
pub(crate) struct Release {
    /// The commit that it was built from.
    pub(crate) commit: String,
    /// What is kept of it.
    pub(crate) folder: PathBuf,
}

/// Every release that is kept.
pub(crate) fn all() -> Vec<Release> {
    let listed = std::fs::read_dir(folder()).expect("the folder of the releases");
    let mut releases: Vec<Release> =
        listed.map(|entry| Release::of(entry.expect("an entry").path())).collect();
    releases.sort_by(|a, b| a.commit.cmp(&b.commit));
    assert!(!releases.is_empty(), "{} has the releases that users run", folder().display());
    releases
}

/// The release that is to be recorded, where the environment names one.
pub(crate) fn to_record() -> Option<Release> {
    let release = Release::of(folder().join(std::env::var_os("RELEASE")?));
    std::fs::create_dir_all(&release.folder).expect("the folder of a new release");
    Some(release)
}

/// The release that is to be recorded, unless it has this archive already.
pub(crate) fn lacking(archive: &str) -> Option<Release> {
    to_record().filter(|release| !release.has_archive(archive))
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/releases")
}

impl Release {
    fn of(folder: PathBuf) -> Release {
        let commit =
            folder.file_name().and_then(|name| name.to_str()).expect("a release's folder is its commit");
        Release { commit: commit.to_owned(), folder: folder.clone() }
    }

    /// The lines of one of its files.
    pub(crate) fn lines(&self, name: &str) -> Vec<String> {
        let path = self.folder.join(name);
        let text =
            std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        text.lines().map(str::to_owned).collect()
    }

    pub(crate) fn write(&self, name: &str, lines: &[String]) {
        std::fs::write(self.folder.join(name), lines.join("\n") + "\n")
            .expect("a file of the release is written");
    }
}
