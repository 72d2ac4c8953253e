//! Validation together with other settings, dead letters and imports.

use caudal_tests::api::Stage;
use caudal_tests::import;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_topic_cannot_validate_in_any_order_of_configuration() {
    let stage = Stage::new().await;
    let (topic, queue) = (
        "topic create dead -c schema.validation.key=id",
        "queue create q --topic t --dead-letter-topic dead",
    );
    stage.api.create("t", 1, &[FULL]).await;
    stage.ok(topic);
    let error = stage.fails(queue, 1);
    assert!(error.contains("cannot use schema validation"), "{error}");
    stage.ok("topic alter --yes dead --set schema.validation.key=none");
    stage.ok(queue);
    let error = stage.fails("topic alter dead --set confluent.value.schema.validation=TRUE", 1);
    assert!(error.contains("queue q writes"), "{error}");
    stage.ok("topic delete dead --yes");
    let error = stage.fails(topic, 1);
    assert!(error.contains("queue q writes"), "{error}");
    stage.ok("queue delete q --yes");
    stage.ok(topic);
}

#[tokio::test(flavor = "multi_thread")]
async fn contradictory_settings_and_a_default_for_all_topics_are_rejected() {
    let stage = Stage::new().await;
    let error = stage.fails("topic create t -c schema.validation.value=id -c schema.encoding=json", 1);
    assert!(error.contains("use full"), "{error}");
    let error = stage.fails("serve --check --set topic.schema.validation.value=id", 1);
    assert!(error.contains("for each topic"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn imports_are_not_validated() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[FULL, import::SOURCE]).await;
    let importer = sdk::connect(&stage).await.admin().import_into("t", import::SOURCE.1).await.unwrap();
    assert_eq!(importer.append(0, 0, &[import::at(&[0, 1], Codec::None)]).await.unwrap().end, 2);
}
