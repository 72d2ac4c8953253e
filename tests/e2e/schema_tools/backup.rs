//! Schemas in `caudal backup`.

use std::fs;

use caudal_tests::login::as_user;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_ids_and_validation_and_a_conflict_changes_nothing() {
    let [original, restored, other] = [(); 3].map(|()| Fixture::new().broker());
    let backup = original.path("backup").display().to_string();
    populate(&original);
    original.ok(format!("backup create {backup}"));
    assert_eq!(restored.run(format!("backup restore {backup} --dry-run --json")).json()["schemas"], 4);
    assert_eq!(contents(&restored).await, SchemaExport::default());
    restored.ok(format!("backup restore {backup} --topic orders"));
    assert_eq!(contents(&restored).await, contents(&original).await);
    assert!(register(&restored, "new", r#""float""#) > 100_000);
    restored.ok(format!("backup restore {backup} --topic orders --as copy"));
    for topic in ["orders", "copy"] {
        assert_eq!(restored.ok(format!("consume {topic} -e --decode")), FIRST);
        restored.input(FIRST).run(format!("produce {topic}")).assert_fails(1, "schema");
        restored.input(FIRST).ok(format!("produce {topic} --encode"));
    }

    register(&other, "a", r#""float""#);
    register(&other, "b", r#""double""#);
    let before = contents(&other).await;
    other.run(format!("backup restore {backup}")).assert_fails(1, "schemas (pass --no-schemas");
    assert!(!other.ok("topic list").contains("orders"));
    other
        .run(format!("backup restore {backup} --no-schemas"))
        .assert_fails(0, "schema.validation.value=full is omitted");
    assert_eq!(contents(&other).await, before);
}

#[test]
fn runs_share_their_schemas_until_they_change_and_an_earlier_time_has_the_deleted_ones() {
    let broker = Fixture::new().broker();
    let root = broker.path("backup");
    let backup = |command: &str| broker.run(format!("backup {command} {} --json", root.display()));
    let files = || fs::read_dir(root.join("schemas")).unwrap().count();
    broker.ok("topic create t");
    backup("create").success().unwrap();
    register(&broker, "t-value", ORDER);
    broker.input(FIRST).ok("produce t --encode");
    backup("create").success().unwrap();
    let time = backup("create").json()["time_ms"].clone();
    for run in [1, 2] {
        let manifest = fs::read_to_string(root.join(format!("manifests/00000{run}.json"))).unwrap();
        assert!(manifest.starts_with(&format!("{{\"format\":{run},")), "{manifest}");
    }
    assert_eq!(files(), 1);
    for line in
        ["topic delete t --yes", "schema delete t-value --yes", "schema delete t-value --yes --permanent"]
    {
        broker.ok(line);
    }
    register(&broker, "other", r#""int""#);
    backup("create").success().unwrap();
    backup("prune --keep-runs 2").success().unwrap();
    backup(&format!("restore --until {time}")).success().unwrap();
    assert_eq!(broker.ok("consume t -e --decode"), FIRST);
    backup("prune --keep-runs 1 --yes").success().unwrap();
    assert_eq!(files(), 1);

    backup("verify").success().unwrap();
    fs::write(root.join("schemas/000004.json"), "{").unwrap();
    backup("verify").assert_fails(1, "damaged");
    backup("restore").assert_fails(1, "schemas/000004.json is damaged");
    backup("create").success().unwrap();
    backup("verify --run 5").success().unwrap();
}

#[test]
fn a_user_who_may_read_one_topic_backs_up_its_schemas_and_is_warned_of_the_others() {
    let broker = Fixture::new().secured().broker();
    broker.ok("topic create t");
    broker.input(ORDER).ok("schema register t-value -");
    broker.input(r#""int""#).ok("schema register hidden-value -");
    broker.input("the-backup-password").ok("user create saver --password-stdin");
    broker.ok("access allow saver read,describe-configs t");
    let line = format!("backup create {} --topic t --no-users --json", broker.path("backup").display());
    let outcome = as_user(&broker, "saver", "the-backup-password").run(line);
    outcome.assert_fails(0, "omits 1 schema subject");
    assert_eq!(outcome.json()["schemas"], 1);
}

#[test]
fn a_renamed_topic_is_bound_to_the_copy_of_its_own_subject() {
    let broker = Fixture::new().broker();
    let backup = broker.path("backup").display().to_string();
    register(&broker, "raw-value", ORDER);
    broker.ok("topic create raw other -c schema.subject=raw-value");
    broker.ok(format!("backup create {backup}"));
    for (topic, schema) in [("raw", "raw2-value@1"), ("other", "raw-value@1")] {
        broker.ok(format!("backup restore {backup} --topic {topic} --as {topic}2"));
        broker
            .input("id,zip\nx,1\n")
            .run(format!("produce {topic}2 --encode --input csv"))
            .assert_fails(1, schema);
    }
}

#[test]
fn a_conflict_in_the_subject_of_another_topic_does_not_stop_a_restore() {
    let [original, other] = [(); 2].map(|()| Fixture::new().broker());
    let backup = original.path("backup").display().to_string();
    for (subject, schema) in [("shared", r#""int""#), ("named-value", r#""long""#), ("t-value", ORDER)] {
        register(&original, subject, schema);
    }
    original.ok("topic create t unrelated");
    original.ok("topic create bound -c schema.subject=named-value");
    original.input(FIRST).ok("produce t --encode");
    original.ok(format!("backup create {backup}"));
    assert_eq!(register(&other, "own", r#""float""#), 1);
    // This topic has no subject of its own, so its records may use any.
    other.run(format!("backup restore {backup} --topic unrelated")).assert_fails(1, "another meaning");
    other
        .run(format!("backup restore {backup} --topic t --topic bound"))
        .assert_fails(0, "schemas: shared. ");
    assert_eq!(other.ok("consume t -e --decode"), FIRST);
    assert_eq!(other.json("schema show named-value")["id"], 2);
}
