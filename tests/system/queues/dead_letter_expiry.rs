//! Dead letters that reach the retention of their topic.

use caudal_tests::http::wait_for_metric;

use super::*;

fn kinds(queue: &v1::QueueDescription) -> Vec<&str> {
    queue.findings.iter().map(|finding| finding.kind.as_str()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_expiry_of_dead_letters_is_announced_and_then_reported_until_a_redrive() {
    const EXPIRY: &str = r#"caudal_queue_dead_letters_expiry_timestamp_seconds{queue="q"}"#;
    let setup = Setup::start(&[("errors.deadletterqueue.topic.name", "dead")]).await;
    let stage = &setup.stage;
    stage.api.send_values("t", 0, &["a", "b", "c", "d"]).await;
    let lease = setup.receive("q", 9).await;
    setup.settle("q", &lease, 0..=3, v1::Outcome::Reject).await;
    stage.ok("topic alter --yes dead --set retention.ms=1h");
    // A record counts as lag until its dead letter has been acknowledged, which is after the letter becomes visible.
    let queue = setup.until("q", |it| it.dead_letters == Some(4) && it.lag == Some(0)).await;
    assert_eq!(kinds(&queue), ["dead_letters", "dead_letters_expiring", "no_lag"]);
    let expire_ms = queue.dead_letters_expire_ms.unwrap();
    assert_eq!((expire_ms - queue.queue.unwrap().created_ms) / 3_600_000, 1);
    wait_for_metric(stage, EXPIRY, Some((expire_ms / 1000) as f64));

    stage.ok("topic alter --yes dead --set retention.ms=-1 --set retention.bytes=1GiB");
    assert!(stage.ok("queue explain q").contains("dead letter when its partition exceeds"));
    stage.ok("topic alter dead --set retention.ms=-1 --set retention.bytes=-1");
    assert_eq!(kinds(&setup.describe("q").await), ["dead_letters", "no_lag"]);

    // Discarded letters do not count, whether or not they were the oldest.
    stage.ok("queue discard q --letter 0@0");
    stage.ok("queue discard q --letter 0@2");
    stage.ok("topic alter --yes dead --set retention.ms=1s");
    wait_for_metric(stage, r#"caudal_queue_dead_letters_expired{queue="q"}"#, Some(2.0));
    wait_for_metric(stage, EXPIRY, None);
    assert!(stage.ok("queue explain q").contains("deleted up to 2 dead letters"));
    stage.ok("queue redrive q");
    assert_eq!(kinds(&setup.describe("q").await), ["no_lag"]);
}
