//! Logins over gRPC, what ends them, quotas, and a broker that does not require logins yet.

use caudal_harness::Broker;
use caudal_proto::v1::Reason;
use caudal_proto::v1::fetch_stream_response::Message as Fetched;

use super::*;

async fn following(client: &Grpc, topics: &[&str]) -> Streaming<v1::FetchStreamResponse> {
    let requests = tokio_stream::iter(subscribe(topics)).chain(tokio_stream::pending());
    let mut answers = client.open("FetchStream", requests).await.unwrap();
    assert!(matches!(next(&mut answers).await, Ok(Fetched::Opened(_))));
    answers
}

async fn next(answers: &mut Streaming<v1::FetchStreamResponse>) -> Result<Fetched, String> {
    wait::done("the next message", answers.next())
        .await
        .unwrap()
        .map(|answer| answer.message.unwrap())
        .map_err(|status| reason(&status))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_stream_loses_what_its_user_loses() {
    let secured = Secured::start(1, &[]);
    let operator = secured.operator();
    let write = async |topic| operator.ask::<()>("Produce", produce(topic)).await.unwrap();
    secured.create_topic("other");
    let certificate = secured.user("ann", &[rule(ResourceType::Topic, "*", Operation::Read)]).await;
    let ann = secured.grpc(0, certificate);
    let mut stream = following(&ann, &[TOPIC, "other"]).await;
    write(TOPIC).await;
    assert!(matches!(next(&mut stream).await, Ok(Fetched::Batches(_))));
    secured.add("ann", &[denying(on_topic(Operation::Read))]).await;
    write(TOPIC).await;
    let Ok(Fetched::Error(ended)) = next(&mut stream).await else { panic!("the record was sent") };
    assert_eq!((ended.subscription, ended.error.unwrap().reason()), (0, Reason::NotAllowed));
    write("other").await;
    assert!(matches!(next(&mut stream).await, Ok(Fetched::Batches(batches)) if batches.subscription == 1));
    let health = ann.open::<(), _>("/grpc.health.v1.Health/Watch", tokio_stream::once(())).await.unwrap();
    secured.access().delete_user(v1::DeleteUserRequest { name: "ann".into() }).await.unwrap();
    assert_eq!(next(&mut stream).await.unwrap_err(), "NOT_AUTHENTICATED");
    assert_eq!(
        reason(&wait::done("the end of the watch", health.filter_map(Result::err).next()).await.unwrap()),
        "NOT_AUTHENTICATED"
    );
    secured.user("ann", &[]).await;
    assert_eq!(ann.refusal().await, "NOT_AUTHENTICATED", "the certificate is that of another user");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_ends_with_the_password_that_made_it() {
    let mut secured = Secured::start(1, &[]);
    secured.user("ann", &[]).await;
    let [first, second, third] =
        [PASSWORD, "second", "third"].map(|password| secured.basic(0, "ann", password));
    let mut stream = following(&first, &[]).await;
    secured.alter("ann", password("second", 3_600_000)).await;
    assert_eq!([first.refusal().await, second.refusal().await], ["", ""]);
    assert!(scram(&first, "ann", PASSWORD).await.1.is_ok() && scram(&first, "ann", "second").await.1.is_ok());
    let mut later = following(&second, &[]).await;
    secured.alter("ann", password("third", 700)).await;
    assert_eq!(next(&mut stream).await.unwrap_err(), "NOT_AUTHENTICATED");
    assert_eq!(next(&mut later).await.unwrap_err(), "NOT_AUTHENTICATED");
    assert_eq!([second.refusal().await, third.refusal().await], ["NOT_AUTHENTICATED", ""]);
    secured.brokers[0].kill().unwrap();
    secured.brokers[0].restart().unwrap();
    assert_eq!(secured.basic(0, "ann", "third").refusal().await, "");
    assert_eq!(secured.basic(0, "ann", PASSWORD).refusal().await, "NOT_AUTHENTICATED");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_learns_nothing_of_other_topics() {
    let secured = Secured::start(1, &[]);
    secured.create_topic("hidden");
    let ann =
        secured.grpc(0, secured.user("ann", &[on_topic(Operation::Read), on_group(Operation::Read)]).await);
    let (hidden, absent) = (ann.fetch("hidden").await, ann.fetch("absent").await);
    assert!(hidden.topic_id.is_empty());
    assert_eq!(hidden.error.unwrap().message, absent.error.unwrap().message.replace("absent", "hidden"));
    let id = v1::topic_ref::Topic::Id(secured.operator().fetch("hidden").await.topic_id);
    let by_id = ann.ask::<v1::GetMetadataResponse>(
        "GetMetadata",
        v1::GetMetadataRequest { topics: vec![v1::TopicRef { topic: Some(id) }] },
    );
    assert!(!format!("{:?}", by_id.await.unwrap()).contains("hidden"));
    let described = ann.ask::<v1::DescribeTopicsResponse>(
        "DescribeTopics",
        v1::DescribeTopicsRequest { names: vec![TOPIC.into()] },
    );
    let described = described.await.unwrap().topics.remove(0);
    assert_eq!((described.partitions.len(), described.configs.len()), (1, 0));

    let subscription = Some(v1::Subscription { pattern: ".*".into(), topics: Vec::new() });
    let join =
        v1::ConsumerGroupHeartbeatRequest { group_id: GROUP.into(), subscription, ..Default::default() };
    let joined: v1::ConsumerGroupHeartbeatResponse = wait::until_async("the member has joined", async || {
        Ok(ann.ask("ConsumerGroupHeartbeat", join.clone()).await?)
    })
    .await;
    assert_eq!(Vec::from_iter(joined.assignment.iter().map(|assigned| &*assigned.topic)), [TOPIC]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_above_its_quotas_waits_and_others_do_not() {
    let secured = Secured::start(1, &[]);
    let certificate = secured.user("ann", &[on_topic(Operation::All)]).await;
    let rates = |rate| UserChange {
        produce_bytes_per_second: rate,
        fetch_bytes_per_second: rate,
        ..Default::default()
    };
    secured.alter("ann", UserChange { connections: Some(2), ..rates(Some(1)) }).await;
    let (ann, mut kafka) =
        (secured.grpc(0, certificate.clone()), secured.kafka(0, certificate.clone()).await);
    // One record is what the quota allows in a quarter of an hour.
    ann.ask::<()>("Produce", produce(TOPIC)).await.unwrap();
    assert!(!kafka.fetch(TOPIC, 0, 0, 0).await.records.0.is_empty());
    assert_eq!(secured.grpc(0, certificate).refusal().await, "THROTTLED");
    let (by_grpc, by_kafka, ()) =
        tokio::join!(ann.ask::<()>("Produce", produce(TOPIC)), kafka.produce(TOPIC, 0, record()), async {
            let waited = ann.fetch(TOPIC).await;
            assert_eq!((waited.records.len(), waited.high_watermark, waited.error), (0, 1, None));
            assert_eq!(secured.operator().fetch(TOPIC).await.records.len(), 1);
            secured.alter("ann", rates(Some(0))).await;
        });
    assert!(by_grpc.is_ok() && by_kafka.base_offset > 0);
    assert_eq!(ann.fetch(TOPIC).await.records.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn while_nothing_is_required_clients_are_served_and_listed() {
    let secured = Secured::start(1, &["security.require=false"]);
    let (old, ann) = (secured.plaintext(), secured.grpc(0, secured.user("ann", &[]).await));
    old.ask::<()>("Produce", produce(TOPIC)).await.unwrap();
    assert_eq!(ann.fetch(TOPIC).await.records.len(), 1);
    let listed = async || {
        let status =
            secured.access().describe_security(v1::DescribeSecurityRequest {}).await.unwrap().into_inner();
        let mut clients =
            Vec::from_iter(status.tolerated.into_iter().map(|client| (client.plaintext, client.missing)));
        clients.sort_by_key(|client| client.0);
        clients
    };
    let missing = AccessRule { user: "ann".into(), ..on_topic(Operation::Read) };
    assert_eq!(listed().await, [(false, Some(missing.clone())), (true, None)]);
    secured.add("ann", &[missing]).await;
    assert_eq!(listed().await, [(true, None)]);
    for (client, why) in [(&old, Reason::TlsRequired), (&ann, Reason::NotAllowed)] {
        let made =
            client.ask::<()>("CreateUser", v1::CreateUserRequest { name: "eve".into(), change: None }).await;
        assert_eq!(reason(&made.unwrap_err()), why.as_str_name(), "the first to come does not win");
        assert_eq!(client.fetch("__audit").await.error.unwrap().reason(), why);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_has_users_and_no_key_says_so() {
    let mut secured = Secured::start(1, &[]);
    secured.user("app", &[]).await;
    let (with_key, warning) = (&mut secured.brokers[0], "has users, but this broker has no cluster key");
    with_key.kill().unwrap();
    assert!(!with_key.log().contains(warning));
    let without = Broker::start(with_key.data(), &["security.disabled=true"]).unwrap();
    wait::until("the broker warns", || wait::contains(without.log(), warning));
}
