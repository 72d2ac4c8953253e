//! Readers of both listeners, and groups, go on behind the offsets that a memory topic has skipped.

use caudal_broker::limits::EARLY_OFFSETS_MAX;
use caudal_broker::log::{DiskFs, MetaLog};
use caudal_proto::batch::Header;
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::{Client, fetch_request};

use super::LISTEN;

/// The file in which the broker notes how far the topic's log is written.
fn written_ends(stage: &Stage) -> String {
    let records = MetaLog::peek(&DiskFs, stage.broker.data()).expect("a meta log");
    let record = records.values().find(|record| record.guarded).expect("a guarded log");
    format!("/dev/shm/caudal-{:016x}", record.written_ends)
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_and_groups_go_on_behind_skipped_offsets() {
    let mut stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[("durability", "memory")]).await;
    stage.api.send_values("t", 0, &["a"]).await;
    stage.crash().await;
    assert_eq!(stage.api.send_values("t", 0, &["b"]).await.base_offset, 1, "only the process died");
    assert_eq!(stage.ok("consume t -g g -n 2"), "a\nb\n");

    // A new start of the machine takes this file.
    std::fs::remove_file(written_ends(&stage)).unwrap();
    stage.crash().await;
    let next = 2 + EARLY_OFFSETS_MAX;
    assert_eq!(stage.ok("consume t -e"), "a\nb\n");
    let explained = Vec::from_iter(stage.ok("group explain g").split_whitespace()).join(" ");
    assert!(explained.contains("gap in the offsets of t:0 from 2 to 1,000,001"), "{explained}");
    let mut client = Client::connect(&stage.broker).await;
    let empty = Header::parse(&client.fetch("t", 0, 5, 0).await.records.0.concat()).unwrap();
    assert_eq!((empty.count, empty.base_offset + i64::from(empty.last_offset_delta) + 1), (0, next));
    // The versions of kafka-python 2.0 and kafka-go, which cannot read an empty batch.
    for version in [4, 10] {
        let old =
            client.ask(version, &fetch_request("t", 0, 2, 0)).await.responses.remove(0).partitions.remove(0);
        assert_eq!((old.records.0.concat().len(), old.high_watermark), (0, 2), "version {version}");
    }

    assert_eq!(stage.api.send_values("t", 0, &["c"]).await.base_offset, next);
    let behind = Header::parse(&client.fetch("t", 0, 5, 0).await.records.0.concat()).unwrap();
    assert_eq!((behind.count, behind.base_offset), (1, next));
    let old = client.ask(4, &fetch_request("t", 0, 2, 0)).await.responses.remove(0).partitions.remove(0);
    assert_eq!(Header::parse(&old.records.0.concat()), Ok(behind));
    assert_eq!(stage.ok("consume t --group g -n 1"), "c\n");

    let file = written_ends(&stage);
    assert!(stage.broker.stop().unwrap().success());
    assert!(!std::fs::exists(file).unwrap());
}
