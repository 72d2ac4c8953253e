//! A remote store that outlives the clusters that use it.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use caudal_harness::{Cli, Cluster, Fixture, wait};

use crate::disk::lines;
use crate::tiered::files;

pub const TIERED: &str = "-c remote.storage.enable=true -c local.retention.ms=1";
pub const RECOVER_ALL: &str = "remote recover --all --force --yes";

/// A directory with a remote store in `store`.
pub struct Site(tempfile::TempDir);

impl Site {
    pub fn create() -> Site {
        let site = Site(tempfile::tempdir().unwrap());
        fs::create_dir(site.path("store")).unwrap();
        site
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Starts a new cluster that uses the store.
    pub fn start(&self, brokers: usize) -> Cluster {
        let url = format!("remote.url={}", self.path("store").display());
        Fixture::new().settings(&[&url, "remote.upload_interval=100ms"]).cluster(brokers)
    }

    /// The object that has a record.
    pub fn object_with(&self, number: u32) -> Option<PathBuf> {
        let value = lines(number..number + 1);
        let contains = |path: &PathBuf| {
            String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains(value.trim())
        };
        files(&self.path("store")).into_iter().find(contains)
    }
}

/// Returns the id of a new tiered topic with these records.
pub fn create(cli: &Cli, topic: &str, numbers: Range<u32>) -> String {
    let created = cli.json(["topic create", topic, TIERED].join(" "));
    upload(cli, topic, numbers);
    created["topics"][0]["topic_id"].as_str().unwrap().to_owned()
}

/// Writes records to partition 0, and waits until the head covers them. Returns the last offset.
pub fn upload(cli: &Cli, topic: &str, numbers: Range<u32>) -> i64 {
    cli.input(lines(numbers)).ok(format!("produce {topic} -p 0"));
    let last = cli.ok(format!("consume {topic} -p 0 -o -1 -e -f %o")).trim().parse().unwrap();
    wait::until("the records are uploaded", || {
        wait::contains(cli.run(("remote verify", topic)).success()?, &format!(" to {last} "))
    });
    last
}

#[track_caller]
pub fn assert_stderr(cli: &Cli, line: &str, code: i32, text: &str) {
    let error = cli.fails(line, code);
    assert!(error.contains(text), "{line}: no {text:?} in: {error}");
}

/// Repeats a command until it prints a text, whatever its exit code is.
#[track_caller]
pub fn wait_for_stdout(cli: &Cli, line: &str, text: &str) {
    wait::until(&format!("`{line}` prints {text:?}"), || {
        wait::that(cli.run(line), |output| output.stdout.contains(text))
    });
}
