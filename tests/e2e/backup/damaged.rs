//! A topic of which the cluster has lost records does not prevent the backup of the others, and keeps its last good copy.

use caudal_tests::tiered::{COLD, Tiered, lines};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_object_costs_only_the_later_records_of_its_partition() {
    let (mut setup, backup) = (Tiered::start(&[]).await, Directory::new());
    setup.stage.api.create("cold", 1, COLD).await;
    setup.ok("topic create plain");
    setup.ok("queue create jobs --topic plain");
    let advance = |setup: &Tiered| {
        setup.input("record\n").ok("produce plain");
        setup.ok("group seek g --topic cold --topic plain --to end --execute");
        setup.ok("queue seek jobs --to end --execute");
    };
    setup.write_cold("cold", 0..3).await;
    advance(&setup);
    setup.ok(format!("backup create {backup}"));
    for first in [3, 6, 9] {
        setup.write_cold("cold", first..first + 3).await;
    }
    advance(&setup);
    let lost = ["value-0", "value-6"].map(|text| setup.object_with(text));
    let lost = lost.map(|path| (std::fs::read(&path).unwrap(), path));
    lost.iter().for_each(|(_, path)| std::fs::remove_file(path).unwrap());
    // The broker may have cached them.
    setup.stage.crash().await;

    let kept = r#"partition 0 of topic "cold" is damaged in the cluster: the run has offsets 0 to 5, and its log ends at offset 12"#;
    let created = setup.run(format!("backup create {backup} --json"));
    created.assert_fails(4, kept);
    created
        .assert_fails(4, r#"run 2 was added, but the cluster cannot read all records of 1 topic ("cold")"#);
    let created: serde_json::Value = serde_json::from_str(&created.stdout).unwrap();
    assert_eq!((&created["damaged_topics"], &created["copied_records"]), (&json!(["cold"]), &json!(4)));
    setup.run(format!("backup create {}", Directory::new())).assert_fails(4, "the run has no records");
    // A new copy gets nothing, whether or not the previous run has the topic.
    setup.run(format!("backup create {backup} --full")).assert_fails(4, kept);
    setup.ok(format!("backup create {backup} --topic plain --no-groups"));
    setup.run(format!("backup create {backup}")).assert_fails(4, kept);
    let verified = setup.run(format!("backup verify {backup} --json"));
    assert_eq!((verified.code, &verified.json()["incomplete_runs"]), (4, &json!([5, 3, 2])));
    assert_eq!(setup.json(format!("backup prune {backup} --keep-runs 1"))["removed_topics"], json!([]));
    setup.run(format!("backup verify {backup} -q")).assert_fails(4, kept);

    let target = Site::start();
    let warnings = target.gaps(&format!("backup restore {backup}"));
    assert!(warnings.contains(kept) && warnings.contains("back at those of run 1"), "{warnings}");
    assert_eq!(
        [target.ok("consume cold -e"), target.ok("consume plain -e")],
        [lines(0..6), "record\n".repeat(2)]
    );
    assert_eq!(target.offsets("g"), [("cold".into(), 0, 3), ("plain".into(), 0, 1)]);
    assert_eq!(sdk::connect(&target).await.admin().describe_queue("jobs").await.unwrap().lag, Some(1));

    lost.iter().for_each(|(bytes, path)| std::fs::write(path, bytes).unwrap());
    setup.stage.crash().await;
    assert_eq!(setup.json(format!("backup create {backup}"))["incomplete"], false);
    target.ok(format!("backup restore {backup} --topic cold --as repaired"));
    assert_eq!(target.ok("consume repaired -e"), lines(0..12));

    // A new copy that gets further than the earlier one replaces it.
    for first in [12, 15, 18] {
        setup.write_cold("cold", first..first + 3).await;
    }
    std::fs::remove_file(setup.object_with("value-18")).unwrap();
    setup.ok("topic trim cold --before-offset 15 --yes");
    setup.stage.crash().await;
    setup.run(format!("backup create {backup}")).assert_fails(4, "the run has offsets 15 to 17");
}
