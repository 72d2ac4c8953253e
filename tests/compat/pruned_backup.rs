//! A backup with schemas whose first run a release has pruned, and the data directory of its cluster.
//!
//! Run 2 depends on what run 1 left: its file of schemas, and the checksum in the marker of the pruned data files.

use std::path::Path;

use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::backup::backup;
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::schemas::{self, register};
use crate::compat::site::{Site, assert_includes};

const ARCHIVE: &str = "pruned-backup";

const ID: &str = r#"{"name": "id", "type": "long"}"#;
const NOTE: &str = r#"{"name": "note", "type": "string", "default": ""}"#;
const PAID: &str = r#"{"name": "paid", "type": "boolean", "default": false}"#;

async fn add_version(site: &Site, fields: &[&str]) {
    let text = format!(r#"{{"type": "record", "name": "Order", "fields": [{}]}}"#, fields.join(", "));
    register(site, "orders-value", "AVRO", &text, &[]).await;
}

fn produce(site: &Site, value: &str) {
    site.input(value).ok("produce orders --encode");
}

async fn state(site: &Site) -> Value {
    json!({
        "records": site.records("orders"),
        "values": schemas::decoded(site, "orders"),
        "registry": schemas::registry(site).await,
    })
}

/// Returns the state at runs 2 and 3.
async fn write(directory: &Path) -> Value {
    let site = Site::start(&directory.join("source"), None);
    add_version(&site, &[ID]).await;
    register(&site, "refunds-value", "PROTOBUF", r#"syntax = "proto3"; message Refund {}"#, &[]).await;
    register(&site, "payments-value", "JSON", r#"{"type": "object"}"#, &[]).await;
    site.ok("schema delete payments-value --yes");
    site.ok("schema compatibility orders-value --set full");
    site.create_topic("orders -c schema.validation.value=full");
    site.create_topic("deleted");
    site.produce("deleted", "a=1");
    produce(&site, r#"{"id": 1}"#);
    backup(&site, directory, "create");

    produce(&site, r#"{"id": 2}"#);
    site.ok("topic trim orders --before-offset 1 --yes");
    site.ok("topic delete deleted --yes");
    backup(&site, directory, "create");
    let second = state(&site).await;

    add_version(&site, &[ID, NOTE]).await;
    produce(&site, r#"{"id": 3, "note": "gift"}"#);
    backup(&site, directory, "create");
    let pruned = backup(&site, directory, "prune --keep-runs 2 --yes");
    assert_includes(&pruned, &json!({"removed_runs": [1], "removed_topics": ["deleted"]}));
    json!([second, state(&site).await])
}

/// Restores a run into a new cluster.
async fn restore(directory: &Path, run: usize, expected: &Value) -> Site {
    let site = Site::start(&directory.join(format!("run-{run}")), None);
    backup(&site, directory, &format!("restore --run {run}"));
    assert_includes(&state(&site).await, expected);
    let rejected = site.input("invalid\n").fails("produce orders", 1);
    assert!(rejected.contains("schema"), "{rejected}");
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pruned_backup_is_restored_with_its_schemas_extended_and_pruned_again() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let directory = &fixture.path;
        let mut source = Site::start(&directory.join("source"), None);
        fixture.compare("source", &source, &[]).await;
        assert_includes(&backup(&source, directory, "list")["runs"], &json!([{"run": 2}, {"run": 3}]));
        backup(&source, directory, "verify");
        restore(directory, 2, &fixture.saved[0]).await;
        let restored = restore(directory, 3, &fixture.saved[1]).await;
        fixture.compare("restored", &restored, NEW_CLUSTER).await;

        add_version(&source, &[ID, NOTE, PAID]).await;
        produce(&source, r#"{"id": 4, "paid": true}"#);
        source.ok("topic trim orders --before-offset 2 --yes");
        source.kill_and_restart();
        let added = backup(&source, directory, "create");
        assert_includes(&added, &json!({"run": 4, "copied_records": 1, "warnings": []}));
        backup(&source, directory, "prune --keep-runs 1");
        backup(&source, directory, "verify");
        restore(directory, 4, &state(&source).await).await;
    }
}
