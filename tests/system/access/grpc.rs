//! Logins over gRPC on a cluster, and requests that the controller authorizes and audits.

use caudal_proto::v1::Reason;
use serde_json::Value;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn logins_tell_no_names_and_go_on_without_a_majority() {
    let mut secured = Secured::start(3, &[]);
    secured.user("ann", &[on_topic(Operation::Describe)]).await;
    let [first, second] = [0, 1].map(|broker| secured.anonymous(broker));
    let (wrong, unknown) = (scram(&first, "ann", "wrong").await, scram(&first, "eve", "wrong").await);
    assert_eq!(wrong.1.unwrap_err().message(), unknown.1.unwrap_err().message());
    assert_eq!((unknown.0.len(), &unknown.0), (wrong.0.len(), &scram(&second, "eve", "wrong").await.0));
    assert_ne!(unknown.0, scram(&first, "eva", "wrong").await.0);

    let token = scram(&first, "ann", PASSWORD).await.1.unwrap();
    assert_eq!(first.clone().with("authorization", &token).refusal().await, "");
    assert_eq!(first.refusal().await, "NOT_AUTHENTICATED", "the next request of a proxy is another client's");
    let second = second.with("authorization", &token);
    wait::until_async("every broker accepts the token", async || wait::equal(second.refusal().await, ""))
        .await;
    assert_eq!(secured.plaintext().with("authorization", &token).refusal().await, "TLS_REQUIRED");
    let large = v1::AuthenticateRequest { message: vec![0; 2000].into(), ..Default::default() };
    assert!(first.ask::<()>("Authenticate", large).await.unwrap_err().message().contains("bytes of a login"));

    secured.brokers[1..].iter_mut().for_each(|broker| drop(broker.kill()));
    let ann = secured.basic(0, "ann", PASSWORD);
    assert_eq!(ann.ask::<v1::ListTopicsResponse>("ListTopics", ()).await.unwrap().topics.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_broker_that_decides_checks_the_first_caller() {
    let secured = Secured::start(3, &[]);
    let own = AccessRule { prefixed: true, ..rule(ResourceType::Topic, "ann-", Operation::Create) };
    let certificate = secured.user("ann", &[own]).await;
    for broker in 0..3 {
        let ann = secured.basic(broker, "ann", PASSWORD);
        let created = ann.create(&["other", &format!("ann-{broker}"), TOPIC]).await.unwrap();
        assert_eq!(created, [Reason::NotAllowed, Reason::Unspecified, Reason::NotAllowed]);
        let liar = ann.with("caudal-caller", "operator 127.0.0.1 grpc");
        assert_eq!(liar.create(&["other"]).await.unwrap(), [Reason::NotAllowed]);
        let request = caudal_kafka::messages::delete_topics::Request {
            topic_names: vec![TOPIC.into()],
            ..Default::default()
        };
        let deleted = secured.kafka(broker, certificate.clone()).await.ask(5, &request).await;
        assert_eq!(deleted.responses[0].error_code, caudal_kafka::ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        assert_eq!(secured.basic(broker, PASSWORD, "ann").refusal().await, "NOT_AUTHENTICATED");
    }
    let wanted = [
        ("changed", "(operator)", "added rule: allow \"ann\" create topic \"ann-\" as a prefix", 1),
        ("changed", "ann", "created topic \"ann-2\"", 1),
        ("refused", "ann", "delete topic \"orders\"", 1),
        ("login", "ann", "password", 3),
        ("login-failed", "", "wrong user name or password", 3),
    ];
    wait::until_async("the audit log has all events", async || {
        let events: Vec<Value> =
            secured.audit_events().await?.iter().map(|event| event.parse().unwrap()).collect();
        assert!(!format!("{events:?}").contains("planted"), "a password in place of a name is recorded");
        let is_there = |(event, user, what, brokers): (&str, &str, &str, usize)| {
            let found = events
                .iter()
                .filter(|one| one["event"] == event && one["user"] == user && one["what"] == what);
            found.filter_map(|one| one["node"].as_i64()).collect::<std::collections::BTreeSet<_>>().len()
                >= brokers
        };
        wait::equal(wanted.into_iter().find(|event| !is_there(*event)), None)
    })
    .await;
}
