//! Envelopes, retries, key order, and changes of the endpoint or the coordinator.

use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_message_is_retried_until_it_is_acknowledged_or_dead_lettered() {
    let mut webhook = Webhook::start(None).await;
    let (_stage, client) = start(&webhook.setting()).await;
    let dead_letter_topic = "projects/shop/topics/dead".to_owned();
    client.create_topic(&dead_letter_topic).await;
    let dead_letter_policy = Some(pb::DeadLetterPolicy { dead_letter_topic, max_delivery_attempts: 5 });
    let url = webhook.url("/hook?token=1");
    client.subscribe(pb::Subscription { dead_letter_policy, ..subscription(&url) }).await.unwrap();
    let attributes = [("x-colour".to_owned(), "\"grün\"".to_owned())].into();
    let id = &client.publish([pb::PubsubMessage { attributes, ..message("k", "???") }]).await[0];
    for (attempt, status) in (1..).zip([500, 307, 203, 204]) {
        let post = webhook.next().await;
        assert!(
            post.head.starts_with("POST /hook?token=1 ") && !post.head.contains("colour"),
            "{}",
            post.head
        );
        let time = post.json()["message"]["publishTime"].take();
        assert!(time.as_str().is_some_and(|time| time.starts_with('2') && time.ends_with('Z')), "{time}");
        let message = json!({
            "data": "Pz8/", "attributes": {"x-colour": "\"grün\""}, "orderingKey": "k",
            "messageId": id, "message_id": id, "publishTime": time, "publish_time": time,
        });
        assert_eq!(
            post.json(),
            json!({"message": message, "subscription": SUBSCRIPTION, "deliveryAttempt": attempt})
        );
        post.respond(status);
    }
    client.publish([message("", "poison")]).await;
    for _ in 0..5 {
        webhook.next().await.respond(400);
    }
    client
        .wait_for("both outcomes are counted", |totals, _| (totals.accepted, totals.dead_lettered) == (1, 1))
        .await;
    assert!(webhook.requests.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_ends_at_the_ack_deadline_and_its_message_backs_off() {
    let mut webhook = Webhook::start(None).await;
    let (_stage, client) = start(&webhook.setting()).await;
    client
        .subscribe(pb::Subscription { ack_deadline_seconds: 1, ..subscription(&webhook.url("/")) })
        .await
        .unwrap();
    client.publish([message("", "a")]).await;
    client
        .wait_for("the message backs off", |totals, counts| totals.released > 0 && counts.delayed == 1)
        .await;
    assert_eq!([webhook.next().await.data(), webhook.next().await.data()], ["a", "a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_waits_for_its_unacknowledged_message_while_other_keys_continue() {
    let mut webhook = Webhook::start(None).await;
    let (_stage, client) = start(&webhook.setting()).await;
    let ordered = pb::Subscription { enable_message_ordering: true, ..subscription(&webhook.url("/")) };
    client.subscribe(ordered).await.unwrap();
    let numbered = |key: &'static str| (0..12).map(move |n| message(key, &format!("{key}{n}")));
    let mut expect = async |data: String| {
        let post = webhook.next().await;
        assert_eq!(post.data(), data);
        post
    };
    client.publish(numbered("a")).await;
    let held = expect("a0".into()).await;
    client.publish(numbered("b")).await;
    for n in 0..12 {
        if n % 5 == 1 {
            expect(format!("b{n}")).await.respond(503);
        }
        expect(format!("b{n}")).await.respond(200);
    }
    drop(held);
    for n in 0..12 {
        expect(format!("a{n}")).await.respond(200);
    }
    client.wait_for("all messages are acknowledged", |totals, _| totals.accepted == 24).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_the_endpoint_applies_to_messages_that_are_already_leased() {
    let mut webhook = Webhook::start(None).await;
    let (_stage, client) = start(&webhook.setting()).await;
    let ordered = pb::Subscription { enable_message_ordering: true, ..subscription(&webhook.url("/old")) };
    client.subscribe(ordered).await.unwrap();
    client.publish(["1", "2", "3"].map(|data| message("k", data))).await;
    let first = webhook.next().await;
    let wrapper = Some(pb::push_config::Wrapper::NoWrapper(Default::default()));
    client.configure(pb::PushConfig { wrapper, ..push_config(&webhook.url("/new")) }).await;
    first.respond(201);
    let second = webhook.next().await;
    assert!(second.head.starts_with("POST /new ") && second.body == b"2", "{}", second.head);
    client.configure(push_config("")).await;
    second.respond(202);
    let pull = pb::PullRequest { subscription: SUBSCRIPTION.into(), max_messages: 9, ..Default::default() };
    let mut pulled = wait::until_async("the last message can be pulled", async || {
        let response = SubscriberClient::new(client.0.clone()).pull(pull.clone()).await.unwrap();
        wait::that(response.into_inner().received_messages, |messages| !messages.is_empty())
    })
    .await;
    assert_eq!(pulled.remove(0).message.unwrap().data, b"3");
    assert!(webhook.requests.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_always_fail_do_not_keep_out_later_ones() {
    let mut webhook = Webhook::start(None).await;
    let (_stage, client) = start(&webhook.setting()).await;
    client.subscribe(subscription(&webhook.url("/"))).await.unwrap();
    client.publish((0..105).map(|n| message("", if n < 5 { "bad" } else { "good" }))).await;
    let delivering = async {
        let mut good = 0;
        while good < 100 {
            let post = webhook.next().await;
            let is_good = post.data() == "good";
            good += usize::from(is_good);
            post.respond(if is_good { 200 } else { 500 });
        }
    };
    wait::done("the good messages", delivering).await;
}
