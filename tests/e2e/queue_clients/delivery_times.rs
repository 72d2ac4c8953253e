//! The forms of the header `deliver-at`, and which protocols check it.

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1;
use caudal_tests::access::Grpc;
use caudal_tests::http::{raw, status};
use caudal_tests::pubsub::{self, assert_fails, map, message, pb};
use tonic::Code;

const CREATE: &str = "queue create timer --topic later --forward-to tasks";
const HEADERS: &str = r"%v:%h{%k=%v,}\n";

/// Ten minutes after the timestamp 1700000000000.
const DUE: &str = "__delay.due=1700000600000";

fn produce_in_2023(broker: &Broker, value: &str, flags: &str) {
    broker.input(format!("1700000000000,{value}\n")).ok(format!(r"produce later -f %d,%v\n {flags}"));
}

fn wait_until_waiting(broker: &Broker, count: i64) {
    wait::until("the other records have left the queue", || {
        let queue = broker.json("queue describe timer");
        wait::equal([queue["lag"].as_i64(), queue["forwarding"]["waiting"].as_i64()], [Some(0), Some(count)])
    });
}

fn post(broker: &Broker, target: &str, header: &str) -> String {
    let request = format!(
        "POST /v1/topics/{target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{header}\r\n\
         Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{{}}"
    );
    raw(broker.address(), request.as_bytes())
}

#[test]
fn a_delay_counts_from_the_timestamp_and_both_spellings_pass_the_same_filters() {
    let broker = Fixture::new().broker();
    broker.ok(format!("{CREATE} --filter headers:deliver-at"));
    broker.ok("queue create undelayed --topic later --filter=-headers:deliver_at");

    produce_in_2023(&broker, "hyphen", "-H deliver-at=+10m");
    produce_in_2023(&broker, "underscore", "-H deliver_at=+10m");
    produce_in_2023(&broker, "both", "-H deliver-at=+10m -H deliver_at=+9000d");
    produce_in_2023(&broker, "flag", "-H deliver_at=+9000d --deliver-at 1700000600000");
    broker.input("distant\n").ok("produce later -H deliver_at=+30d");
    broker.input("plain\n").ok("produce later");
    wait_until_waiting(&broker, 1);

    let mut expected = Vec::new();
    for (offset, value) in ["hyphen", "underscore", "both", "flag"].into_iter().enumerate() {
        expected.push(format!("{value}:{DUE},__delay.source=later:0:{offset},"));
    }
    let delivered = broker.ok(format!("consume tasks -e -f {HEADERS}"));
    assert_eq!(Vec::from_iter(delivered.lines()), expected);
    assert_eq!(broker.ok("consume --queue undelayed -n 1"), "plain\n");
    assert!(broker.ok(format!("consume later -e -f {HEADERS}")).contains("flag:deliver-at=1700000600000,\n"));
}

#[test]
fn a_republished_delay_gets_one_warning_whose_remedies_work() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    let produce = |fields: &str, flags: &str| {
        let line = format!(r#"{{{fields}, "headers": [{{"key": "deliver-at", "value": "+1d"}}]}}"#);
        let output = broker.input(format!("{line}\n{line}\n")).run(format!("produce later -f json {flags}"));
        assert_eq!(output.code, 0, "{output:?}");
        output.stderr
    };

    let warned = produce(r#""value": "early", "timestamp": 1700000000000"#, "");
    assert_eq!(warned.matches("warning: input line").count(), 1, "{warned}");
    assert!(warned.contains("is due at once") && warned.contains("--deliver-at +1d"), "{warned}");

    let with_flag = produce(r#""value": "flag", "timestamp": 1700000000000"#, "--deliver-at +1d");
    let without_timestamp = produce(r#""value": "new""#, "");
    assert!(!with_flag.contains("warning") && !without_timestamp.contains("warning"));

    wait_until_waiting(&broker, 4);
    assert_eq!(broker.ok("consume tasks -e"), "early\nearly\n");
}

#[test]
fn a_delay_does_not_start_again_when_its_record_moves() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    broker.input("job\n").ok("produce later -H deliver-at=+3500ms");

    let written_ms: i64 = broker.ok("consume later -n 1 -f %d").parse().unwrap();
    let due_ms = written_ms + 3500;
    let delivered = broker.ok("consume tasks -n 1 -f %d,%h{%k=%v,}");
    let (delivered_ms, headers) = delivered.split_once(',').unwrap();
    assert_eq!(headers, format!("__delay.due={due_ms},__delay.source=later:0:0,"));
    assert!(delivered_ms.parse::<i64>().unwrap() >= due_ms, "{delivered}");
}

#[test]
fn a_delay_does_not_start_again_at_a_redrive() {
    let broker = Fixture::new().topic("tasks -c cleanup.policy=compact").broker();
    broker.ok(CREATE);
    // The target rejects a record without a key.
    produce_in_2023(&broker, "job", "-H deliver_at=+10m");
    broker.ok("consume timer.dead -n 1");
    wait_until_waiting(&broker, 0);

    broker.ok("topic delete tasks --yes");
    broker.ok("topic create tasks");
    broker.ok("queue redrive timer");
    let retry = broker.ok(format!("consume timer.redriven -e -f {HEADERS}"));
    assert!(retry.contains("job:deliver_at=1700000600000,"), "{retry}");
    assert!(broker.ok(format!("consume tasks -n 1 -f {HEADERS}")).contains(DUE));
}

#[test]
fn http_takes_a_delay_in_the_query_or_in_either_header() {
    let broker = Fixture::new().broker();
    broker.ok(CREATE);
    for (target, header) in [
        ("later/records?deliver_at=+1d", "Deliver_At: replaced"),
        ("later/records?deliver_at=%2B2d", "Deliver-At: replaced"),
        ("later/records", "Deliver-At: +3d"),
        ("later/records", "Deliver_At: +4d"),
    ] {
        let response = post(&broker, target, header);
        assert_eq!(status(&response), 200, "{response}");
    }

    let stored = broker.ok("consume later -e -f %h{%k=%v,}");
    assert_eq!(stored, "deliver-at=+1d,deliver-at=+2d,deliver-at=+3d,deliver_at=+4d,");
    wait_until_waiting(&broker, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_time_rejects_its_whole_request_only_on_a_topic_with_delays() {
    let broker = Fixture::new().topic("plain").broker();
    broker.ok(CREATE);
    let grpc = Grpc::over(broker.channel());
    let delayed = pubsub::Client { topic: "projects/default/topics/later", ..pubsub::Client::to(&broker) };
    let plain = pubsub::Client { topic: "projects/default/topics/plain", ..pubsub::Client::to(&broker) };

    for (name, time, why) in [
        ("deliver-at", "2100-01-01T08:00:00", "with a time zone"),
        ("deliver_at", "4102444800", "13 digits"),
        ("deliver-at", "10m", "a delay such as +15m"),
        ("deliver_at", "+20000w", "check the delay"),
    ] {
        let messages =
            vec![message("a"), pb::PubsubMessage { attributes: map(&[(name, time)]), ..message("b") }];
        assert_fails(delayed.publish(messages.clone()).await, Code::InvalidArgument, why);
        plain.publish(messages).await.unwrap();

        let headers = vec![v1::RecordHeader { key: name.into(), value: Some(time.into()) }];
        let records = vec![v1::Record::default(), v1::Record { headers, ..Default::default() }];
        assert_fails(grpc.publish("later", records.clone()).await, Code::InvalidArgument, why);
        grpc.publish("plain", records).await.unwrap();

        let header = format!("{name}: {time}");
        let response = post(&broker, "later/records", &header);
        assert!(status(&response) == 400 && response.contains(why) && response.contains(name), "{response}");
        assert_eq!(status(&post(&broker, "plain/records", &header)), 200);
    }
    assert_eq!(broker.ok("consume later -e"), "");

    let valid = pb::PubsubMessage { attributes: map(&[("deliver_at", "+1d")]), ..message("c") };
    delayed.publish(vec![valid]).await.unwrap();
    wait_until_waiting(&broker, 1);
}
