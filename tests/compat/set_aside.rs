//! Brokers that have set files aside and have recovered: a cluster, and a single broker.

use std::fs;
use std::path::{Path, PathBuf};

use caudal_broker::ids::PartitionId;
use caudal_broker::log::{DiskFs, MetaLog, paths};
use caudal_harness::Broker;
use caudal_tests::disk::{cut, holding, wait_until_stored};
use caudal_tests::tiered::files;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::brokers::{start_members, wait_for_turn};
use crate::compat::quarantine::{lines, produce, value, wait_until_healthy};
use crate::compat::site::Site;

const ARCHIVE: &str = "set-aside";

/// The directory of `HOST` has a segment of `FOREIGN` that was set aside.
const HOST: &str = "host";
const FOREIGN: &str = "foreign";

fn start_cluster(directory: &Path) -> Vec<Broker> {
    start_members(directory, &[1, 2, 3], &["shards=1"])
}

fn start_single(directory: &Path) -> Vec<Broker> {
    vec![Site::start(&directory.join("single"), None).broker]
}

fn fill_and_stop(mut brokers: Vec<Broker>) {
    wait_until_healthy(&brokers[0]);
    brokers[0].ok(format!("topic create {HOST} {FOREIGN} -r {} -c retention.ms=-1", brokers.len()));
    for topic in [HOST, FOREIGN] {
        produce(&brokers[0], topic, &[0, 1]);
        wait_until_stored(&brokers, None, &value(topic, 1));
    }

    wait_until_healthy(&brokers[0]);
    for broker in &mut brokers {
        assert!(broker.stop().unwrap().success());
    }
}

fn segment(data: &Path, topic: &str) -> PathBuf {
    holding(data, &value(topic, 0)).remove(0).0
}

/// The next start sets aside a segment of another log.
fn misplace_segment(data: &Path) {
    let stray = paths::segment_path(segment(data, HOST).parent().unwrap(), 7);
    fs::copy(segment(data, FOREIGN), stray).unwrap();
}

/// The next start sets aside both files of the meta log too.
fn misplace_segment_and_cut_meta_log(data: &Path) {
    misplace_segment(data);
    for name in ["meta.a", "meta.b"] {
        cut(&data.join(name));
    }
}

/// Waits until the brokers have recovered, and writes another record to each topic.
fn continue_at(brokers: &[Broker], offset: i64) {
    wait_until_healthy(&brokers[0]);
    for topic in [HOST, FOREIGN] {
        produce(&brokers[0], topic, &[offset]);
        wait_until_stored(brokers, None, &value(topic, offset));
        assert_eq!(brokers[0].ok(["consume", topic, "-e"]), lines(topic, &Vec::from_iter(0..=offset)));
    }
}

/// The files below `directory` that were set aside, alone or with their directory.
fn aside(directory: &Path) -> Vec<String> {
    let names =
        files(directory).into_iter().map(|path| path.strip_prefix(directory).unwrap().display().to_string());
    let mut names: Vec<String> = names.filter(|name| name.contains(".aside")).collect();
    names.sort();
    names
}

async fn write(directory: &Path) -> Value {
    fill_and_stop(start_single(directory));
    misplace_segment_and_cut_meta_log(&directory.join("single"));
    continue_at(&start_single(directory), 2);

    fill_and_stop(start_cluster(directory));
    misplace_segment_and_cut_meta_log(&directory.join("1"));
    let mut brokers = start_cluster(directory);
    wait_until_healthy(&brokers[0]);

    // Another broker gets a new replica of the control partition, and its meta log names the first one.
    assert!(brokers[1].stop().unwrap().success());
    misplace_segment(brokers[1].data());
    fs::remove_dir_all(paths::partition_home(brokers[1].data(), PartitionId::CONTROL)).unwrap();
    brokers[1].restart().unwrap();
    continue_at(&brokers, 2);
    drop(brokers);
    json!({"aside": aside(directory)})
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_were_set_aside_change_no_record() {
    let _turn = wait_for_turn();
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        // Check that the archive has the states that this test is about.
        let names = aside(&fixture.path);
        for (start, part) in [("1/", "meta."), ("2/", ".log"), ("single/", "meta."), ("single/", ".log")] {
            assert!(names.iter().any(|name| name.starts_with(start) && name.contains(part)), "{names:?}");
        }
        assert!(
            MetaLog::peek(&DiskFs, &fixture.path.join("2")).unwrap()[&PartitionId::CONTROL].first_control > 0
        );

        for (label, start) in [("cluster", start_cluster as fn(&Path) -> _), ("single", start_single)] {
            let brokers = start(&fixture.path);
            fixture.compare(label, &brokers[0], &[]).await;
            continue_at(&brokers, 3);
            drop(brokers);
            continue_at(&start(&fixture.path), 4);
        }
    }
}
