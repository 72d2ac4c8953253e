//! Records that cannot be handled, and dead letters that cannot be written.

use caudal_proto::batch::Codec;
use caudal_tests::batches::{COUNT, LAST_OFFSET_DELTA, batch, forged};

use super::*;

const TARGET: &str = "errors.deadletterqueue.topic.name";

fn header(letter: &v1::LeasedRecords, name: &str) -> String {
    let headers = &letter.records[0].record.as_ref().unwrap().headers;
    let header = headers.iter().find(|header| header.key == format!("__dlq.errors.{name}")).unwrap();
    String::from_utf8(header.value.clone().unwrap().to_vec()).unwrap()
}

async fn blocked(setup: &Setup, queue: &str, why: &str) -> v1::QueueDescription {
    let says = |it: &v1::QueueFinding| it.kind == "dead_letters_blocked" && it.message.contains(why);
    setup.until(queue, |queue| queue.findings.iter().any(says)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poison_record_and_a_malformed_batch_become_dead_letters_without_their_neighbours() {
    let setup = Setup::start(&[(TARGET, "dead"), ("share.delivery.count.limit", "2")]).await;
    setup.create("letters", "dead", &[]).await.unwrap();
    setup.stage.api.send_values("t", 0, &["poison", "good"]).await;
    // Its worker never responds.
    let crashing = v1::ReceiveRequest { lease_ms: 1000, ..request("q", 9) };
    assert_eq!(values(&setup.receive_with(crashing.clone()).await), ["poison", "good"]);
    assert_eq!(values(&setup.receive_with(crashing).await), ["poison"]);
    let good = setup.receive("q", 9).await;
    assert_eq!(values(&good), ["good"]);
    assert_eq!(setup.settle("q", &good, 1..=1, Outcome::Accept).await, []);
    let letter = setup.receive("letters", 9).await;
    assert_eq!(values(&letter), ["poison"]);
    assert_eq!(
        ["topic", "offset", "group", "delivery.count"].map(|it| header(&letter, it)),
        ["t", "0", "q", "2"]
    );

    let malformed = forged(&batch(&[&[b'x'; 500]], Codec::Zstd), COUNT, &2_i32.to_be_bytes());
    setup
        .stage
        .api
        .send_batch("t", 0, forged(&malformed, LAST_OFFSET_DELTA, &1_i32.to_be_bytes()))
        .await
        .unwrap();
    setup.stage.api.send_values("t", 0, &["later"]).await;
    assert_eq!(values(&setup.receive("q", 9).await), ["later"]);
    assert!(header(&setup.receive("letters", 9).await, "message").contains("malformed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_stays_in_the_queue_until_its_dead_letter_is_written() {
    let setup = Setup::start(&[(TARGET, "dead")]).await;
    let large = noise(5000);
    setup.stage.api.send_values("t", 0, &[&large, "small"]).await;
    setup.stage.ok("topic delete dead --yes");
    setup.settle("q", &setup.receive("q", 2).await, 0..=1, Outcome::Reject).await;
    assert_eq!(blocked(&setup, "q", "does not exist").await.lag, Some(2));
    setup.stage.api.create("dead", 1, &[("max.message.bytes", "2000")]).await;
    setup.until("q", |queue| queue.totals.unwrap().dead_lettered > 0).await;
    assert_eq!(setup.describe("q").await.lag, Some(1));
    blocked(&setup, "q", "2000").await;
    setup.stage.ok("topic alter dead --set max.message.bytes=9000");
    setup.until("q", |queue| queue.lag == Some(0)).await;
    setup.create("letters", "dead", &[]).await.unwrap();
    assert_eq!(values(&setup.receive("letters", 9).await), ["small", &large]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_of_dead_letter_topics_ends_and_keeps_the_record() {
    let setup = Setup::start(&[(TARGET, "dead")]).await;
    for (target, why) in [("t", "would loop"), ("missing", "does not exist")] {
        let rejected = setup.create("wrong", "t", &[(TARGET, target)]).await.unwrap_err();
        assert!(rejected.message().contains(why), "{rejected}");
    }
    setup.create("back", "dead", &[(TARGET, "t")]).await.unwrap();
    setup.stage.api.send_values("t", 0, &["a"]).await;
    for (hop, queue) in (0..9).zip(["q", "back"].into_iter().cycle()) {
        assert_eq!(
            setup.settle(queue, &setup.receive(queue, 1).await, hop / 2..=hop / 2, Outcome::Reject).await,
            []
        );
    }
    assert_eq!(blocked(&setup, "q", "form a loop").await.counts.unwrap().dead, 1);
    let unset = v1::AlterQueueRequest {
        queue: "q".into(),
        set: [(TARGET.into(), String::new())].into(),
        ..Default::default()
    };
    setup.service().alter_queue(unset).await.unwrap();
    assert_eq!(values(&setup.receive("q", 1).await), ["a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_expects_another_annotation_is_not_applied() {
    let setup = Setup::start(&[]).await;
    for (expected, new, result) in [("", "1", "1"), ("", "2", "1"), ("0", "2", "1"), ("1", "2", "2")] {
        let request = v1::AlterQueueRequest {
            queue: "q".into(),
            annotations: [("progress".into(), new.into())].into(),
            expected_annotations: [("progress".into(), expected.into())].into(),
            ..Default::default()
        };
        let queue = setup.service().alter_queue(request).await.unwrap().into_inner();
        assert_eq!(queue.annotations["progress"], result);
    }
}
