//! A compacted topic with known changes, and waits for its cleaner.

use std::path::PathBuf;

use caudal_harness::{Broker, Cli, Cluster, Fixture, wait};
use serde_json::Value;

use crate::compaction::{EAGER, files};
use crate::outcome::Outcome;

pub const TOPIC: &str = "users";

/// Offsets 0 to 6. `c` is deleted, and `d` has an empty value.
const CHANGES: [&str; 2] = ["a first-a\nb first-b\nd \nc first-c\na second-a\n", "c \na third-a\n"];

/// What cleaning keeps of them.
pub const KEPT: &str = "1 b=first-b\n2 d=\n5 c=NULL\n6 a=third-a\n";

/// Brokers with a topic that each has a replica of. `more` overrides [`EAGER`].
pub fn start(brokers: usize, more: &[(&str, &str)]) -> Cluster {
    let settings: std::collections::BTreeMap<_, _> = EAGER.iter().chain(more).copied().collect();
    let flags: String = settings.iter().map(|(key, value)| format!(" -c {key}={value}")).collect();
    Fixture::new().topic(format!("{TOPIC}{flags}")).cluster(brokers)
}

/// Writes lines of a key and a value; an empty value is a tombstone.
pub fn write(cli: &Cli, lines: &str) {
    cli.input(lines).ok(["produce", TOPIC, "-f", r"%k %v\n", "--tombstone"]);
}

pub fn write_changes(cli: &Cli) {
    cli.input(CHANGES[0]).ok(["produce", TOPIC, "-f", r"%k %v\n"]);
    write(cli, CHANGES[1]);
}

/// The records up to the current end, with more arguments for `consume`.
pub fn read(cli: &Cli, more: &[&str]) -> String {
    cli.ok((["consume", TOPIC, "-e", "-f", r"%o %k=%v\n", "--null", "NULL"], more))
}

/// The partition, as one broker describes it.
pub fn describe(broker: &Broker) -> Value {
    broker.run(["topic", "describe", TOPIC, "--json"]).json_or_null()["topics"][0]["partitions"][0].take()
}

/// Waits until a broker has cleaned everything before an offset.
#[track_caller]
pub fn wait_for_cleaning(broker: &Broker, end: i64) {
    let is_clean = |partition: &Value| partition["compaction"]["clean_end"].as_i64() >= Some(end);
    wait::until("the log is cleaned", || wait::that(describe(broker), is_clean));
}

/// The partition's directory.
pub fn home(broker: &Broker) -> PathBuf {
    let described = broker.run(["topic", "describe", TOPIC, "--json"]).json();
    broker.data().join("topics").join(described["topics"][0]["topic_id"].as_str().unwrap()).join("0")
}

pub fn position(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

/// Waits until the records of [`CHANGES`] are in one clean file and in no segment. Returns that file.
pub fn wait_for_only_copy(broker: &Broker) -> PathBuf {
    wait_for_cleaning(broker, 7);
    let home = home(broker);
    let has_last =
        |path: &PathBuf| std::fs::read(path).is_ok_and(|bytes| position(&bytes, "third-a").is_some());
    wait::until("the cleaned segments and the replaced clean files are removed", || {
        wait::that(files(&home, "log"), |segments| !segments.iter().any(has_last))?;
        Ok(wait::that(files(&home, "clean"), |clean| clean.len() == 1)?.remove(0))
    })
}

pub fn shut_down(broker: &mut Broker) {
    assert!(broker.stop().unwrap().success());
}
