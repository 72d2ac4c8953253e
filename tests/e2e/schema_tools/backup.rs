//! Schemas in `caudal backup`.

use std::fs;

use caudal_harness::broker_bin::caudal_with;
use caudal_harness::cluster_key::KeyFile;

use super::*;
use crate::migrate::Outcome;

#[tokio::test]
async fn a_restore_keeps_ids_and_validation_and_a_conflict_changes_nothing() {
    let ((original, directory), (restored, _restored), (other, _other)) = (start(), start(), start());
    let backup = directory.path().join("backup").display().to_string();
    populate(&original);
    run(&original, &format!("backup create {backup}"));
    assert_eq!(
        attempt(&restored, &format!("backup restore {backup} --dry-run --json"), "").json()["schemas"],
        4
    );
    assert_eq!(contents(&restored).await, SchemaExport::default());
    run(&restored, &format!("backup restore {backup} --topic orders"));
    assert_eq!(contents(&restored).await, contents(&original).await);
    assert!(register(&restored, "new", r#""float""#) > 100_000);
    run(&restored, &format!("backup restore {backup} --topic orders --as copy"));
    for topic in ["orders", "copy"] {
        assert_eq!(run(&restored, &format!("consume {topic} -e --decode")), FIRST);
        attempt(&restored, &format!("produce {topic}"), FIRST).assert_fails(1, "schema");
        attempt(&restored, &format!("produce {topic} --encode"), FIRST).success();
    }

    register(&other, "a", r#""float""#);
    register(&other, "b", r#""double""#);
    let before = contents(&other).await;
    attempt(&other, &format!("backup restore {backup}"), "").assert_fails(1, "schemas (pass --no-schemas");
    assert!(!run(&other, "topic list").contains("orders"));
    attempt(&other, &format!("backup restore {backup} --no-schemas"), "")
        .assert_fails(0, "schema.validation.value=full is omitted");
    assert_eq!(contents(&other).await, before);
}

#[test]
fn runs_share_their_schemas_until_they_change_and_an_earlier_time_has_the_deleted_ones() {
    let (broker, directory) = start();
    let root = directory.path().join("backup");
    let backup = |command: &str| attempt(&broker, &format!("backup {command} {} --json", root.display()), "");
    let files = || fs::read_dir(root.join("schemas")).unwrap().count();
    run(&broker, "topic create t");
    backup("create").success();
    register(&broker, "t-value", ORDER);
    attempt(&broker, "produce t --encode", FIRST).success();
    backup("create").success();
    let time = backup("create").json()["time_ms"].clone();
    for run in [1, 2] {
        let manifest = fs::read_to_string(root.join(format!("manifests/00000{run}.json"))).unwrap();
        assert!(manifest.starts_with(&format!("{{\"format\":{run},")), "{manifest}");
    }
    assert_eq!(files(), 1);
    for line in
        ["topic delete t --yes", "schema delete t-value --yes", "schema delete t-value --yes --permanent"]
    {
        run(&broker, line);
    }
    register(&broker, "other", r#""int""#);
    backup("create").success();
    backup("prune --keep-runs 2").success();
    backup(&format!("restore --until {time}")).success();
    assert_eq!(run(&broker, "consume t -e --decode"), FIRST);
    backup("prune --keep-runs 1").success();
    assert_eq!(files(), 1);

    backup("verify").success();
    fs::write(root.join("schemas/000004.json"), "{").unwrap();
    backup("verify").assert_fails(1, "damaged");
    backup("restore").assert_fails(1, "schemas/000004.json is damaged");
    backup("create").success();
    backup("verify --run 5").success();
}

#[test]
fn a_user_who_may_read_one_topic_backs_up_its_schemas_and_is_warned_of_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap();
    let broker = Broker::start(&directory.path().join("data"), &[&key.setting()]).unwrap();
    let operator = |line, input| {
        attempt(&broker, &format!("{line} --cluster-key {}", key.path.display()), input).success()
    };
    operator("topic create t", "");
    operator("schema register t-value -", ORDER);
    operator("schema register hidden-value -", r#""int""#);
    operator("user create saver --password-stdin", "the-backup-password");
    operator("access allow saver read,describe-configs t", "");
    let authority = operator("security authority", "");
    let variables = [
        ("CAUDAL_BROKERS", broker.address()),
        ("CAUDAL_AUTHORITY", authority.trim()),
        ("CAUDAL_USER", "saver"),
        ("CAUDAL_PASSWORD", "the-backup-password"),
    ];
    let line =
        format!("backup create {}/backup --no-users --json --timeout 100s", directory.path().display());
    let outcome = Outcome::from(caudal_with(&variables, &line.split(' ').collect::<Vec<_>>(), b"").unwrap());
    outcome.assert_fails(0, "omits 1 schema subject");
    assert_eq!(outcome.json()["schemas"], 1);
}

#[test]
fn a_renamed_topic_is_bound_to_the_copy_of_its_own_subject() {
    let (broker, directory) = start();
    let backup = directory.path().join("backup").display().to_string();
    register(&broker, "raw-value", ORDER);
    run(&broker, "topic create raw other -c schema.subject=raw-value");
    run(&broker, &format!("backup create {backup}"));
    for (topic, schema) in [("raw", "raw2-value@1"), ("other", "raw-value@1")] {
        run(&broker, &format!("backup restore {backup} --topic {topic} --as {topic}2"));
        attempt(&broker, &format!("produce {topic}2 --encode --input csv"), "id,zip\nx,1\n")
            .assert_fails(1, schema);
    }
}
