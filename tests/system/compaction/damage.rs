//! Damaged and missing clean files on a single broker: `caudal log` finds them, and an operator can accept the loss.

use std::path::Path;

use caudal_harness::Output;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::{FetchFormat, Reason, SkipLostOffsetsRequest};
use caudal_tests::api::{Api, reason};
use caudal_tests::compacted_topic::{
    TOPIC, describe, position, read, shut_down, start, wait_for_cleaning, wait_for_only_copy, write,
    write_changes,
};
use caudal_tests::http::scrape;
use caudal_tests::outcome::Outcome;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_clean_file_stops_the_cleaner_until_the_loss_is_accepted() {
    let mut cluster = start(1, &[]);
    write_changes(&cluster);
    let clean = wait_for_only_copy(&cluster.brokers[0]);
    let place = format!("{TOPIC}:0");
    let recover = |flags: &str| format!("cluster recover {place} --accept-loss {flags}");
    cluster.run(recover("--yes")).assert_fails(1, "intact");

    shut_down(&mut cluster.brokers[0]);
    std::fs::remove_file(clean).unwrap();
    cluster.brokers[0].restart().unwrap();
    let broker = &cluster.brokers[0];
    write(&cluster, "e first-e\ne second-e\n");
    wait::until("the cleaner is stuck", || {
        wait::contains(cluster.run("cluster health").stdout, "cleaner-stuck")
    });
    let health = cluster.run("cluster health");
    let advice = format!("`caudal cluster accept-loss {place}`");
    assert!(health.code == 1 && health.stdout.contains(&advice), "{health:?}");
    assert!(describe(broker)["compaction"]["stuck"].as_str().unwrap().starts_with("offsets 0 to 6 "));
    assert!(cluster.ok("topic describe users").contains("stuck: offsets 0 to 6 "));
    let metrics = scrape(broker);
    assert_eq!(
        (metrics["caudal_compaction_stuck_partitions"], metrics["caudal_problems{kind=\"cleaner-stuck\"}"]),
        (1.0, 1.0)
    );

    let skipped = json!([{"first_offset": 0, "last_offset": 6}]);
    wait::until("the loss is known", || {
        wait::that(broker.run(recover("--dry-run --json")), |plan| plan.json_or_null()["skipped"] == skipped)
    });
    let error = cluster.fails(recover(""), 2);
    assert!(error.contains("deleted keys may reappear") && error.contains("--yes"), "{error}");
    let unaccepted = SkipLostOffsetsRequest { topic: TOPIC.into(), ..Default::default() };
    let mut service = ClusterServiceClient::new(broker.channel());
    assert_eq!(service.skip_lost_offsets(unaccepted).await.unwrap_err().code(), tonic::Code::InvalidArgument);
    let api = Api::connect(broker).await;
    assert_eq!(reason(&api.fetch_now(TOPIC, 0, 0, FetchFormat::Records).await.error), Reason::DataDamaged);

    assert!(cluster.ok(recover("--yes")).contains("offsets 0 to 6, which no replica has"));
    assert_eq!(api.fetch_now(TOPIC, 0, 0, FetchFormat::Records).await.error, None);
    wait_for_cleaning(broker, 9);
    cluster.wait_until_healthy();
    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(read(&cluster, &[]), "8 e=second-e\n");
}

#[test]
fn an_accepted_loss_is_audited_and_a_dry_run_is_not() {
    let mut cluster = start(1, &[]);
    write_changes(&cluster);
    let clean = wait_for_only_copy(&cluster.brokers[0]);
    shut_down(&mut cluster.brokers[0]);
    std::fs::remove_file(clean).unwrap();
    let key = KeyFile::create(&cluster.path("")).unwrap();
    let broker = &mut cluster.brokers[0];
    broker.restart_with(&[&key.setting()]).unwrap();
    let place = format!("{TOPIC}:0");
    let recover = ["cluster", "recover", &place, "--accept-loss"];
    wait::until("the loss is known", || Ok(broker.run((recover, "--dry-run")).success()?));
    broker.ok((recover, "--yes"));
    let event = format!("recovered {place}, accepting the loss of records at offsets 0 to 6");
    let trail = wait::until("the event is written", || {
        wait::contains(broker.run("consume __audit -e").stdout, &event)
    });
    assert_eq!(trail.matches(&event).count(), 1);
}

#[test]
fn the_log_commands_read_clean_files_and_find_their_damage() {
    let mut cluster = start(1, &[]);
    write_changes(&cluster);
    let clean = wait_for_only_copy(&cluster.brokers[0]);
    shut_down(&mut cluster.brokers[0]);
    let (data, home) = (cluster.brokers[0].data(), clean.parent().unwrap());
    let log = |command, path: &Path| cluster.run(["log", command, path.to_str().unwrap()]);
    let verified = |path: &Path| cluster.run(("log verify --json", [path])).json();
    for path in [data, home, &clean] {
        let document = verified(path);
        assert!(document["bad_ranges"] == 0 && document["clean_files"][0]["records"] == 4, "{document}");
    }
    let dump = cluster.ok(["log", "dump", home.to_str().unwrap(), "--records", "--from", "3", "-n", "1"]);
    assert!(dump.contains(r#""c": null"#) && !dump.contains("first-b"), "{dump}");

    let intact = std::fs::read(&clean).unwrap();
    let flipped = |positions: &[usize]| {
        let mut bytes = intact.clone();
        positions.iter().for_each(|at| bytes[*at] ^= 1);
        bytes
    };
    let (record, last) = (position(&intact, "third-a").unwrap(), intact.len() - 1);
    for (bytes, finding, dump_code) in [
        (flipped(&[record]), "to 6: the records are missing or do not match", 1),
        (intact[..record].to_vec(), "to 6: the records are missing or do not match", 1),
        (flipped(&[0]), "no record is lost", 0),
        (flipped(&[last]), "no record is lost", 0),
        (flipped(&[0, last]), "its summary is damaged", 1),
    ] {
        std::fs::write(&clean, bytes).unwrap();
        let Output { code, stdout: report, .. } = log("verify", data);
        assert!(code == 1 && report.contains(finding), "{finding}: {report}");
        assert_eq!(log("dump", home).code, dump_code, "{finding}");
    }

    std::fs::remove_file(&clean).unwrap();
    let Output { code, stdout: report, .. } = log("verify", data);
    assert!(code == 1 && report.contains("MISSING, offsets 0 to 6 "), "{report}");
    assert_eq!(verified(home)["missing"][0]["last_offset"], 6);
}
