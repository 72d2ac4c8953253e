//! A migration that a release began. The archive has the data directories of its source and its target.

use std::path::Path;
use std::time::Duration;

use caudal_client::GroupConfig;
use caudal_harness::wait;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::site::{Site, assert_includes};
use crate::compat::written::{self, GROUP};

const ARCHIVE: &str = "migration";

fn start(directory: &Path) -> [Site; 2] {
    ["source", "target"].map(|name| Site::start(&directory.join(name), None))
}

fn migrate(source: &Site, target: &Site, arguments: &str) -> Value {
    target.json(format!("migrate {arguments} --from {}", source.broker.ready("kafka").unwrap()))
}

async fn state(site: &Site) -> Value {
    json!({"orders": site.records("orders"), "prices": site.records("prices"), "offsets": site.offsets(GROUP).await})
}

async fn write(directory: &Path) -> Value {
    let [source, target] = start(directory);
    written::orders_and_prices(&source).await;
    let _member = written::member(&source.client().await, "orders").await;
    migrate(&source, &target, "--once");
    // Without a member, the imported offsets would expire.
    let group = GroupConfig::new(GROUP).session_timeout(Duration::from_secs(1)).auto_commit(None);
    let mut reader =
        target.client().await.consumer().group(group).subscribe(["orders"]).build().await.unwrap();
    reader.next().await.unwrap().unwrap();
    source.produce("orders -p 1", "late=1");
    source.produce("prices", "pear= fig=4");
    let saved = state(&target).await;
    drop((source, target));
    saved
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_migration_continues_and_finishes() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let [source, mut target] = start(&fixture.path);
        fixture.compare("source", &source, &[]).await;
        fixture.compare("target", &target, &[]).await;
        assert_includes(&state(&target).await, &fixture.saved);
        let rejected = target.input("early\n").fails("produce orders", 1);
        assert!(rejected.contains("import"), "{rejected}");
        wait::until("the session of the recorded member expires", || {
            let groups = target.json("group list")["groups"].take();
            wait::that(groups, |groups| groups.as_array().unwrap().iter().all(|group| group["members"] == 0))
        });
        assert_eq!(migrate(&source, &target, "--once")["records"], 3, "only the remainder is copied");

        source.produce("orders -p 0", "last=1");
        source.consume(&format!("orders -g {GROUP}"));
        migrate(&source, &target, "finish");
        target.kill_and_restart();
        assert_eq!(state(&target).await, state(&source).await);
        target.produce("orders -p 0", "new=1");
        assert_eq!(target.consume(&format!("orders -g {GROUP}")), "11:new=1");
    }
}
