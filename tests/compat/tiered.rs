//! A broker with a tiered topic, and its remote store. Most records are only in the store, and the newest are only local.

use std::path::Path;

use caudal_client::administration::storage::PartitionStorage;
use caudal_client::{Admin, NewRecord};
use caudal_harness::wait;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::compat::archives::{self, Fixture};
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::schemas::{register, registry};
use crate::compat::site::{Site, assert_includes};
use crate::compat::written::snapshot_control_partition;

const ARCHIVE: &str = "tiered";

/// More than 64, so that a header has a merged link.
const OBJECTS: usize = 66;

const ORDER: &str = r#"{"total":{"cents":1999}}"#;

fn start(directory: &Path, name: &str, upload_interval: &str) -> Site {
    let store = directory.join("store");
    std::fs::create_dir_all(&store).unwrap();
    let url = format!("remote.url={}", store.display());
    Site::start_with(
        &directory.join(name),
        None,
        &[&url, &format!("remote.upload_interval={upload_interval}")],
    )
}

async fn wait_for_storage(admin: &Admin, condition: impl Fn(&PartitionStorage) -> bool) {
    wait::until_async("both partitions are stored as expected", async || {
        wait::that(admin.tiered_storage("events").await?, |all| all.len() == 2 && all.iter().all(&condition))
    })
    .await;
}

/// Writes a record, and waits until it is in the store.
async fn upload(site: &Site, partition: i32, record: &str) {
    site.produce(&format!("events -p {partition}"), record);
    let last: i64 = site.ok(format!("consume events -p {partition} -o -1 -e -f %o")).parse().unwrap();
    let admin = site.client().await.admin();
    wait_for_storage(&admin, |storage| storage.partition != partition || storage.remote_end > last).await;
}

/// Waits until the store's newest export of the registry has this subject.
async fn wait_for_export(site: &Site, subject: &str) {
    let client = site.client().await;
    wait::until_async("the registry is exported", async || {
        let topic = client.admin().list_remote_topics().await?.topics.pop().ok_or("no topic")?;
        let schemas = client.schemas().remote_export(&topic.store_id.ok_or("no store id")?).await?;
        wait::that(schemas.export.ok_or("no export")?.subjects, |all| all.iter().any(|it| it.name == subject))
    })
    .await;
}

/// Leaves several exports in the store. Only the newest has the schema of the record that this appends to partition 1.
async fn write_schemas(site: &Site) {
    let money = r#"{"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "long"}]}"#;
    register(site, "money", "AVRO", money, &[]).await;
    wait_for_export(site, "money").await;
    register(site, "refunds", "PROTOBUF", r#"syntax = "proto3"; message Refund {}"#, &[]).await;
    register(site, "deleted", "JSON", r#"{"type": "object"}"#, &[]).await;
    site.ok("schema delete deleted --yes");
    site.ok("schema compatibility refunds --set full");
    let order = r#"{"type": "record", "name": "Order", "fields": [{"name": "total", "type": "Money"}]}"#;
    register(site, "orders", "AVRO", order, &[("Money", "money")]).await;
    wait_for_export(site, "orders").await;
    site.input(ORDER).ok("produce events -p 1 --subject orders");
}

/// Partition 0 has many objects and a trimmed start. Partition 1 has an aborted and a committed transaction.
async fn write(directory: &Path) -> Value {
    let site = start(directory, "1", "100ms");
    let client = site.client().await;
    site.create_topic("events -p 2 -c remote.storage.enable=true -c local.retention.ms=1");
    let mut producer = client.transactional_producer("checkout").build().await.unwrap();
    for value in ["aborted", "committed"] {
        producer.begin().unwrap();
        producer.send(NewRecord::to("events").partition(1).value(value)).await.unwrap();
        producer.flush().await.unwrap();
        if value == "aborted" { producer.abort().await } else { producer.commit().await }.unwrap();
    }
    site.produce("events -p 1 -z zstd -H trace=7", "a=1 b=2 c=");
    write_schemas(&site).await;
    upload(&site, 1, "d=4").await;
    for number in 0..OBJECTS {
        upload(&site, 0, &format!("object={number}")).await;
    }
    site.ok("topic trim events -p 0 --before-offset 2 --yes");
    site.create_topic("filler");
    snapshot_control_partition(client.admin(), "filler").await;
    upload(&site, 0, "last=1").await;
    wait_for_storage(&client.admin(), |storage| storage.local_start == storage.remote_end).await;
    let uploaded = site.records("events");
    drop(site);

    let site = start(directory, "1", "1d");
    site.produce("events -p 0", "local=1");
    json!({"uploaded": uploaded, "records": site.records("events"), "registry": registry(&site).await})
}

async fn fixtures() -> impl Iterator<Item = Fixture> {
    static RECORDED: OnceCell<()> = OnceCell::const_new();
    RECORDED.get_or_init(|| archives::record(ARCHIVE, write)).await;
    archives::fixtures(ARCHIVE)
}

/// Adds objects and an export of the registry to those of the release, and reads all records after a kill.
async fn continue_uploads(site: &mut Site) {
    for partition in [0, 1] {
        upload(site, partition, "upgraded=1").await;
    }
    register(site, "upgraded", "AVRO", r#""long""#, &[]).await;
    wait_for_export(site, "upgraded").await;
    let grown = site.records("events");
    site.kill_and_restart();
    assert_eq!(site.records("events"), grown);
    site.ok("remote verify events");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tiered_topic_is_read_from_its_store_and_uploads_continue() {
    for fixture in fixtures().await {
        let mut site = start(&fixture.path, "1", "100ms");
        fixture.compare("broker", &site, &[]).await;
        assert_includes(&site.records("events"), &fixture.saved["records"]);
        let uncommitted = site.consume("events -p 1 -n 1 --isolation uncommitted");
        assert_eq!(uncommitted, "0:null=aborted");
        assert_includes(&site.json("remote list")["topics"], &json!([{"name": "events", "state": "local"}]));
        continue_uploads(&mut site).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_recovers_a_tiered_topic_from_its_store() {
    for fixture in fixtures().await {
        let mut site = start(&fixture.path, "new", "100ms");
        // Without `--force`, the result would depend on the age of the archive.
        site.ok("remote recover events --force --yes");
        fixture.compare("recovered", &site, NEW_CLUSTER).await;
        assert_includes(&site.records("events"), &fixture.saved["uploaded"]);
        // Release 0.4.0 exported no schemas.
        if let Some(saved) = fixture.saved.get("registry") {
            assert_includes(&registry(&site).await, saved);
            let decoded = site.ok("consume events -p 1 -e --decode");
            assert!(decoded.contains(ORDER), "{decoded}");
        }
        continue_uploads(&mut site).await;
    }
}
