//! Validation together with other settings, dead letters and imports.

use caudal_tests::api::Stage;
use caudal_tests::import;

use super::*;

#[tokio::test]
async fn a_dead_letter_topic_cannot_validate_in_any_order_of_configuration() {
    let stage = Stage::new().await;
    let run = |line| caudal(&stage.broker, line, "");
    let (topic, queue) = (
        "topic create dead -c schema.validation.key=id",
        "queue create q --topic t --dead-letter-topic dead",
    );
    stage.api.create("t", 1, &[FULL]).await;
    run(topic).unwrap();
    assert_rejected(run(queue), "cannot use schema validation");
    run("topic alter dead --set schema.validation.key=none").unwrap();
    run(queue).unwrap();
    assert_rejected(run("topic alter dead --set confluent.value.schema.validation=TRUE"), "queue q writes");
    run("topic delete dead --yes").unwrap();
    assert_rejected(run(topic), "queue q writes");
    run("queue delete q --yes").unwrap();
    run(topic).unwrap();
}

#[tokio::test]
async fn contradictory_settings_and_a_default_for_all_topics_are_rejected() {
    let stage = Stage::new().await;
    let run = |line| caudal(&stage.broker, line, "");
    assert_rejected(run("topic create t -c schema.validation.value=id -c schema.encoding=json"), "use full");
    assert_rejected(run("serve --check --set topic.schema.validation.value=id"), "for each topic");
}

#[tokio::test]
async fn imports_are_not_validated() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[FULL, import::SOURCE]).await;
    let importer = connect(&stage.broker).await.admin().import_into("t", import::SOURCE.1).await.unwrap();
    assert_eq!(importer.append(0, 0, &[import::at(&[0, 1], Codec::None)]).await.unwrap().end, 2);
}
