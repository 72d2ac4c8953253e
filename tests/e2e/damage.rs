//! Bytes that change on the disk: never served, never cut away, named; everything else is served.

use std::path::{Path, PathBuf};

use caudal_harness::Cli;
use caudal_proto::v1::{DescribeTopicsRequest, FetchFormat, OffsetAnchor, Reason};
use caudal_tests::api::{Stage, reason};
use caudal_tests::disk::{TOPIC, flip, holding};

/// Changes one bit of the only place on the disk that holds a text.
fn damage(data: &Path, text: &str) -> PathBuf {
    let found = holding(data, text);
    let [(path, _)] = &found[..] else { panic!("{text:?} is at {found:?}") };
    flip(data, text);
    path.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_byte_is_named_and_everything_else_is_served() {
    let mut stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    for n in 0..30 {
        stage.api.send_values(TOPIC, 0, &[&format!("value-{n}-a"), &format!("value-{n}-b")]).await;
    }
    // An orderly stop syncs everything and says so in the durable mark: what is wrong below it is damage.
    assert!(stage.broker.stop().unwrap().success());
    let file = damage(stage.broker.data(), "value-10-b");
    stage.restart().await;
    stage.wait_until_usable();

    for offset in [20, 21] {
        let result = stage.api.fetch_now(TOPIC, 0, offset, FetchFormat::Records).await;
        let error = result.error.unwrap_or_else(|| panic!("offset {offset} is damaged"));
        assert_eq!(error.reason(), Reason::DataDamaged, "{}", error.message);
        let range = (error.metadata["first_offset"].as_str(), error.metadata["last_offset"].as_str());
        assert_eq!(
            range,
            (offset.to_string().as_str(), "21"),
            "from where it was asked for to the end of the damage"
        );
    }
    for offset in (0..20).chain(22..60) {
        let result = stage.api.fetch_now(TOPIC, 0, offset, FetchFormat::Records).await;
        assert_eq!(reason(&result.error), Reason::Unspecified, "offset {offset}");
        assert_eq!(result.records[0].offset, offset);
    }
    let request = DescribeTopicsRequest { names: vec![TOPIC.to_owned()] };
    let topic =
        stage.api.topics.clone().describe_topics(request).await.unwrap().into_inner().topics.remove(0);
    let damaged: Vec<(i64, i64)> =
        topic.partitions[0].damaged.iter().map(|d| (d.first_offset, d.last_offset)).collect();
    assert_eq!(damaged, [(20, 21)]);

    assert_eq!(stage.api.offset(TOPIC, 0, OffsetAnchor::End).await, 60, "nothing was cut");
    assert_eq!(stage.api.send_values(TOPIC, 0, &["more"]).await.base_offset, 60, "it goes on taking writes");
    stage.crash().await;
    assert_eq!(stage.api.offset(TOPIC, 0, OffsetAnchor::End).await, 61);

    assert!(stage.broker.stop().unwrap().success());
    let verify = Cli::offline().run(("log verify", [stage.data()]));
    let said = verify.stdout + &verify.stderr;
    assert_eq!(verify.code, 1, "{said}");
    assert!(said.contains(file.file_name().unwrap().to_str().unwrap()), "it names the file: {said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_last_record_costs_itself_and_nothing_else() {
    let mut stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    for value in ["first", "last"] {
        stage.api.send_values(TOPIC, 0, &[value]).await;
    }
    assert!(stage.broker.stop().unwrap().success());
    let file = damage(stage.broker.data(), "last");
    // As after a crash: the start reads every frame.
    std::fs::remove_file(file.with_extension("idx")).unwrap();
    for next in [2, 3] {
        stage.restart().await;
        stage.wait_until_usable();
        let result = stage.api.fetch_now(TOPIC, 0, 1, FetchFormat::Records).await;
        assert_eq!(reason(&result.error), Reason::DataDamaged);
        let result = stage.api.fetch_now(TOPIC, 0, 0, FetchFormat::Records).await;
        assert_eq!(result.records[0].offset, 0, "the one before is served");
        assert_eq!(stage.api.send_values(TOPIC, 0, &["more"]).await.base_offset, next, "it takes writes");
        stage.broker.kill().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_byte_that_changes_under_a_running_broker_is_not_served() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    stage.api.send_values(TOPIC, 0, &["first"]).await;
    stage.api.send_values(TOPIC, 0, &["soon-another"]).await;
    stage.api.send_values(TOPIC, 0, &["last"]).await;
    damage(stage.data(), "soon-another");
    let result = stage.api.fetch_now(TOPIC, 0, 1, FetchFormat::Records).await;
    assert_eq!(reason(&result.error), Reason::DataDamaged);
    let result = stage.api.fetch_now(TOPIC, 0, 0, FetchFormat::Records).await;
    assert_eq!(result.records[0].offset, 0, "the one before is served");
    let result = stage.api.fetch_now(TOPIC, 0, 2, FetchFormat::Records).await;
    assert_eq!(result.records[0].offset, 2, "the one after it is served");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_left_of_a_log_that_has_lost_its_end_can_be_read() {
    let mut stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    for n in 0..30 {
        stage.api.send_values(TOPIC, 0, &[&format!("value-{n:02}")]).await;
    }
    assert!(stage.broker.stop().unwrap().success());
    let [(path, at)] = &holding(stage.broker.data(), "value-20")[..] else { panic!("it is there once") };
    std::fs::File::options().write(true).open(path).unwrap().set_len(*at as u64).unwrap();
    std::fs::remove_file(path.with_extension("idx")).unwrap();
    stage.restart().await;
    let left: String = (0..20).map(|n| format!("value-{n:02}\n")).collect();
    assert_eq!(stage.run(["consume", TOPIC, "-e"]).stdout, left);
    let health = stage.run("cluster health").stdout;
    assert!(health.contains("closed") && !health.contains("no-leader"), "{health}");
}
