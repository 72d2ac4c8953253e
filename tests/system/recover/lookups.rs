//! Lag and searches by time in logs with skipped offsets or damaged records.

use caudal_tests::sdk;

use super::*;

#[track_caller]
fn assert_lag(cluster: &Cluster, records: i64) {
    assert_eq!(cluster.json("group describe readers")["groups"][0]["lag_records"], records);
    assert_eq!(cluster.json("queue describe jobs")["lag"], records);
}

#[tokio::test(flavor = "multi_thread")]
async fn lag_does_not_count_the_offsets_that_a_recovery_skips() {
    let mut cluster = stage();
    lose_while_all_are_stopped(&mut cluster, &[1, 2]);
    let recover = ["cluster", "recover", &format!("{TOPIC}:0"), "--accept-loss", "--yes"];
    wait::until("the partition is recovered", || Ok(cluster.run(recover).success()?));
    cluster.wait_until_healthy();
    cluster.ok(format!("group seek readers --topic {TOPIC} --to start --execute"));
    cluster.ok(format!("queue create jobs --topic {TOPIC} --drop-failed"));
    assert_lag(&cluster, 30);
    cluster.input(lines(30..60)).ok(["produce", TOPIC]);
    assert_lag(&cluster, 60);
    let admin = sdk::connect(&cluster).await.admin();
    for (offset, records) in [(10, 50), (500, 30), (i64::MAX, 0)] {
        let counted = admin.count_records(TOPIC, &[(0, offset)], caudal_client::Isolation::Committed).await;
        assert_eq!(counted.unwrap().remove(0).1.unwrap(), records);
    }
    let explained = cluster.ok("group explain readers");
    assert!(!explained.contains("gap"), "the group has not reached it: {explained}");

    let backup = cluster.path("backup");
    cluster.ok(format!("backup create {}", backup.display()));
    cluster.ok(format!("topic delete {TOPIC} --yes"));
    cluster.ok(format!("backup restore {}", backup.display()));
    assert_lag(&cluster, 60);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_by_time_waits_for_the_repair_of_its_record() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -r 3 -c retention.ms=-1")).cluster(3);
    for numbers in [0..30, 30..40] {
        let timed: String = numbers.map(|number| format!("{},value-{number:04}\n", 1000 + number)).collect();
        cluster.input(&timed).ok(["produce", TOPIC, "-f", r"%d,%v\n"]);
    }
    wait_until_stored(&cluster.brokers, None, "value-0039");
    cluster.wait_until_healthy();
    hurt(&mut cluster, 0, true);
    cluster.wait_until_healthy();
    lead(&cluster, 0);
    let admin = sdk::connect(&cluster).await.admin();
    let mut found = admin
        .list_offsets(TOPIC, &[0], caudal_client::administration::topics::OffsetSpec::TimestampMs(1007))
        .await
        .unwrap();
    assert_eq!(found.remove(0).1.unwrap().offset, Some(7));
}
