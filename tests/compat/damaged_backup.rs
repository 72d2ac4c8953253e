//! A backup of a cluster that had lost an object of a tiered topic. Its second run lacks the later records of that topic.

use std::fs;
use std::path::Path;

use caudal_tests::tiered::{files, until_cold};
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::backup::backup;
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::site::{Site, assert_includes};

const ARCHIVE: &str = "damaged-backup";

const LOST: &str = "the-lost-value";

/// Writes a record to both topics, and waits until that of `cold` is only in the store.
async fn produce(site: &Site, value: &str) {
    for topic in ["cold", "plain"] {
        site.produce(topic, &format!("key={value}"));
    }
    until_cold(site, "cold", 0).await;
}

/// Returns the records that the second run has.
async fn write(directory: &Path) -> Value {
    let source = tempfile::tempdir().unwrap();
    let mut site = Site::start_with(&source.path().join("1"), None, &["remote.upload_interval=100ms"]);
    site.create_topic("cold -c remote.storage.enable=true -c local.retention.ms=1");
    site.create_topic("plain");
    produce(&site, "first").await;
    fs::create_dir(directory).unwrap();
    backup(&site, directory, "create");

    produce(&site, "second").await;
    let cold = site.records("cold");
    produce(&site, LOST).await;
    produce(&site, "last").await;
    site.broker.kill().unwrap();
    for object in files(&site.data().join("remote/topics")) {
        if String::from_utf8_lossy(&fs::read(&object).unwrap()).contains(LOST) {
            fs::remove_file(object).unwrap();
        }
    }
    site.broker.restart().unwrap();
    assert_eq!(site.run(("backup create", [directory.join("runs")])).code, 4);
    json!({"cold": cold, "plain": site.records("plain")})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_with_a_damaged_partition_is_restored_and_names_the_loss() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let site = Site::start(&fixture.path.join("target"), None);
        let incomplete = |arguments: &str| {
            let output = site.run((format!("backup {arguments} --json"), [fixture.path.join("runs")]));
            assert_eq!(output.code, 4, "{output:?}");
            output.json()
        };
        assert_eq!(incomplete("verify")["incomplete_runs"], json!([2]));
        let warnings = incomplete("restore --skip-offsets 0")["warnings"].to_string();
        assert!(warnings.contains("damaged"), "{warnings}");
        fixture.compare("restored", &site, NEW_CLUSTER).await;
        for topic in ["cold", "plain"] {
            assert_includes(&site.records(topic), &fixture.saved[topic]);
        }
    }
}
