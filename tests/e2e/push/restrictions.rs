//! Messages go only to allowed and verified endpoints, and only while the subscription's owner may read them.

use std::sync::Arc;

use rustls::pki_types::PrivatePkcs8KeyDer;

use super::*;

/// Publishes a message, and waits until the broker logs why it does not deliver it.
async fn assert_undelivered(client: &Client, broker: &Broker, webhook: &Webhook, why: &str) {
    client.publish([message("", "secret")]).await;
    let is_logged =
        |log: &str| log.lines().any(|line| line.contains("push delivery failed") && line.contains(why));
    wait::until(&format!("the broker logs {why:?}"), || {
        wait::that(broker.log(), |log| is_logged(log) || !webhook.requests.is_empty())
    });
    assert!(webhook.requests.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn push_is_off_by_default() {
    let (webhook, (_stage, client)) = (Webhook::start(None).await, start("shards=1").await);
    let status = client.subscribe(subscription(&webhook.url("/"))).await.unwrap_err();
    assert!(
        status.code() == Code::FailedPrecondition && status.message().contains("pubsub.push.allow"),
        "{status}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unlisted_endpoint_gets_nothing_even_if_it_is_set_through_the_queue_service() {
    let (listed, unlisted) = (Webhook::start(None).await, Webhook::start(None).await);
    let ((stage, client), url) = (start(&listed.setting()).await, unlisted.url("/?token=planted"));
    assert_eq!(client.subscribe(subscription(&url)).await.unwrap_err().code(), Code::InvalidArgument);
    client.subscribe(subscription("")).await.unwrap();
    let annotations = [("pubsub.push.endpoint".to_owned(), url)].into();
    let request = v1::AlterQueueRequest { queue: QUEUE.into(), annotations, ..Default::default() };
    QueueServiceClient::new(client.0.clone()).alter_queue(request).await.unwrap();
    assert_undelivered(&client, &stage.broker, &unlisted, "pubsub.push.allow").await;
    assert!(!stage.broker.log().contains("planted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_from_an_unknown_ca_is_rejected() {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
    let tls = caudal_net::tls::server_builder()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key.into());
    let webhook = Webhook::start(Some(Arc::new(tls.unwrap()).into())).await;
    let (stage, client) = start(&webhook.setting()).await;
    client.subscribe(subscription(&webhook.url("/").replace("http:", "https:"))).await.unwrap();
    assert_undelivered(&client, &stage.broker, &webhook, "not from a trusted CA").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn delivery_pauses_while_the_owner_may_not_read_the_topic() {
    let mut webhook = Webhook::start(None).await;
    let broker = Fixture::new().secured().setting(webhook.setting()).broker();
    let client = Client::of_new_user(&broker, "ann");
    client.create_topic(TOPIC).await;
    client.subscribe(subscription(&webhook.url("/"))).await.unwrap();
    client.publish([message("", "first")]).await;
    webhook.next().await.respond(200);
    client.wait_for("the message is acknowledged", |totals, _| totals.accepted == 1).await;
    broker.ok("access deny ann read shop.orders");
    assert_undelivered(&client, &broker, &webhook, "permission denied").await;
    broker.ok("access revoke ann read shop.orders --deny");
    assert_eq!(webhook.next().await.data(), "secret");
}
