//! The registry's topic.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_users_topic_is_not_taken_over_and_the_registrys_is_protected() {
    let broker = Fixture::new().setting("topic.durability=memory").broker();
    let client = connect(&broker).await;
    broker.ok(("topic create", TOPIC));
    let error = client.schemas().register("s", &schema(1)).await.unwrap_err();
    assert!(error.reason() == Some(Reason::SchemaConflict) && error.message().contains(TOPIC), "{error}");
    broker.ok(("topic delete --yes", TOPIC));
    client.schemas().register("s", &schema(1)).await.unwrap();
    for command in ["produce", "consume -e", "topic delete --yes"] {
        let output = broker.input("x\n").run((command, TOPIC));
        assert!(output.code != 0 && output.stderr.contains("internal"), "{output:?}");
    }
    assert!(client.admin().list_topics(false).await.unwrap().is_empty());
    let described = broker.ok(("topic describe --output json", TOPIC));
    assert!(described.contains(r#""synced""#) && described.contains(r#""compact""#), "{described}");
}
