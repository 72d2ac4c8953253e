//! What Git knows about the sources that are being compiled.

use std::path::Path;
use std::process::Command;

/// A checkout of a commit.
pub(crate) struct Checkout {
    /// `COUNT.gHASH`. The count orders commits of the same second, which a rebase creates.
    commit: String,
    committed_at: u64,
    is_dirty: bool,
    /// Files of which at least one changes when `HEAD` does.
    pub(crate) head_files: Vec<String>,
}

impl Checkout {
    /// `None` without Git, and for sources that were unpacked inside another project's checkout.
    pub(crate) fn find(package: &Path) -> Option<Checkout> {
        let git = |arguments: &[&str]| git(package, arguments);
        git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
        let head = git(&["log", "-1", "--no-show-signature", "--format=%ct %H"])?;
        let (committed_at, hash) = head.split_once(' ')?;
        let branch = git(&["symbolic-ref", "HEAD"]);
        // A packed branch has no file: then the reflog changes. Newer repositories keep all of these in a table.
        let names = ["HEAD", "logs/HEAD", "reftable/tables.list"].into_iter().chain(branch.as_deref());
        let files =
            names.filter_map(|name| git(&["rev-parse", "--git-path", name])).map(|file| package.join(file));
        Some(Checkout {
            commit: format!("{}.g{}", git(&["rev-list", "--count", "HEAD", "--"])?, hash.get(..7)?),
            committed_at: committed_at.parse().ok()?,
            is_dirty: !git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty(),
            head_files: files
                .filter(|file| file.is_file())
                .filter_map(|file| file.to_str().map(str::to_owned))
                .collect(),
        })
    }
}

/// The time and the source of a build that runs at `now`.
pub(crate) fn stamp(checkout: Option<&Checkout>, now: u64) -> (u64, String) {
    match checkout {
        Some(checkout) if checkout.is_dirty => (now, format!("{}.dirty", checkout.commit)),
        Some(checkout) => (checkout.committed_at, checkout.commit.clone()),
        None => (now, "nogit".to_owned()),
    }
}

/// The output of a command that succeeds.
fn git(directory: &Path, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    // In a hook, these would point to the hook's repository.
    command.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
    let output = command.arg("--no-optional-locks").args(arguments).current_dir(directory).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use super::*;

    /// Earlier than any commit that a test creates.
    const NOW: u64 = 7;

    fn commit(directory: &Path) {
        let identity =
            ["-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"];
        git(directory, &[&identity[..], &["commit", "--no-verify", "--allow-empty", "-am", "test"]].concat())
            .unwrap();
    }

    /// A temporary directory. Cargo would compile `tempfile` a second time for a macro's tests.
    struct Scratch(PathBuf);

    impl Scratch {
        fn path(&self) -> &Path {
            &self.0
        }
    }

    impl Drop for Scratch {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn repository(test: &str) -> Scratch {
        let path = std::env::temp_dir().join(format!("caudal-stamp-{}-{test}", std::process::id()));
        fs::create_dir(&path).unwrap();
        let directory = Scratch(path);
        fs::write(directory.path().join("Cargo.toml"), "").unwrap();
        git(directory.path(), &["init"]).unwrap();
        git(directory.path(), &["add", "Cargo.toml"]).unwrap();
        commit(directory.path());
        directory
    }

    fn stamp_of(directory: &Path) -> (u64, String) {
        stamp(Checkout::find(directory).as_ref(), NOW)
    }

    #[test]
    fn a_commit_has_its_own_time_and_a_changed_file_has_that_of_the_build() {
        let repository = repository("dirty");
        let directory = repository.path();
        let hash = git(directory, &["rev-parse", "HEAD"]).unwrap();
        fs::write(directory.join(".cargo-ok"), "").unwrap();
        let (seconds, source) = stamp_of(directory);
        assert!(seconds > NOW);
        assert_eq!(source, format!("1.g{}", &hash[..7]));
        fs::write(directory.join("Cargo.toml"), "changed").unwrap();
        assert_eq!(stamp_of(directory), (NOW, format!("{source}.dirty")));
        commit(directory);
        assert!(stamp_of(directory).1.starts_with("2.g"));
    }

    #[test]
    fn sources_inside_another_repository_do_not_take_its_commit() {
        let repository = repository("unpacked");
        let unpacked = repository.path().join("unpacked");
        fs::create_dir(&unpacked).unwrap();
        fs::write(unpacked.join("Cargo.toml"), "").unwrap();
        assert_eq!(stamp_of(&unpacked), (NOW, "nogit".to_owned()));
    }

    #[test]
    fn every_commit_changes_a_watched_file() {
        let repository = repository("watched");
        let directory = repository.path();
        for before in [&["status"][..], &["pack-refs", "--all"], &["checkout", "--detach"]] {
            git(directory, before).unwrap();
            let files = Checkout::find(directory).unwrap().head_files;
            let contents = || files.iter().map(|file| fs::read(file).ok()).collect::<Vec<_>>();
            let old = contents();
            commit(directory);
            assert_ne!(contents(), old, "after git {before:?}");
        }
    }
}
