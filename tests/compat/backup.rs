//! A backup of three runs that a release wrote. The archive also has the data directory of its cluster, so that runs can be added.

use std::path::Path;

use caudal_client::Client;
use caudal_client::administration::queues::{QueueOffset, QueuePosition};
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::secured::{PASSWORD, dummy_key};
use crate::compat::site::{Site, assert_includes};
use crate::compat::written::{self, GROUP};

const ARCHIVE: &str = "backup";

/// Starts a secured broker. Its key stays outside the archive.
fn start(directory: &Path, name: &str) -> Site {
    Site::start(&directory.join(name), Some(dummy_key(directory.parent().unwrap())))
}

/// Runs `caudal backup` on the directory `runs` below `directory`.
pub(crate) fn backup(site: &Site, directory: &Path, arguments: &str) -> Value {
    let runs = directory.join("runs");
    // The archives list what a restore without a gap in the offsets gives.
    let no_gap = if arguments.starts_with("restore") { "--skip-offsets 0" } else { "" };
    site.json((format!("backup {arguments} {no_gap}"), [runs]))
}

/// Everything that a restore must bring back.
async fn state(site: &Site) -> Value {
    let admin = site.client().await.admin();
    let mut topics = json!({});
    for name in ["orders", "prices", "failed"] {
        let topic = admin.describe_topics(&[name]).await.unwrap().remove(0).1.unwrap();
        let settings: Value = topic.configs.into_iter().map(|config| (config.key, config.value)).collect();
        topics[name] = json!({"records": site.records(name), "settings": settings});
    }
    let jobs = admin.export_queue("jobs").await.unwrap();
    let progress =
        jobs.partitions.iter().map(|one| format!("{} except {:?}", one.start_offset, one.finished));
    let mut users = site.json("user list")["users"].take();
    for user in users.as_array_mut().unwrap() {
        user.as_object_mut().unwrap().remove("id");
    }
    json!({
        "topics": topics,
        "owner": admin.topic_annotations().await.unwrap()["orders"]["owner"],
        "offsets": site.offsets(GROUP).await,
        "queue": {"settings": jobs.queue.settings, "progress": progress.collect::<Vec<_>>()},
        "users": users,
        "keys": site.json("user keys")["keys"],
        "acls": site.json("access list")["rules"],
    })
}

/// Returns the state at each run.
async fn write(directory: &Path) -> Value {
    let site = start(directory, "source");
    let client = site.client().await;
    let admin = client.admin();
    written::orders_and_prices(&site).await;
    admin.annotate_topic("orders", &[("owner".to_owned(), "shop".to_owned())].into()).await.unwrap();
    site.create_topic("failed");
    site.produce("failed", "deleted=1");
    site.ok("queue create jobs --topic orders --dead-letter-topic failed --max-attempts 3");
    site.input(PASSWORD).ok("user create billing --password-stdin --fetch-quota 50MiB");
    site.ok("access allow billing consume orders --group jobs");
    let _member = written::member(&client, "orders").await;
    site.ok("topic alter __audit --set retention.ms=-1");
    let mut states = Vec::new();
    let mut add_run = async || {
        backup(&site, directory, "create");
        states.push(state(&site).await);
    };
    add_run().await;

    site.produce("orders -p 1", "second=2");
    site.produce("prices", "pear= fig=4");
    let offsets =
        vec![QueueOffset::new("orders", 0, 4).finished([5..=6, 8..=8]), QueueOffset::new("orders", 1, 9)];
    admin.seek_queue("jobs", QueuePosition::Offsets(offsets), false).await.unwrap();
    admin.create_kinesis_key("billing").await.unwrap();
    add_run().await;

    site.produce("orders -p 0", "third=3");
    site.ok("topic trim orders -p 1 --before-offset 5 --yes");
    site.ok("topic delete failed --yes");
    site.create_topic("failed");
    site.produce("failed", "recreated=3");
    site.ok("user create scanner --no-password --certificate-subject CN=scanner");
    site.ok("access deny scanner all prices");
    add_run().await;
    drop(site);
    states.into()
}

/// Restores a run into a new cluster.
async fn restore(directory: &Path, name: &str, run: usize, expected: &Value) -> Site {
    let site = start(directory, name);
    backup(&site, directory, &format!("restore --run {run}"));
    assert_includes(&state(&site).await, expected);
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn every_run_of_a_backup_is_restored_and_another_run_is_added() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let (directory, states) = (&fixture.path, fixture.saved.as_array().unwrap());
        let restored = restore(directory, "latest", 3, &states[2]).await;
        fixture.compare("restored", &restored, NEW_CLUSTER).await;
        let authority = restored.ok("security authority");
        let billing = Client::builder(restored.broker.address()).authority(authority.trim());
        let billing = billing.password("billing", PASSWORD).connect().await.unwrap();
        billing.admin().describe_queue("jobs").await.unwrap();
        restored.produce("orders -p 0", "new=4");
        assert_eq!(restored.consume("--queue jobs"), "4:c=3 7:f=6 9:h=8 10:third=3 11:new=4");

        let source = start(directory, "source");
        fixture.compare("source", &source, &[]).await;
        source.produce("orders -p 1", "fourth=4");
        source.produce("prices", "apple=");
        let expected = state(&source).await;
        let added = backup(&source, directory, "create --exclude __audit");
        assert_includes(&added, &json!({"run": 4, "copied_records": 2, "warnings": []}));
        backup(&source, directory, "verify");
        for (run, expected) in [(1, &states[0]), (2, &states[1]), (4, &expected)] {
            restore(directory, &format!("run-{run}"), run, expected).await;
        }
        backup(&source, directory, "prune --keep-runs 1 --yes");
        restore(directory, "pruned", 4, &expected).await;
    }
}
