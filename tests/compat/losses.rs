//! Brokers that were shut down gracefully with an accepted and a reported loss: a cluster, and a single broker with its backup.

use std::path::Path;

use caudal_harness::{Broker, wait};
use caudal_tests::disk::{flip, wait_until_stored};
use caudal_tests::tiered::until_cold;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::backup::backup;
use crate::compat::brokers::{start_members, wait_for_turn};
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::quarantine::{lines, produce, value, wait_until_healthy};
use crate::compat::site::Site;

const ARCHIVE: &str = "losses";

/// Each topic has had the records 0 to 2, and has lost record 1 on every broker. Only the loss of `REPORTED` is not accepted.
const ACCEPTED: &str = "accepted";
const REPORTED: &str = "reported";
/// Only the single broker has it. Its records and its loss are in the remote store.
const UPLOADED: &str = "uploaded";

fn start_cluster(directory: &Path) -> Vec<Broker> {
    start_members(directory, &[1, 2, 3], &["shards=1"])
}

fn start_single(directory: &Path) -> Site {
    Site::start_with(&directory.join("single"), None, &["remote.upload_interval=100ms"])
}

/// Waits until every broker reports the loss.
fn wait_for_report(brokers: &[Broker], topic: &str) {
    let advice = format!("accept-loss {topic}:0");
    let is_report = |line: &&str| line.contains(&advice) && !line.contains("missing on every replica");
    wait::until("health reports the loss", || {
        wait::that(brokers[0].run("cluster health"), |health| {
            health.code == 1 && health.stdout.lines().filter(is_report).count() == brokers.len()
        })
    });
}

fn lose(brokers: &[Broker], topic: &str) {
    brokers[0].ok(format!("topic create {topic} -r {} -c retention.ms=-1", brokers.len()));
    produce(&brokers[0], topic, &[0, 1, 2]);
    wait_until_stored(brokers, None, &value(topic, 2));
    for broker in brokers {
        flip(broker.data(), &value(topic, 1));
    }

    brokers[0].run("cluster scrub");
    if brokers.len() > 1 {
        wait::until("the record is given up", || {
            Ok(brokers[0].run(format!("cluster recover {topic}:0 --accept-loss --yes")).success()?)
        });
    }
    wait_for_report(brokers, topic);
}

fn accept(broker: &Broker, topic: &str) {
    broker.ok(format!("cluster accept-loss {topic}:0 --yes"));
    wait_until_healthy(broker);
}

/// Leaves a reported loss, and the trailer of a graceful shutdown in each meta log.
fn lose_and_stop(brokers: &mut [Broker]) {
    lose(brokers, REPORTED);
    for broker in brokers {
        assert!(broker.stop().unwrap().success());
    }
}

async fn write(directory: &Path) -> Value {
    let site = start_single(directory);
    for topic in [ACCEPTED, UPLOADED] {
        lose(std::slice::from_ref(&site.broker), topic);
        accept(&site, topic);
    }
    backup(&site, directory, "create");
    site.ok(format!("topic alter {UPLOADED} --set remote.storage.enable=true --set local.retention.ms=1"));
    until_cold(&site, UPLOADED, 0).await;
    lose_and_stop(&mut [site.broker]);

    let mut brokers = start_cluster(directory);
    wait_until_healthy(&brokers[0]);
    lose(&brokers, ACCEPTED);
    accept(&brokers[0], ACCEPTED);
    lose_and_stop(&mut brokers);
    json!({"lost": [{"first_offset": 1, "last_offset": 1}]})
}

/// A queue stops at a loss unless it is accepted.
fn assert_is_accepted(broker: &Broker, topic: &str) {
    broker.ok(format!("queue create {topic}-jobs --topic {topic}"));
    assert_eq!(broker.ok(format!("consume --queue {topic}-jobs -n 2")), lines(topic, &[0, 2]));
}

fn assert_continues(brokers: &[Broker], saved: &Value) {
    assert_is_accepted(&brokers[0], ACCEPTED);
    wait_for_report(brokers, REPORTED);
    assert_eq!(brokers[0].json(format!("cluster accept-loss {REPORTED}:0 --dry-run"))["lost"], saved["lost"]);

    accept(&brokers[0], REPORTED);
    assert_is_accepted(&brokers[0], REPORTED);
    produce(&brokers[0], REPORTED, &[3]);
    wait_until_stored(brokers, None, &value(REPORTED, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_loss_stays_accepted_and_another_is_still_reported() {
    let _turn = wait_for_turn();
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let brokers = start_cluster(&fixture.path);
        fixture.compare("cluster", &brokers[0], &[]).await;
        assert_continues(&brokers, &fixture.saved);
        drop(brokers);

        let site = start_single(&fixture.path);
        fixture.compare("single", &site, &[]).await;
        assert_is_accepted(&site, UPLOADED);
        assert_continues(std::slice::from_ref(&site.broker), &fixture.saved);

        // The backup has a gap where the loss is.
        let restored = Site::start(&fixture.path.join("restored"), None);
        backup(&restored, &fixture.path, "restore");
        fixture.compare("restored", &restored, NEW_CLUSTER).await;
        assert_eq!(restored.ok(["consume", ACCEPTED, "-e"]), lines(ACCEPTED, &[0, 2]));
    }
}
