//! After an expiry, a last attempt is alone at its client.

use caudal_tests::pubsub::{self, pb};

use super::*;

/// A queue with three records, whose first of two attempts has expired.
async fn after_crash(queue: &str) -> Setup {
    let setup = Setup::start(&[]).await;
    setup.create(queue, "t", &[("share.delivery.count.limit", "2")]).await.unwrap();
    setup.stage.api.send_values("t", 0, &["a", "b", "c"]).await;
    setup.receive_with(v1::ReceiveRequest { lease_ms: 1000, ..request(queue, 9) }).await;
    setup.until(queue, |it| it.totals.unwrap().expired == 3).await;
    setup
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_gets_nothing_else_while_it_holds_a_last_attempt() {
    let setup = after_crash("jobs").await;
    let last = setup.receive("jobs", 9).await;
    let extension =
        v1::Settlement { token: last.token.clone(), outcome: Outcome::Extend.into(), ..Default::default() };
    for settlements in [vec![], vec![extension]] {
        let request = v1::ReceiveRequest { max_wait_ms: 0, settlements, ..request("jobs", 9) };
        assert_eq!(setup.service().receive(request).await.unwrap().get_ref().leased, []);
    }
    let other = v1::ReceiveRequest { receiver: "other".into(), ..request("jobs", 9) };
    assert_eq!(values(&setup.receive_with(other).await), ["b"]);
    assert_eq!(setup.settle("jobs", &last, 0..=0, Outcome::Accept).await, []);
    assert_eq!(values(&setup.receive("jobs", 9).await), ["c"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_streams_of_one_pubsub_client_share_one_last_attempt() {
    let setup = after_crash("shop.billing").await;
    let client = pubsub::Client::to(&setup.stage.broker);
    let mut streams = Vec::new();
    for (client_id, expected) in [("", "a"), ("one", "b"), ("two", "c")] {
        let first = pb::StreamingPullRequest { client_id: client_id.into(), ..Default::default() };
        let mut stream = client.stream(first.clone()).await.unwrap();
        assert_eq!(pubsub::texts(&stream.take(1).await), [expected]);
        streams.extend([stream, client.stream(first).await.unwrap()]);
        assert_eq!(setup.describe("shop.billing").await.receivers.len(), streams.len() / 2);
    }
}
