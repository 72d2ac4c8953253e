//! Lag and searches by time in logs with skipped offsets or damaged records.

use serde_json::Value;

use super::*;

fn ok(cluster: &Cluster, line: &str) -> String {
    done(cluster, &line.split(' ').collect::<Vec<_>>(), "")
}

#[track_caller]
fn assert_lag(cluster: &Cluster, records: i64) {
    let json = |line| serde_json::from_str::<Value>(&ok(cluster, line)).unwrap();
    assert_eq!(json("group describe readers --json")["groups"][0]["lag_records"], records);
    assert_eq!(json("queue describe jobs --json")["lag"], records);
}

#[tokio::test]
async fn lag_does_not_count_the_offsets_that_a_recovery_skips() {
    let [directory, backup] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut cluster = stage(directory.path());
    lose(&mut cluster, &[1, 2]);
    let recover = ["cluster", "recover", &format!("{TOPIC}:0"), "--accept-loss", "--yes"];
    assert!(polls().any(|()| run(&cluster, &recover, "").0 == 0));
    healthy(&cluster);
    ok(&cluster, &format!("group seek readers --topic {TOPIC} --to start --execute"));
    ok(&cluster, &format!("queue create jobs --topic {TOPIC}"));
    assert_lag(&cluster, 30);
    done(&cluster, &["produce", TOPIC], &lines(30..60));
    assert_lag(&cluster, 60);
    let admin = caudal_client::Client::connect(&cluster.addresses()).await.unwrap().admin();
    for (offset, records) in [(10, 50), (500, 30), (i64::MAX, 0)] {
        let counted = admin.count_records(TOPIC, &[(0, offset)], caudal_client::Isolation::Committed).await;
        assert_eq!(counted.unwrap().remove(0).1.unwrap(), records);
    }
    let explained = ok(&cluster, "group explain readers");
    assert!(!explained.contains("gap"), "the group has not reached it: {explained}");

    ok(&cluster, &format!("backup create {}", backup.path().display()));
    ok(&cluster, &format!("topic delete {TOPIC} --yes"));
    ok(&cluster, &format!("backup restore {}", backup.path().display()));
    assert_lag(&cluster, 60);
}

#[tokio::test]
async fn a_search_by_time_waits_for_the_repair_of_its_record() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(directory.path(), 3).unwrap();
    ok(&cluster, &format!("topic create {TOPIC} -r 3 -c retention.ms=-1"));
    for numbers in [0..30, 30..40] {
        let timed: String = numbers.map(|number| format!("{},value-{number:04}\n", 1000 + number)).collect();
        done(&cluster, &["produce", TOPIC, "-f", r"%d,%v\n"], &timed);
    }
    healthy(&cluster);
    hurt(&mut cluster, 0, true);
    healthy(&cluster);
    lead(&cluster, 0);
    let client =
        caudal_client::Client::builder(&cluster.addresses()).request_timeout(caudal_harness::wait::PATIENCE);
    let admin = client.connect().await.unwrap().admin();
    let mut found =
        admin.list_offsets(TOPIC, &[0], caudal_client::OffsetSpec::TimestampMs(1007)).await.unwrap();
    assert_eq!(found.remove(0).1.unwrap().offset, Some(7));
}
