//! A broker that lost power while acknowledged records were only in its journal.
//!
//! A killed process leaves its unsynced writes in the page cache, so the archive has zeros in their place.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use caudal_broker::log::{DiskFs, SegmentHeader, SegmentWrite, journal, paths};
use caudal_harness::wait;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::site::{Site, assert_includes};

const ARCHIVE: &str = "journal";

const PARTITIONS: usize = 8;

/// Writes to all partitions at once, because only writes that share a sync use the journal.
fn write_round(site: &Site, topic: &str, round: &str) -> Vec<String> {
    let values: Vec<String> = (0..PARTITIONS).map(|partition| format!("<{round}/{partition}>")).collect();
    let lines: String =
        (0..).zip(&values).map(|(partition, value)| format!("{partition} {value}\n")).collect();
    site.input(&lines).ok((format!("produce {topic} -z none -f"), [r"%p %v\n"]));
    values
}

fn contains(bytes: &[u8], value: &str) -> bool {
    bytes.windows(value.len()).any(|window| window == value.as_bytes())
}

fn journaled(data: &Path) -> Vec<SegmentWrite> {
    journal::peek(&DiskFs, data).unwrap().writes.into_values().flatten().collect()
}

/// Writes rounds until the journal has records of one. Returns the values of all rounds.
fn write_until_journaled(site: &Site, topic: &str) -> Vec<String> {
    site.create_topic(&format!("{topic} -p {PARTITIONS}"));
    let mut values = Vec::new();
    let mut rounds = 0..;
    wait::until("the journal has records", || {
        values.extend(write_round(site, topic, &format!("{topic}-{}", rounds.next().unwrap())));
        wait::that(in_writes(&values, &journaled(site.broker.data())).len(), |count| *count > 0)
    });
    values
}

fn in_writes<'a>(values: &'a [String], writes: &[SegmentWrite]) -> Vec<&'a String> {
    values.iter().filter(|value| writes.iter().any(|write| contains(&write.bytes, value))).collect()
}

async fn write(directory: &Path) -> Value {
    let data = directory.join("1");
    let mut site = Site::start(&data, None);
    // The deletion adds release records, which exclude this topic's writes from a replay.
    write_until_journaled(&site, "deleted");
    site.ok("topic delete deleted --yes");
    let mut values = write_until_journaled(&site, "wide");
    values.extend((0..3).flat_map(|round| write_round(&site, "wide", &format!("last-{round}"))));
    let records = site.records("wide");
    site.broker.kill().unwrap();

    let writes = journaled(&data);
    for write in &writes {
        let SegmentHeader { partition, generation, sequence } = write.segment;
        let path = paths::segment_path(&paths::partition_dir(&data, partition, generation), sequence);
        let segment = File::options().write(true).open(path).unwrap();
        segment.write_all_at(&vec![0; write.bytes.len()], write.position).unwrap();
    }
    json!({"records": records, "only_in_journal": in_writes(&values, &writes)})
}

/// The contents of all files below `path`.
fn text_below(path: &Path) -> String {
    if path.is_dir() {
        return path.read_dir().unwrap().map(|entry| text_below(&entry.unwrap().path())).collect();
    }
    String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_are_only_in_the_journal_are_replayed() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let data = fixture.path.join("1");
        let (segments, unsynced) =
            (text_below(&data.join("topics")), fixture.saved["only_in_journal"].as_array().unwrap());
        assert!(!unsynced.is_empty(), "a checkpoint came before the kill: record the archive again");
        for value in unsynced.iter().map(|value| value.as_str().unwrap()) {
            assert!(!segments.contains(value), "{value} would be found without the journal");
        }

        let mut site = Site::start(&data, None);
        fixture.compare("broker", &site, &[]).await;
        assert_includes(&site.records("wide"), &fixture.saved["records"]);
        assert!(site.run("topic describe deleted").code != 0);

        write_round(&site, "wide", "upgraded");
        let grown = site.records("wide");
        let count = |records: &Value| records.as_array().unwrap().len();
        assert_eq!(count(&grown), count(&fixture.saved["records"]) + PARTITIONS);
        site.kill_and_restart();
        assert_eq!(site.records("wide"), grown);
    }
}
