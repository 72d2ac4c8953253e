//! Compacted topics with real processes, as clients and operators see them.

mod clients;
mod damage;
mod replicas;
mod settings;

use std::path::{Path, PathBuf};

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;
use caudal_tests::compaction::{EAGER, files};
use serde_json::Value;

use crate::recover::done;

const TOPIC: &str = "users";

/// Offsets 0 to 6. `c` is deleted, and `d` has an empty value.
const CHANGES: [&str; 2] = ["a first-a\nb first-b\nd \nc first-c\na second-a\n", "c \na third-a\n"];

/// What cleaning keeps of them.
const KEPT: &str = "1 b=first-b\n2 d=\n5 c=NULL\n6 a=third-a\n";

/// Brokers with a topic that each has a replica of. `more` overrides [`EAGER`].
fn start(directory: &Path, brokers: usize, more: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::start(directory, brokers).unwrap();
    let settings: std::collections::BTreeMap<_, _> = EAGER.iter().chain(more).copied().collect();
    let settings: Vec<String> =
        settings.iter().map(|(key, value)| format!("--config={key}={value}")).collect();
    let mut words = vec!["topic", "create", TOPIC];
    words.extend(settings.iter().map(String::as_str));
    done(&cluster, &words, "");
    cluster
}

/// Writes lines of a key and a value; an empty value is a tombstone.
fn write(cluster: &Cluster, lines: &str) {
    done(cluster, &["produce", TOPIC, "-f", r"%k %v\n", "--tombstone"], lines);
}

fn write_changes(cluster: &Cluster) {
    done(cluster, &["produce", TOPIC, "-f", r"%k %v\n"], CHANGES[0]);
    write(cluster, CHANGES[1]);
}

/// The records up to the current end, with more arguments for `consume`.
fn read(cluster: &Cluster, more: &[&str]) -> String {
    done(cluster, &[&["consume", TOPIC, "-e", "-f", r"%o %k=%v\n", "--null", "NULL"], more].concat(), "")
}

/// The document that a command prints, whatever its exit code; null if there is none.
fn json(brokers: &str, words: &[&str]) -> Value {
    let output = caudal(brokers, &[words, &["--output", "json"]].concat(), b"").unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// The partition, as one broker describes it.
fn describe(broker: &Broker) -> Value {
    json(broker.address(), &["topic", "describe", TOPIC])["topics"][0]["partitions"][0].take()
}

#[track_caller]
fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    assert!(polls().any(|()| condition()), "timed out waiting until {what}");
}

/// Waits until a broker has cleaned everything before an offset.
#[track_caller]
fn wait_for_cleaning(broker: &Broker, end: i64) {
    wait_until("the log is cleaned", || describe(broker)["compaction"]["clean_end"].as_i64() >= Some(end));
}

/// The partition's directory.
fn home(broker: &Broker) -> PathBuf {
    let described = json(broker.address(), &["topic", "describe", TOPIC]);
    broker.data().join("topics").join(described["topics"][0]["topic_id"].as_str().unwrap()).join("0")
}

fn position(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

/// Waits until the records of [`CHANGES`] are in one clean file and in no segment. Returns that file.
fn wait_for_only_copy(broker: &Broker) -> PathBuf {
    wait_for_cleaning(broker, 7);
    let (home, mut clean) = (home(broker), Vec::new());
    let has_last =
        |path: &PathBuf| std::fs::read(path).is_ok_and(|bytes| position(&bytes, "third-a").is_some());
    wait_until("the cleaned segments and the replaced clean files are removed", || {
        clean = files(&home, "clean");
        clean.len() == 1 && !files(&home, "log").iter().any(has_last)
    });
    clean.remove(0)
}

fn shut_down(broker: &mut Broker) {
    broker.terminate().unwrap();
    assert!(broker.wait().unwrap().success());
}
