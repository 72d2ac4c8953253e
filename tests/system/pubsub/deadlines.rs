//! The deadlines of acknowledgements and of pull requests.

use std::time::Duration;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_unacknowledged_messages_return_after_their_deadline() {
    let (_stage, client) = start(subscription()).await;
    let ids = client.send(&["a", "b", "c"]).await;
    let first = client.take(3).await;
    assert_eq!(first.iter().map(|it| inner(it).message_id.clone()).collect::<Vec<_>>(), ids);
    client.ack(&[first[2].clone(), first[0].clone()]).await.unwrap();
    client.set_deadline(&first, 1).await.unwrap();
    let second = client.take(1).await;
    assert_eq!((inner(&second[0]), second[0].delivery_attempt), (inner(&first[1]), 0));
    // Without exactly-once delivery, a late acknowledgement counts.
    client.set_deadline(&second, 0).await.unwrap();
    client.ack(&first).await.unwrap();
    client.assert_nothing_ready().await;

    let pull = pb::PullRequest { subscription: SUBSCRIPTION.into(), max_messages: 1, ..Default::default() };
    let mut pull = tonic::Request::new(pull);
    pull.set_timeout(Duration::from_secs(4));
    assert_eq!(client.subscriber().pull(pull).await.unwrap().get_ref().received_messages, []);
}
