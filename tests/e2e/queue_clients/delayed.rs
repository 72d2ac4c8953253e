//! Delayed delivery through the SDK, the command line and HTTP.

use std::time::{Duration, UNIX_EPOCH};

use caudal_client::{ErrorKind, NewHeader, NewRecord};
use caudal_harness::{Fixture, wait};
use caudal_tests::http::{raw, status};
use caudal_tests::login::as_user;
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
use serde_json::json;

const CREATE: &str = "queue create timer --topic later --forward-to tasks";
const NOT_FORWARDED: &str = "no queue forwards";
const HEADERS: &str = r"consume later -e -f %h{%k=%v,}\n";

#[test]
fn one_command_sets_up_delayed_delivery_to_a_group() {
    let broker = Fixture::new().topic("tasks").broker();
    // None of these creates a topic.
    broker.run("queue create timer --topic later --delay 1s").assert_fails(2, "needs --forward-to");
    broker.run("queue create timer --topic later --forward-to later").assert_fails(1, "named twice");
    broker.run(format!("{CREATE} -c oder=none")).assert_fails(1, "did you mean order");
    for flags in ["--dry-run", ""] {
        let created = broker.json(format!("{CREATE} --delay 1s {flags}"));
        assert_eq!(created["created_topics"], json!(["later", "timer.waiting", "timer.dead"]));
    }
    assert_eq!(broker.json(format!("{CREATE} --if-not-exists"))["existed"], true);

    broker.input("distant\n").ok("produce later --deliver-at +30d --atomic");
    broker.input("due\n").ok("produce later --deliver-at +1s");
    broker.input("due\n").ok("produce later");
    assert_eq!(broker.ok("consume tasks -g readers -n 2"), "due\ndue\n");
    wait::until("one record waits", || {
        let queue = broker.json("queue describe timer");
        wait::equal(json!([queue["lag"], queue["forwarding"]["waiting"]]), json!([0, 1]))
    });
    assert_eq!(broker.json("queue alter timer --unset forward.delay.ms")["changes"][0]["before"], "1000");
    for command in ["queue list", "queue describe timer"] {
        let table = broker.ok(command).to_lowercase();
        assert!(table.contains("forward-to") && table.contains("tasks"), "{table}");
    }
}

#[test]
fn a_producer_with_only_write_permission_can_delay_exactly_the_forwarded_topics() {
    let broker = Fixture::new().secured().topic("other").broker();
    broker.ok(CREATE);
    broker.input("secret-password").ok("user create shop --password-stdin");
    broker.ok("access allow shop produce later");
    broker.ok("access allow shop produce other");
    let shop = as_user(&broker, "shop", "secret-password").input("x\n");
    let produce = |topic: &str| shop.run(format!("produce {topic} --deliver-at +1h"));
    for time in ["1795593600", "2027-03-01T08:00:00", "3d", "+999999d"] {
        shop.fails(format!("produce later --deliver-at {time}"), 2);
    }
    produce("other").assert_fails(1, NOT_FORWARDED);
    broker.ok("queue alter timer --add-topic other");
    produce("other").success().unwrap();
    broker.ok("queue alter timer --remove-topic other --yes");
    produce("other").assert_fails(1, NOT_FORWARDED);
    assert_eq!(broker.ok("consume other -e"), "x\n");

    broker.ok("queue create second --topic later --forward-to tasks");
    broker.ok("queue delete timer --yes");
    broker.ok("queue delete second --dry-run");
    produce("later").success().unwrap();
    broker.ok("queue delete second --yes");
    produce("later").assert_fails(1, NOT_FORWARDED);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_rounds_a_time_up_and_a_rejected_time_fails_its_transaction() {
    let broker = Fixture::new().broker();
    let client = sdk::connect(&broker).await;
    client.admin().new_queue("timer").topic("later").forward_to("tasks").create().await.unwrap();
    let past = UNIX_EPOCH + Duration::new(1_700_000_000, 1);
    let headers = [NewHeader { key: "deliver-at", value: None }, NewHeader { key: "a", value: Some(b"b") }];
    let record = NewRecord::to("later").value("plain").headers(&headers);
    let producer = client.producer().build().await.unwrap();
    for (record, time) in [(NewRecord::to("tasks"), past), (record, UNIX_EPOCH)] {
        assert_eq!(producer.deliver_at(record, time).await.err().unwrap().kind(), ErrorKind::Invalid);
    }
    producer.deliver_at(record, past).await.unwrap().await.unwrap();
    assert_eq!(broker.ok(HEADERS), "a=b,deliver-at=1700000000001,\n");

    let mut transactions = client.transactional_producer("p").build().await.unwrap();
    transactions.begin().unwrap();
    transactions.deliver_at(record.value("aborted"), past).await.unwrap();
    transactions.flush().await.unwrap();
    transactions.deliver_at(NewRecord::to("tasks"), past).await.unwrap_err();
    transactions.commit().await.unwrap_err();
    transactions.abort().await.unwrap();
    transactions.begin().unwrap();
    transactions.deliver_at(record.value("committed"), past).await.unwrap();
    transactions.commit().await.unwrap();
    let delivered =
        wait::until("the delivery", || wait::contains(broker.ok("consume tasks -e"), "committed"));
    assert!(!delivered.contains("aborted"), "{delivered}");
}

#[test]
fn http_checks_the_time_and_the_topic() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    for (target, code, text) in [
        ("later/records?deliver_at=2100-01-01T01:00:00%2B01:00", 200, "offset"),
        ("later/records", 200, "offset"),
        ("later/records?deliver_at=2100-01-01T01:00:00+01:00", 400, "%2B"),
        ("later/records?deliver_at=4102444800", 400, "13 digits"),
        ("tasks/records?deliver_at=4102444800000", 400, NOT_FORWARDED),
    ] {
        let request = format!(
            "POST /v1/topics/{target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nDeliver-At: 5000000000000\r\n\
             Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{{}}"
        );
        let response = raw(broker.address(), request.as_bytes());
        assert!(status(&response) == code && response.contains(text), "{target}: {response}");
    }
    assert_eq!(broker.ok(HEADERS), "deliver-at=4102444800000,\ndeliver-at=5000000000000,\n");
    assert_eq!(broker.ok("consume tasks -e"), "");
}

#[test]
fn a_blocked_queue_names_the_records_that_were_deleted_meanwhile() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    broker.ok("topic delete tasks --yes");
    // A forwarder that has already asked for a lease may still read the first records.
    let mut end = 0;
    wait::until("the loss is reported", || {
        broker.input("job\n").ok("produce later --deliver-at +1h");
        end += 1;
        broker.ok(format!("topic trim later --before-offset {end} --yes"));
        let problem = broker.json("queue describe timer")["forwarding"]["problem"].to_string();
        wait::contains(problem, "Offsets deleted before they were forwarded")
    });
}
