//! `topic apply`, `topic export` and `dev --topic-file`.

use std::fmt::Write;

use caudal_harness::cli::binary;
use caudal_harness::{Cli, Fixture};

const FILE: &str = r#"[[topic]]
name = "orders.v1"
partitions = 2
replicas = 1
retention.bytes = "10GiB"
retention.ms = "30d"

[[topic]]
name = "users"
partitions = 1
replicas = 1
cleanup.policy = "compact"
"#;

#[test]
fn a_file_is_applied_once_and_exported_unchanged() {
    let broker =
        Fixture::new().topic("users -r 1 -c retention.ms=1d").topic("unnamed -c retention.ms=1d").broker();
    let windows = broker.input(format!("\u{feff}{}", FILE.replace('\n', "\r\n")));
    let before = broker.ok("topic export");
    assert!(windows.ok("topic apply - --dry-run").contains("plan: 1 to create, 1 to change, 0 unchanged"));
    assert!(windows.fails("topic apply - --check", 1).contains("differs from the file in 2 topics"));
    assert_eq!(broker.ok("topic export"), before);

    let steps = windows.json("topic apply -")["topics"][1]["steps"].take();
    assert!(steps[1]["action"] == "unset" && steps[1]["after"] == "604800000", "{steps}");
    assert_eq!(broker.ok("topic export order* users"), FILE);
    assert!(broker.ok("topic export unnamed").contains(r#"retention.ms = "1d""#));
    assert_eq!(windows.ok("topic apply -"), "plan: 0 to create, 0 to change, 2 unchanged\n");
    windows.ok("topic apply - --check");
}

#[test]
fn every_error_names_its_topic_and_line_and_nothing_is_changed() {
    let broker = Fixture::new().topic("a b c -p 3").broker();
    let before = broker.ok("topic export");
    let file = "topic = [\n{ name = 'valid' },\n{ name = 'a', partitions = 2 },\n{ name = 'b', replicas = 3 },\n\
                { name = 'c', retention.sm = 5 },\n{ name = 'new', replicas = 3 },\n{ name = '__groups' },\n]";
    let stderr = broker.input(file).fails("topic apply - --yes", 1);
    for part in [
        "stdin:3: topic a: it has 3 partitions",
        "stdin:4: topic b: its replication factor is 1",
        "stdin:5: topic c: ",
        "stdin:6: topic new: ",
        "stdin:7: topic __groups: ",
        "5 errors; nothing was changed",
    ] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
    let setting = broker
        .input("[[topic]]\nname = 'a'\nsegment.ms = 5\nretention.ms = '1 year'")
        .fails("topic apply -", 1);
    assert!(setting.contains("stdin:4: topic a: "), "{setting}");
    assert_eq!(broker.ok("topic export"), before);
}

#[test]
fn a_step_that_deletes_records_or_moves_keys_needs_confirmation() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("x\n").ok("produce t");
    let before = broker.ok("topic export");
    let file = |line: &str| broker.input(format!("[[topic]]\nname = 'new'\n[[topic]]\nname = 't'\n{line}"));
    assert!(file("retention.ms = 3").fails("topic apply - --yes", 1).contains("write 3d for days, or 3ms"));
    assert!(file("retention.ms = '3ms'").fails("topic apply -", 2).contains("loses about 1 of its 1 record"));
    assert!(file("partitions = 2").fails("topic apply -", 2).contains("moves keys"));
    assert_eq!(broker.ok("topic export"), before);

    file("partitions = 2").ok("topic apply - --yes");
    file("partitions = 2").ok("topic apply - --check");
}

#[test]
fn what_other_features_own_is_neither_exported_nor_changed() {
    let throttle = "leader.replication.throttled.replicas";
    let broker = Fixture::new()
        .topic(format!("copy -c import.source=old -c {throttle}=0:1 -c segment.ms=1h"))
        .broker();
    broker.ok("queue create timer --topic tasks --forward-to due");
    broker.ok("queue create jobs --topic work --delays");
    let exported = broker.ok("topic export");
    assert!(exported.contains("jobs.dead") && !exported.contains("jobs.due"), "{exported}");
    assert!(
        !exported.contains("waiting") && !exported.contains("import") && !exported.contains(throttle),
        "{exported}"
    );
    broker.input(&exported).ok("topic apply - --check");

    broker.input("topic = [{ name = 'copy' }, { name = 'tasks', segment.ms = '1h' }]").ok("topic apply -");
    let described = broker.ok("topic describe copy");
    assert!(described.contains("import.source") && described.contains("0:1"), "{described}");
    assert!(!broker.ok("topic export copy").contains("segment.ms"));
    assert!(
        broker
            .input("topic = [{ name = 'timer.waiting' }]")
            .fails("topic apply -", 1)
            .contains("queue timer")
    );
}

#[test]
fn a_partly_applied_file_of_many_topics_is_completed() {
    let broker = Fixture::new().broker();
    let file = |count: usize, setting: &str| {
        let mut text = String::new();
        for number in 0..count {
            writeln!(text, "[[topic]]\nname = 't{number}'\n{setting}").unwrap();
        }
        broker.input(text)
    };
    file(5, "").ok("topic apply -");
    let whole = file(110, "retention.ms = '1d'");
    assert!(
        whole
            .ok("topic apply -")
            .ends_with("105 to create, 5 to change, 0 unchanged\napplied the plan to 110 topics\n")
    );
    whole.ok("topic apply - --check");
}

#[test]
fn dev_creates_the_topics_of_a_file_for_three_brokers() {
    let directory = tempfile::tempdir().unwrap();
    let cli =
        Cli::offline().env("TMPDIR", directory.path()).env("CAUDAL", binary()).in_directory(directory.path());
    let file = "[[topic]]\nname = 'orders'\npartitions = 4\nreplicas = 3\nmin.insync.replicas = 2\nremote.storage.enable = true\n";
    std::fs::write(directory.path().join("topics.toml"), file).unwrap();
    for brokers in [1, 2] {
        let flags = format!(
            "dev -n {brokers} --topic-file topics.toml --queue jobs=orders --topic-config orders:segment.ms=1h -- sh -c"
        );
        let exported = cli.ok((flags, [r#""$CAUDAL" topic export"#]));
        for line in ["partitions = 4", "replicas = 1", "remote.storage.enable = true", r#"segment.ms = "1h""#]
        {
            assert!(exported.lines().any(|found| found == line), "{line}: {exported}");
        }
    }

    std::fs::write(directory.path().join("topics.toml"), file.replace("replicas = 2", "replicas = 3"))
        .unwrap();
    assert!(cli.fails("dev --topic-file topics.toml -- true", 125).contains("topics.toml:5: topic orders"));
}

#[test]
fn a_single_replica_in_a_cluster_gets_a_warning() {
    let cluster = Fixture::new().cluster(3);
    let file = "topic = [{ name = 'payments', replicas = 1 }, { name = 'orders' }]";
    let applied = cluster.input(file).run("topic apply -");
    assert!(applied.code == 0 && applied.stderr.contains("topic payments gets one replica"), "{applied:?}");
    assert!(!applied.stderr.contains("orders"), "{applied:?}");
}
