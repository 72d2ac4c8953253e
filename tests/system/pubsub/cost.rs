//! Many subscriptions cost no more than the work that they need.

use caudal_tests::http::scrape;
use tokio::task::JoinSet;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_any_size_merge_the_subscriptions_of_all_coordinators() {
    let (_stage, client) = start(subscription()).await;
    let (mut expected, mut creating) = (vec![SUBSCRIPTION.to_owned()], JoinSet::new());
    for number in 100..200 {
        let (client, name) = (client.clone(), format!("{SUBSCRIPTION}{number}"));
        expected.push(name.clone());
        creating.spawn(async move {
            client.subscribe(Subscription { name, ..subscription() }).await.unwrap();
            // These sort first and are not listed, so the first responses of the coordinators fill no page.
            let name = format!("{SNAPSHOT}{number}");
            let request =
                pb::CreateSnapshotRequest { name, subscription: SUBSCRIPTION.into(), ..Default::default() };
            client.subscriber().create_snapshot(request).await.unwrap();
        });
    }
    creating.join_all().await;
    for page_size in [7, 30, 101] {
        let mut page_token = String::new();
        for expected in expected.chunks(page_size as usize) {
            let request = pb::ListSubscriptionsRequest { project: PROJECT.into(), page_size, page_token };
            let page = client.subscriber().list_subscriptions(request).await.unwrap().into_inner();
            assert_eq!(page.subscriptions.into_iter().map(|it| it.name).collect::<Vec<_>>(), expected);
            page_token = page.next_page_token;
        }
        assert_eq!(page_token, "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn filtered_subscriptions_share_their_fetches() {
    const BYTES: usize = 200_000;
    let cluster = Fixture::new().cluster(3);
    let client = Client::to(&cluster.brokers[0]);
    client.create_topic(TOPIC).await.unwrap();
    cluster.wait_until_usable();
    let mut opening = JoinSet::new();
    for number in 0..60 {
        let client = Client { subscription: format!("{SUBSCRIPTION}{number}").leak(), ..client.clone() };
        let filter = "attributes:wanted".into();
        let wanted = Subscription { name: client.subscription.into(), filter, ..subscription() };
        opening.spawn(async move {
            client.subscribe(wanted).await.unwrap();
            client.stream(Default::default()).await.unwrap()
        });
    }
    let mut streams = opening.join_all().await;
    // After the first round, all subscriptions wait at the end of the topic.
    for (skipped, wanted) in [("x".to_owned(), "first"), ("x".repeat(BYTES), "second")] {
        client.send(&[&skipped]).await;
        client
            .publish(vec![PubsubMessage { attributes: map(&[("wanted", "")]), ..message(wanted) }])
            .await
            .unwrap();
        for stream in &mut streams {
            assert_eq!(texts(&stream.take(1).await), [wanted]);
        }
    }
    let samples = cluster.brokers.iter().flat_map(scrape);
    let fetched: f64 =
        samples.filter(|it| it.0.starts_with("caudal_topic_fetched_bytes_total")).map(|it| it.1).sum();
    // Once for each broker, and again whenever a slow machine lets a cache expire.
    assert!((1..20).contains(&(fetched as usize / BYTES)), "{fetched} bytes were fetched");
}
