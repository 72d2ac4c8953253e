//! The positions of groups and queues in a run are never ahead of its records.

use caudal_client::{GroupConfig, NewOffset, Start};

use super::*;

/// 200 records in `in`, with the group `g` and the queue `jobs`.
fn pipeline() -> (Site, Directory) {
    let site = Site::start();
    site.ok("topic create in out");
    site.input("input\n".repeat(200)).ok("produce in");
    site.ok("queue create jobs --topic in");
    (site, Directory::new())
}

/// Writes a result, and then moves both consumers.
fn process(site: &Site, offset: i64) {
    site.input("result\n").ok("produce out");
    site.ok(format!("group seek g --topic in --to {offset} --execute"));
    site.ok(format!("queue seek jobs --to-offset in:0={offset} --execute"));
}

/// The offsets of the group and the queue after a restore, the number of results, and the warnings.
async fn restored(backup: &Directory, flags: &str) -> ([i64; 3], String) {
    let site = Site::start();
    let warnings = site.warnings_or_gaps(&format!("backup restore {backup} {flags} --skip-offsets 0"));
    let queue = sdk::connect(&site).await.admin().describe_queue("jobs").await.unwrap();
    let results = site.values("out").matches("result").count() as i64;
    ([site.offsets("g")[0].2, queue.partitions[0].start_offset, results], warnings)
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_transactions_behind_an_open_one_do_not_advance_their_group() {
    let (site, backup) = pipeline();
    let mut stuck = site.transactional_producer().await;
    write(&mut stuck, "out", "open").await;
    let client = sdk::connect(&site).await;
    let group = GroupConfig::new("g").begin(Start::Start).auto_commit(None);
    let mut consumer = client.consumer().group(group).subscribe(["in"]).build().await.unwrap();
    let mut producer = client.transactional_producer("processor").build().await.unwrap();
    for _ in 0..20 {
        let mut offsets = Vec::new();
        producer.begin().unwrap();
        for _ in 0..10 {
            offsets =
                vec![NewOffset::after(&wait::done("a record", consumer.next()).await.unwrap().unwrap())];
            producer.send(NewRecord::to("out").value("result")).await.unwrap();
        }
        producer.send_offsets(&consumer, offsets).unwrap();
        producer.commit().await.unwrap();
    }
    wait::until("the last commit is visible", || wait::equal(site.offsets("g")[0].2, 200));
    site.ok("queue seek jobs --to end --execute");

    let created = site.gaps(&format!("backup create {backup} --wait 0s"));
    let (positions, repeated) = restored(&backup, "").await;
    assert_eq!(positions, [0, 0, 0]);
    for warnings in [created, repeated] {
        assert!(warnings.contains(r#""writer""#) && warnings.contains("back at the log start"), "{warnings}");
    }
    stuck.abort().await.unwrap();
    site.ok(format!("backup create {backup}"));
    assert_eq!(restored(&backup, "").await, ([200, 200, 200], String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_advance_although_a_transaction_is_open_during_every_run() {
    let (site, backup) = pipeline();
    let create = format!("backup create {backup} --wait 0s");
    let mut producer = site.transactional_producer().await;
    process(&site, 10);
    site.ok(&create);
    write(&mut producer, "out", "open").await;
    process(&site, 20);
    site.incomplete(&create);
    site.incomplete(&format!("{create} --no-groups"));
    process(&site, 30);
    assert!(site.gaps(&create).contains("those of run 1"));
    assert_eq!(restored(&backup, "").await.0, [10, 10, 1]);

    producer.commit().await.unwrap();
    write(&mut producer, "out", "open").await;
    process(&site, 40);
    assert!(site.gaps(&create).contains("those of run 2"));
    assert_eq!(restored(&backup, "").await.0, [20, 20, 3]);

    process(&site, 5);
    site.incomplete(&create);
    assert_eq!(restored(&backup, "").await.0, [5, 5, 3], "a seek backwards is not undone");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_without_the_high_watermark_provides_positions_only_if_it_is_older_than_the_transaction() {
    let (site, backup) = pipeline();
    process(&site, 10);
    site.ok(format!("backup create {backup}"));
    backup.rewrite_as_release_0_3();
    let mut producer = site.transactional_producer().await;
    write(&mut producer, "out", "open").await;
    process(&site, 20);
    site.ok(format!("backup create {backup} --topic in"));
    site.incomplete(&format!("backup create {backup} --wait 0s"));
    assert_eq!(restored(&backup, "").await.0, [10, 10, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_from_after_a_time_are_not_restored_without_their_results() {
    let (site, backup) = pipeline();
    site.ok("group seek idle --topic in --to 7 --execute");
    let time = site.now_ms().await;
    process(&site, 200);
    site.ok(format!("backup create {backup}"));
    let (positions, warnings) = restored(&backup, &format!("--until {time}")).await;
    assert_eq!(positions, [0, 0, 0]);
    assert!(
        warnings.contains(r#"group "g" begins at the log start"#) && !warnings.contains("idle"),
        "{warnings}"
    );
}
