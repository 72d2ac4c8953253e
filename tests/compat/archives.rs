//! Data folders of a release as archives.

use std::path::{Path, PathBuf};
use std::process::Command;

use caudal_harness::{Cli, environment};
use serde_json::Value;
use tempfile::TempDir;

use crate::compat::releases::{self, Release};

/// A temporary copy of an archive.
pub(crate) struct Fixture {
    pub(crate) path: PathBuf,
    /// What the release's clients saw when it was written.
    pub(crate) saved: Value,
    release: Release,
    name: String,
    _directory: TempDir,
}

impl Fixture {
    /// [`Release::compare`] for one of the archive's brokers or clusters, before the test changes it.
    pub(crate) async fn compare(&self, label: &str, brokers: &Cli, omitted: &[&str]) {
        self.release.compare(&format!("{}.{label}", self.name), brokers, omitted).await;
    }
}

/// If a release is being recorded, keeps the directory that `write` fills as `NAME.tar.gz`, and its result as `NAME.json`.
pub(crate) async fn record(name: &str, write: impl AsyncFnOnce(&Path) -> Value) {
    let Some(release) = releases::lacking(name) else { return };
    let directory = tempfile::tempdir().unwrap();
    let saved = write(&directory.path().join(name)).await;
    release.pack(directory.path(), name);
    release.write(&format!("{name}.json"), &[format!("{saved:#}")]);
}

/// What [`record`] has kept, for each release that has it.
#[expect(clippy::print_stdout, reason = "a failed test shows which release it concerns")]
pub(crate) fn fixtures(name: &str) -> impl Iterator<Item = Fixture> {
    let mut releases = releases::all();
    releases.retain(|release| release.has_archive(name));
    assert!(!releases.is_empty(), "no release has the archive {name:?}");
    releases.into_iter().map(move |release| {
        println!("opening {}", release.archive(name).display());
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), name);
        let saved = serde_json::from_str(&release.lines(&format!("{name}.json")).concat()).unwrap();
        Fixture {
            path: directory.path().join(name),
            saved,
            release,
            name: name.to_owned(),
            _directory: directory,
        }
    })
}

impl Release {
    /// Keeps the folder `name` below `from`. Files are mostly room that was taken ahead: its zeros are left out.
    pub(crate) fn pack(&self, from: &Path, name: &str) {
        let archive = self.archive(name);
        let sparse = ["--sparse", "--hole-detection=raw", "--use-compress-program=gzip -9n"];
        let plain = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0"];
        let no_logs = ["--anchored", "--no-wildcards-match-slash", "--exclude=*/*.log"];
        tar(environment::command("tar")
            .args(sparse)
            .args(plain)
            .args(no_logs)
            .arg("-cf")
            .arg(archive)
            .arg("-C")
            .arg(from)
            .arg(name));
    }

    /// The folder `name` as it was kept, below `to`.
    pub(crate) fn unpack(&self, to: &Path, name: &str) {
        tar(environment::command("tar").arg("-xzf").arg(self.archive(name)).arg("-C").arg(to));
    }

    /// Whether the release has the archive `name`. One without the feature that it shows has none.
    pub(crate) fn has_archive(&self, name: &str) -> bool {
        self.archive(name).exists()
    }

    fn archive(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.tar.gz"))
    }
}

fn tar(command: &mut Command) {
    let output = command.output().expect("tar runs");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}
