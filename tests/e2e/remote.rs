//! `caudal remote`, and tiered topics after the loss of replicas, of clusters and of the store.

mod deletion;
mod losses;
mod takeover;

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;
use serde_json::Value;

use crate::recover::{healthy, lines, run};

const TIERED: &str = "-c remote.storage.enable=true -c local.retention.ms=1";
const RECOVER_ALL: &str = "remote recover --all --force --yes";

/// A remote store, and the data directories of the clusters that use it.
struct Site(tempfile::TempDir);

impl Site {
    fn new() -> Site {
        let site = Site(tempfile::tempdir().unwrap());
        fs::create_dir(site.path("store")).unwrap();
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn start(&self, name: &str, brokers: usize) -> Shell {
        fs::create_dir(self.path(name)).unwrap();
        let url = format!("remote.url={}", self.path("store").display());
        Shell(
            Cluster::start_with(&self.path(name), brokers, &[&url, "remote.upload_interval=100ms"]).unwrap(),
        )
    }

    /// The object that has a record.
    fn object_with(&self, number: u32) -> Option<PathBuf> {
        let value = lines(number..number + 1);
        let contains = |path: &PathBuf| {
            String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains(value.trim())
        };
        files(&self.path("store")).into_iter().find(contains)
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Runs command lines against a cluster, whose brokers are killed when it is dropped.
struct Shell(Cluster);

impl Shell {
    fn run(&self, line: &str, stdin: &str) -> (i32, String, String) {
        run(&self.0, &Vec::from_iter(line.split(' ')), stdin)
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let (code, out, error) = self.run(&format!("{line} --timeout 100s"), "");
        assert_eq!(code, 0, "{line}: {out}{error}");
        out
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"))).unwrap()
    }

    #[track_caller]
    fn fails(&self, line: &str, expected: i32, cause: &str) {
        let (code, out, error) = self.run(line, "");
        assert!(code == expected && error.contains(cause), "{line}: exit code {code}: {out}{error}");
    }

    #[track_caller]
    fn until(&self, line: &str, text: &str) {
        assert!(polls().any(|()| self.run(line, "").1.contains(text)), "{:?}", self.run(line, ""));
    }

    /// Returns the id of a new tiered topic with these records.
    fn create(&self, topic: &str, numbers: Range<u32>) -> String {
        let created = self.json(&format!("topic create {topic} {TIERED}"));
        self.upload(topic, numbers);
        created["topics"][0]["topic_id"].as_str().unwrap().to_owned()
    }

    /// Writes records to partition 0, and waits until the head covers them. Returns the last offset.
    fn upload(&self, topic: &str, numbers: Range<u32>) -> i64 {
        assert_eq!(self.run(&format!("produce {topic} -p 0"), &lines(numbers)).0, 0);
        let last = self.ok(&format!("consume {topic} -p 0 -o -1 -e -f %o")).trim().parse().unwrap();
        let verify = || self.run(&format!("remote verify {topic}"), "");
        let is_covered =
            |(code, out, _): (i32, String, String)| code == 0 && out.contains(&format!(" to {last} "));
        assert!(polls().any(|()| is_covered(verify())), "{:?}", verify());
        last
    }
}
