//! A backup and a restore that are killed.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_and_a_restore_resume_after_a_kill_at_any_point() {
    let (source, target, backup) = (Site::start(), Site::start(), Directory::new());
    let lines: String = (0..4000).map(|number| format!("{number}={number:0200}\n")).collect();
    for topic in ["a", "b"] {
        source.ok(format!("topic create {topic} -p 6"));
        source.input(&lines).ok(format!(r"produce {topic} -f %k=%v\n"));
        source.ok(format!("group seek g --topic {topic} --to 7 --execute"));
    }
    kill_until_done(&source, &format!("backup create {backup}"));
    assert_eq!(source.json(format!("backup verify {backup}"))["records"], 8000);
    // A kill may come after the topics have become writable.
    kill_until_done(&target, &format!("backup restore {backup} --skip-existing --skip-offsets 0"));
    assert!(target.everything().await == source.everything().await);
    assert_eq!(target.offsets("g"), source.offsets("g"));
}
