//! A broker that was killed while it used compaction, transactions, queues, Pub/Sub and Kinesis.
//!
//! Each module writes its part of the archive, returns what its clients would remember, and tests that they can continue.

mod compaction;
mod kinesis;
mod pubsub;
mod queues;
mod transactions;

use std::path::Path;

use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::compat::archives;
use crate::compat::site::Site;
use crate::compat::written::{snapshot_control_partition, snapshot_group_partition};

const ARCHIVE: &str = "features";

/// Everything is written twice, because a snapshot and the log after it have different formats.
const STAGES: [&str; 2] = ["snapshot", "log"];

/// The number of partitions of `__groups`.
const COORDINATORS: u32 = 16;

/// A name that begins with `stem`, such that `PREFIX NAME SUFFIX` belongs to the partition of `__groups` that has a snapshot.
fn colocated_within(prefix: &str, stem: &str, suffix: &str) -> String {
    let hash = |name: &str| crc32fast::hash(format!("{prefix}{name}{suffix}").as_bytes());
    (0..u32::MAX)
        .map(|number| format!("{stem}-{number}"))
        .find(|name| hash(name).is_multiple_of(COORDINATORS))
        .unwrap()
}

fn colocated(stem: &str) -> String {
    colocated_within("", stem, "")
}

async fn write(directory: &Path) -> Value {
    let site = Site::start(&directory.join("1"), None);
    let mut saved = json!({});
    for stage in STAGES {
        saved[stage] = json!({
            "compaction": compaction::write(&site, stage).await,
            "transactions": transactions::write(&site, stage).await,
            "queues": queues::write(&site, stage).await,
            "pubsub": pubsub::write(&site, stage).await,
            "kinesis": kinesis::write(&site, stage),
        });
        if stage == STAGES[0] {
            force_snapshots(&site).await;
        }
    }
    saved
}

async fn force_snapshots(site: &Site) {
    site.create_topic("filler");
    let (admin, group) = (site.client().await.admin(), colocated("filler"));
    snapshot_control_partition(admin.clone(), "filler").await;
    snapshot_group_partition(admin, &group, "filler").await;
}

/// Calls `test` for each release and stage, with today's broker on the release's data and with what `feature` has saved.
async fn upgrade(feature: &str, test: impl AsyncFn(&mut Site, &str, &Value)) {
    static RECORDED: OnceCell<()> = OnceCell::const_new();
    RECORDED.get_or_init(|| archives::record(ARCHIVE, write)).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let mut site = Site::start(&fixture.path.join("1"), None);
        // One of the tests is enough.
        if feature == "compaction" {
            fixture.compare("broker", &site, &[]).await;
        }
        for stage in STAGES {
            test(&mut site, stage, &fixture.saved[stage][feature]).await;
        }
    }
}
