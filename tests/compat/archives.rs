//! Data folders of a release as archives.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::releases::Release;

impl Release {
    /// Keeps the folder `name` below `from`. Files are mostly room that was taken ahead: its zeros are left out.
    pub(crate) fn pack(&self, from: &Path, name: &str) {
        let archive = self.archive(name);
        let sparse = ["--sparse", "--hole-detection=raw", "--use-compress-program=gzip -9n"];
        let plain = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0"];
        let no_logs = ["--anchored", "--no-wildcards-match-slash", "--exclude=*/*.log"];
        tar(Command::new("tar")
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
        tar(Command::new("tar").arg("-xzf").arg(self.archive(name)).arg("-C").arg(to));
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
