//! Records with a delivery time in queues that have no delays.

use super::*;

const FAR: &str = "2099-03-01T08:00:00Z";

fn early(queue: &v1::QueueDescription) -> Option<&v1::QueueFinding> {
    queue.findings.iter().find(|finding| finding.kind == "delivered_early")
}

fn metric(queue: &str) -> String {
    format!("caudal_queue_early_records_total{{queue=\"{queue}\"}}")
}

async fn send(setup: &Setup, topic: &str, records: Vec<v1::Record>) {
    let data = v1::produce_item::Data::Records(v1::PlainRecords { records });
    setup.stage.api.send(topic, 0, data).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_reports_each_record_that_it_delivers_early_once() {
    // With these settings, the queue is a Pub/Sub subscription.
    let setup =
        Setup::start(&[(DEAD, "dead"), ("share.auto.offset.reset", "latest"), ("late.acks", "reject")]).await;
    setup.create("own", "t", &[]).await.unwrap();
    let records = vec![
        record("hyphen", &[(DELIVER_AT, FAR)]),
        record("underscore", &[("trace", "7"), ("deliver_at", FAR)]),
        record("delay", &[(DELIVER_AT, "+3d")]),
        v1::Record { timestamp_ms: Some(now_ms() - DAY_MS), ..record("past delay", &[(DELIVER_AT, "+1h")]) },
        job("due", now_ms() - DAY_MS),
        record("no time", &[("deliver_at", "the back door")]),
        record("plain", &[]),
    ];
    send(&setup, "t", records).await;
    assert_eq!(offsets(&setup.receive("q", 9).await), [0, 1, 2, 3, 4, 5, 6]);
    assert_eq!(offsets(&setup.receive("own", 9).await), [3, 4, 5, 6]);
    assert_eq!(early(&setup.describe("own").await), None);
    setup.stage.ok("queue seek q --to start --execute");
    let lease = setup.receive("q", 9).await;

    assert!(early(&setup.describe("q").await).unwrap().is_problem);
    let explanation = setup.stage.ok("queue explain q");
    assert!(explanation.contains("delivery time: 3. The last one is offset 2 of t:0."), "{explanation}");
    wait_for_metric(&setup.stage, &metric("q"), Some(3.0));

    // A dead letter keeps its header, but is no job.
    setup.settle("q", &lease, 0..=0, Outcome::Reject).await;
    setup.create("letters", "dead", &[]).await.unwrap();
    assert_eq!(values(&setup.receive("letters", 9).await), ["hyphen"]);
    assert_eq!(early(&setup.describe("letters").await), None);

    setup.stage.ok("queue delete q --yes");
    setup.create("q", "t", &[]).await.unwrap();
    assert_eq!(early(&setup.describe("q").await), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_wait_or_are_skipped_or_were_forwarded_are_not_early() {
    let setup = Setup::start(&[("filter", r#"NOT headers:"deliver-at""#)]).await;
    setup.stage.ok("queue create timer --topic t --forward-to due");
    setup.create("output", "due", &[]).await.unwrap();
    let records =
        vec![record("far", &[(DELIVER_AT, FAR)]), job("soon", now_ms() + 2500), record("plain", &[])];
    send(&setup, "t", records).await;

    assert_eq!(values(&setup.receive("q", 9).await), ["plain"]);
    assert_eq!(values(&setup.receive("output", 9).await), ["soon"]);
    for queue in ["q", "timer", "output"] {
        assert_eq!(early(&setup.describe(queue).await), None, "{queue}");
    }
    wait_for_metric(&setup.stage, &metric("output"), Some(0.0));
}
