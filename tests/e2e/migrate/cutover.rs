//! The dry run, the copy, and the cutover.

use caudal_client::NewHeader;
use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn records_settings_and_groups_keep_their_offsets_and_consumers_continue_after_finish() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create orders -p 2 -c retention.ms=-1 -c max.message.bytes=4MiB");
    source.ok("topic create empty -c durability=memory -c memory.sync=immediate");
    write(source, "orders", 0, "a=0 b=1 c=2 d= e=4");
    source.ok("topic trim orders -p 0 --before-offset 2 --yes");
    let mut producer = sites.producer("p").await;
    begin(&mut producer, "orders", "kept").await;
    let headers = [NewHeader { key: "h", value: Some(b"v") }, NewHeader { key: "null", value: None }];
    producer.send(NewRecord::to("orders").partition(0).headers(&headers).timestamp_ms(42)).await.unwrap();
    producer.commit().await.unwrap();
    begin(&mut producer, "orders", "aborted").await;
    producer.abort().await.unwrap();
    wait::until("the markers are written", || wait::equal(bounds(source, "orders")[0], (2, 10)));
    source.ok("consume orders -g billing -n 2");

    sites.migrate("--once").success().unwrap();
    target.input("early\n").run("produce orders").assert_fails(1, "import");
    write(source, "orders", 1, "late=0");
    let finished = sites.finish("--json");
    let orders = &finished.json()["topics"][1];
    assert_eq!(json!([orders["name"], orders["end_offsets"]]), json!(["orders", [10, 1]]), "{finished:?}");

    sites.assert_same("orders");
    assert!(!target.ok("consume orders -e --isolation uncommitted").contains("aborted"));
    assert_eq!(setting(target, "orders", "retention.ms").unwrap(), "-1");
    assert_eq!(setting(target, "orders", "max.message.bytes").unwrap(), "4194304");
    assert_eq!(setting(target, "empty", "durability").unwrap(), "memory");
    assert_eq!(setting(target, "empty", "memory.sync").unwrap(), "immediate");
    assert_eq!(committed(target, "billing"), Some(4));
    assert_eq!(sites.finish("").code, 0, "an interrupted finish can be repeated");
    write(target, "orders", 0, "new=10");
    write(target, "empty", 0, "new=0");
    let mut rest: Vec<_> =
        target.ok(r"consume orders -g billing -n 5 -f %p:%o\n").lines().map(String::from).collect();
    rest.sort();
    assert_eq!(rest, ["0:10", "0:4", "0:5", "0:6", "1:0"]);
    sites.finish("").assert_fails(1, "already writable in Caudal, and differs from the source");
}

#[test]
fn the_dry_run_lists_what_can_and_cannot_be_copied_and_changes_nothing() {
    let sites = Sites::start();
    sites.source.ok("topic create orders taken other -c flush.ms=5");
    write(&sites.source, "orders", 0, "a=0 b=1");
    sites.source.ok("consume orders -g billing -n 1");
    sites.source.ok("queue create jobs --topic orders --drop-failed");
    sites.target.ok("topic create taken");

    let outcome = sites.migrate("--dry-run --exclude oth* --json");
    outcome.assert_fails(4, "topic taken already exists");
    outcome.assert_fails(4, "queue \"jobs\" is not migrated");
    let plan = outcome.json();
    let topics = plan["topics"].as_array().unwrap().iter();
    let topics: Vec<_> =
        topics.map(|topic| json!([topic["name"], topic["offsets"], topic["action"]])).collect();
    assert_eq!(topics, [json!(["orders", 2, "create"]), json!(["taken", 0, "skip"])]);
    assert_eq!(plan["groups"], json!([{"name": "billing", "offsets": 1, "active": false, "error": null}]));
    assert!(sites.migrate("--dry-run --topic orders").success().unwrap().contains("flush.ms=5 is omitted"));
    sites.migrate("--dry-run --topic orders --replicas 3").assert_fails(1, "cannot be created");
    assert!(bounds(&sites.target, "orders").is_empty() && committed(&sites.target, "billing").is_none());
}

#[test]
fn schemas_and_queues_stay_behind_only_on_request() {
    let sites = Sites::start();
    sites.source.ok("topic create orders");
    write(&sites.source, "orders", 0, "a=0");
    sites.source.ok("topic alter orders --set schema.validation.value=id");
    sites.source.ok("queue create jobs --topic orders --from start");
    sites.migrate("--once").success().unwrap();

    sites.finish("").assert_fails(1, "topic orders uses schemas");
    sites.finish("--no-queues").assert_fails(1, "--no-schemas");
    sites.finish("--no-schemas").assert_fails(1, "queue \"jobs\" is not copied");
    assert_ne!(sites.target.input("x\n").run("produce orders").code, 0, "the copy is still in import mode");

    sites.finish("--no-schemas --no-queues").success().unwrap();
    write(&sites.target, "orders", 0, "b=1");
}

#[test]
fn schemas_that_no_topic_validates_against_are_found_through_the_grpc_api() {
    let sites = Sites::start();
    sites.source.ok("topic create orders");
    sites.source.input(r#"{"type": "long"}"#).ok("schema register orders-value - --type avro");
    sites.migrate("--once").success().unwrap();

    let source = format!("--source-brokers {}", sites.source.ready("grpc").unwrap());
    sites.finish(&source).assert_fails(1, "the source has schemas");
    sites.finish(&format!("{source} --schemas")).success().unwrap();
    assert!(sites.target.ok("schema list").contains("orders-value"));
}
