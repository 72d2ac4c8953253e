//! The comparison of the source's broker settings with the target's.

use caudal_harness::Fixture;
use serde_json::{Value, json};

use super::*;

/// Each broker setting that the comparison can advise, with a value that clients would miss, in the order of the report.
const CHANGED: [&str; 18] = [
    "offset_retention=365d",
    "topic.retention.ms=-1",
    "topic.retention.bytes=1000000000",
    "topic.segment.ms=3600000",
    "topic.cleanup.policy=compact,delete",
    "topic.delete.retention.ms=604800000",
    "topic.min.compaction.lag.ms=1000",
    "topic.max.compaction.lag.ms=86400000",
    "kafka.partitions=4",
    "kafka.auto_create_topics=false",
    "topic.max.message.bytes=4000000",
    "topic.compression.type=zstd",
    "topic.message.timestamp.type=LogAppendTime",
    "topic.message.timestamp.after.max.ms=7200000",
    "topic.message.timestamp.before.max.ms=2000",
    "kafka.consumer_session_timeout_ms=90s",
    "kafka.initial_rebalance_delay_ms=10s",
    "transactional_id_retention=30d",
];

fn advised(document: &Value) -> Vec<&str> {
    let differences = document["broker_settings"].as_array().unwrap();
    differences.iter().map(|difference| difference["setting"].as_str().unwrap()).collect()
}

#[test]
fn each_difference_is_named_with_the_setting_that_removes_it() {
    let mut sites = Sites::with_source(Fixture::new().settings(&CHANGED));
    sites.source.ok("topic create orders");
    sites.target.stop().unwrap();
    sites
        .target
        .restart_with(&["topic.message.timestamp.before.max.ms=1000", "offset_retention=7d"])
        .unwrap();

    let plan = sites.migrate("--dry-run --json").json();
    assert_eq!(advised(&plan), CHANGED);
    let first = &plan["broker_settings"][0];
    assert_eq!(
        json!([first["name"], first["source"], first["target"], first["nodes"]]),
        json!(["offsets.retention.minutes", "525600", "10080", [1]])
    );
    let warning = plan["warnings"][0].as_str().unwrap();
    assert!(warning.ends_with("set offset_retention=365d"), "{warning}");
    assert!(sites.migrate("--dry-run").success().unwrap().contains(&format!("Check: {warning}\n")));

    sites.migrate("--once").success().unwrap();
    let finished = sites.finish("--json");
    assert!(finished.code == 0 && finished.stderr.contains(&format!("warning: {warning}\n")), "{finished:?}");
    assert_eq!(advised(&finished.json()), CHANGED);
    assert_eq!(finished.json()["warnings"][0], warning);

    sites.target.stop().unwrap();
    sites.target.restart_with(&advised(&plan)).unwrap();
    let repeated = sites.finish("--json").json();
    assert_eq!(json!([repeated["broker_settings"], repeated["warnings"]]), json!([[], []]));
}

#[test]
fn a_limit_that_is_more_generous_in_caudal_is_no_difference() {
    let stricter = ["offset_retention=1d", "topic.max.message.bytes=1000", "transactional_id_retention=1h"];
    let sites = Sites::with_source(Fixture::new().settings(&stricter));
    sites.source.ok("topic create orders");
    let plan = sites.migrate("--dry-run --json").json();
    assert_eq!(json!([plan["broker_settings"], plan["warnings"]]), json!([[], []]));
}

#[test]
fn a_source_that_denies_its_settings_is_named_and_the_cutover_continues() {
    let settings = ["kafka.listen=127.0.0.1:0", "kafka.sasl_plaintext=127.0.0.1:0", "kafka.partitions=4"];
    let source = Fixture::new().secured().settings(&settings).broker();
    let target = Fixture::new().secured().broker();
    source.input("a-test-password").ok("user create migration --password-stdin");
    source.ok("topic create orders");
    source.ok("access allow migration read,describe-configs orders");
    let properties = source.path("client.properties");
    let login = "sasl.mechanism=SCRAM-SHA-512\nsasl.username=migration\nsasl.password=a-test-password\n";
    std::fs::write(&properties, format!("security.protocol=SASL_PLAINTEXT\n{login}")).unwrap();
    let from = format!("--from {} --source-config {}", source.ready("kafka").unwrap(), properties.display());
    let denial = "not checked or compared with Caudal's: grant the user DescribeConfigs on the cluster";

    assert!(target.ok(format!("migrate --dry-run {from}")).contains(denial));
    target.ok(format!("migrate --once {from}"));
    let finish = format!("migrate finish --quiet-period 0s {from}");
    let denied = target.json(finish.as_str());
    assert!(denied["warnings"][0].as_str().unwrap().contains(denial), "{denied}");

    source.ok("access allow migration describe-configs --cluster");
    assert_eq!(advised(&target.json(finish.as_str())), ["kafka.partitions=4"]);
}

#[test]
fn every_target_broker_is_compared_and_one_that_is_down_is_named() {
    let source = Fixture::new().listener("kafka").setting("kafka.partitions=4").broker();
    source.ok("topic create orders");
    let mut target = Fixture::new().cluster(3);
    let dry_run = format!("migrate --dry-run --json --replicas 1 --from {}", source.ready("kafka").unwrap());
    let compared_nodes = |plan: &Value| plan["broker_settings"][0]["nodes"].clone();
    wait::until("all brokers are compared", || {
        wait::equal(compared_nodes(&target.run(dry_run.as_str()).json_or_null()), json!([1, 2, 3]))
    });

    let stopped = target.brokers[2].node();
    target.brokers[2].stop().unwrap();
    let omission = format!("the settings of Caudal's node {stopped} were not compared");
    let plan =
        wait::until("the broker is named", || wait::contains(target.run(dry_run.as_str()).stdout, &omission));
    assert_eq!(compared_nodes(&serde_json::from_str(&plan).unwrap()).as_array().unwrap().len(), 2, "{plan}");
}
