//! A new cluster takes over the topics of another one.

use std::fs;
use std::path::PathBuf;

use caudal_harness::wait;
use caudal_tests::disk::lines;
use caudal_tests::remote::{RECOVER_ALL, Site, assert_stderr, create};
use caudal_tests::tiered::files;
use serde_json::Value;

#[test]
fn a_topic_whose_tiering_was_disabled_does_not_block_the_others() {
    let site = Site::create();
    let old = site.start(1);
    create(&old, "orders", 0..5);
    let directory = site.path(&format!("store/topics/{}", create(&old, "disabled", 5..8)));
    old.ok("topic alter --yes disabled --set remote.storage.enable=false --set remote.log.delete.on.disable=true");
    assert_stderr(&old, "topic alter disabled --set cleanup.policy=compact", 1, "cannot be compacted");
    let is_disabled = |path: &PathBuf| {
        serde_json::from_slice::<Value>(&fs::read(path).unwrap_or_default())
            .is_ok_and(|file| file["settings"]["remote.storage.enable"] == "false")
    };
    wait::until("the store has the new settings", || {
        wait::that(files(&directory), |files| files.iter().any(is_disabled))
    });
    drop(old);

    let new = site.start(1);
    assert_stderr(&new, RECOVER_ALL, 4, "tiered storage is disabled");
    assert_eq!(new.ok("consume orders -e"), lines(0..5));
}
