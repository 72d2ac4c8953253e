//! A broker that was killed while delayed records waited, and a backup of it. One of those records has become due since.

use std::collections::BTreeSet;
use std::path::Path;

use caudal_harness::wait;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::backup::backup;
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::site::{Site, assert_includes};

const ARCHIVE: &str = "delayed";

/// Long enough for the backup and the kill to come first. The test that follows a recording waits this long.
const SOON: &str = "+45s";

/// What the delivery of the overdue record changes as soon as a broker starts.
const FORWARDED: &[&str] = &["records tasks:1 ", "records timer.waiting:", "progress timer timer.waiting:"];

/// The list of discarded dead letters has the id of their topic, which a restore changes.
const DISCARDS: &str = "queue timer caudal.redrive=";

/// The partition, key, value and headers of each record of the target. A set, because a delivery may be repeated.
fn delivered(site: &Site) -> BTreeSet<String> {
    let lines = site.ok(("consume tasks -e -f", [r"%p %k=%v %h{%k=%v,}\n"]));
    lines.lines().map(str::to_owned).collect()
}

/// Waits until the queue has read its input, and this many records wait.
#[track_caller]
fn wait_for_waiting(site: &Site, count: i64) {
    wait::until("the records wait", || {
        let queue = site.json("queue describe timer");
        wait::equal(json!([queue["lag"], queue["forwarding"]["waiting"]]), json!([0, count]))
    });
}

async fn write(directory: &Path) -> Value {
    let site = Site::start(&directory.join("1"), None);
    site.create_topic("later tasks -p 2");
    site.ok("queue create timer --topic later --forward-to tasks");

    // A record without a time becomes a dead letter. The second of three is discarded.
    for (count, record) in (1..).zip(["a=older", "b=discarded", "c=newer"]) {
        site.produce("later -p 0", record);
        wait::until("the dead letter is written", || {
            wait::equal(site.records("timer.dead").as_array().unwrap().len(), count)
        });
    }
    site.ok("queue discard timer --letter 0@1");

    site.produce("later -p 0 --deliver-at 2020-01-01T00:00:00Z", "d=delivered");
    site.produce("later -p 0 --deliver-at 2200-01-01T00:00:00Z", "e=distant");
    site.produce(&format!("later -p 1 -H trace=7 --deliver-at {SOON}"), "f=overdue");
    let due_ms = site.ok("consume later -p 1 -e -f %h{%k=%v,}");
    let (_, due_ms) = due_ms.trim_end_matches(',').split_once("deliver-at=").unwrap();
    wait_for_waiting(&site, 2);
    backup(&site, directory, "create");

    let dead_letters = site.json("queue dead-letters timer");
    let before = delivered(&site);
    assert_eq!(before.len(), 1, "the delay ended before the kill: record the archive again");
    json!({
        "dead_letters": dead_letters,
        "delivered": before,
        "overdue": format!("1 f=overdue trace=7,__delay.due={due_ms},__delay.source=later:1:0,"),
    })
}

/// Checks that exactly the overdue record is delivered, and that the distant one keeps waiting.
#[track_caller]
fn assert_continues(site: &Site, saved: &Value) {
    let mut expected: BTreeSet<String> = serde_json::from_value(saved["delivered"].clone()).unwrap();
    expected.insert(saved["overdue"].as_str().unwrap().to_owned());
    wait::until("the overdue record is delivered", || wait::equal(&delivered(site), &expected));
    wait_for_waiting(site, 1);
    assert_eq!(delivered(site), expected);
    assert_eq!(site.consume("tasks -p 0"), "0:d=delivered", "the input was forwarded again");
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_records_are_delivered_when_they_are_due() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let restored = Site::start(&fixture.path.join("restored"), None);
        backup(&restored, &fixture.path, "restore");
        assert_continues(&restored, &fixture.saved);
        fixture.compare("restored", &restored, &[FORWARDED, NEW_CLUSTER, &[DISCARDS]].concat()).await;

        let mut site = Site::start(&fixture.path.join("1"), None);
        assert_continues(&site, &fixture.saved);
        fixture.compare("broker", &site, FORWARDED).await;
        assert_includes(&site.json("queue dead-letters timer"), &fixture.saved["dead_letters"]);

        // Only a topic that is still marked as an input accepts a delivery time.
        site.produce("later -p 1 --deliver-at +1s", "g=new");
        site.kill_and_restart();
        wait::until("the new record is delivered", || wait::contains(site.consume("tasks -p 1"), "g=new"));
    }
}
