//! `topic`, profiles, completions.

use caudal_harness::{Cli, Fixture};

#[test]
fn a_topic_lives_its_life() {
    let broker = Fixture::new().broker();
    let dry = broker.json("topic create t -p 2 --dry-run");
    assert_eq!(dry["dry_run"], true);
    assert!(dry["topics"][0]["topic_id"].is_null(), "no id is made up: {dry}");
    assert_eq!(broker.json("topic list")["topics"], serde_json::json!([]));
    broker.ok("topic create t -p 2 -c retention.ms=2d");
    assert_eq!(broker.ok("topic list t*").lines().count(), 2);
    assert_eq!(broker.ok("topic list x*").lines().count(), 1);

    let changed = broker.json("topic alter --yes t --set retention.bytes=10GiB --unset retention.ms");
    let changes = changed["topics"][0]["changes"].as_array().unwrap();
    assert!(
        changes.iter().any(|c| c["key"] == "retention.bytes" && c["after"] == "10737418240"),
        "{changes:?}"
    );
    assert_eq!(broker.json("topic add-partitions t -n 1")["partitions"], 3);

    broker.input("a\nb\nc\n").ok("produce t -p 0");
    let trimmed = broker.json("topic trim t -p 0 --before-offset 2 --yes");
    assert_eq!(trimmed["partitions"][0]["log_start_after"], 2);
    let described = broker.json("topic describe t");
    let topic = &described["topics"][0];
    assert_eq!((&topic["partitions"][0]["log_start"], &topic["records"]), (&2.into(), &1.into()));
    let configs = topic["configs"].as_array().unwrap();
    assert!(configs.iter().any(|c| c["key"] == "retention.bytes" && c["source"] == "topic"), "{configs:?}");

    let asked = broker.input("y\n").run("topic delete t");
    assert_eq!(asked.code, 2, "nobody can be asked: {}", asked.stderr);
    assert!(asked.stderr.contains("--yes"), "{}", asked.stderr);
    broker.fails("topic delete t nowhere --yes", 4);
    broker.fails("topic describe t", 1);
}

#[test]
fn deleting_a_topic_names_the_queues_that_use_it() {
    let broker = Fixture::new().topic("tasks failed other").broker();
    broker.ok("queue create jobs --topic tasks --dead-letter-topic failed");
    let stderr = |arguments: &str| {
        let output = broker.run(("topic delete", arguments));
        assert_eq!(output.code, 0, "{output:?}");
        output.stderr
    };
    let reads = "warning: queue jobs reads topic tasks";
    assert!(broker.fails("topic delete tasks -q", 2).contains(reads), "it precedes the question");
    assert!(stderr("failed --dry-run").contains("queue jobs writes its dead letters to topic failed"));
    assert_eq!(stderr("other --yes"), "");
    assert!(stderr("tasks --yes").contains(reads));
}

#[test]
fn topics_are_deleted_by_pattern() {
    let broker = Fixture::new().broker();
    broker.ok("topic create x-1 x-2 x-30 y");
    let named = |document: &serde_json::Value| -> Vec<String> {
        let topics = document["topics"].as_array().unwrap().iter();
        topics.map(|topic| topic["name"].as_str().unwrap().to_owned()).collect()
    };
    let dry = broker.json("topic delete x-? x-* --dry-run");
    assert_eq!(named(&dry), ["x-1", "x-2", "x-30"], "each once");
    let asked = broker.input("y\n").run("topic delete x-?");
    assert_eq!(asked.code, 2);
    assert!(
        asked.stderr.contains("delete x-1 (1 partition), x-2 (1 partition), including all records"),
        "{}",
        asked.stderr
    );
    assert_eq!(named(&broker.json("topic delete x-? y --yes")), ["x-1", "x-2", "y"]);
    let nothing = broker.run("topic delete x-? --yes");
    assert_eq!(nothing.code, 1);
    assert!(nothing.stderr.contains("x-?"), "{}", nothing.stderr);
    assert_eq!(named(&broker.json("topic list")), ["x-30"]);
}

#[test]
fn refusals_are_one_line_and_say_what_to_do() {
    let broker = Fixture::new().broker();
    for (arguments, says) in [
        ("topic create a/b", "a/b"),
        ("topic create __groups", "__groups"),
        ("topic create t -p 0", "invalid partition count 0"),
        ("topic create t -p 1000000", "invalid partition count 1000000"),
        ("topic create t -r 2", "invalid replication factor 2"),
        ("topic create t -c retention.sm=1", "retention.ms"),
        ("topic create t -c unclean.leader.election.enable=true", "unclean.leader.election.enable=true"),
        ("topic alter nowhere --set retention.ms=1d", "nowhere"),
        ("topic add-partitions nowhere -n 1", "nowhere"),
        ("topic trim nowhere --before-time -1h --yes", "nowhere"),
    ] {
        let ran = broker.run(arguments);
        assert_eq!((ran.code, ran.stderr.lines().count()), (1, 1), "{arguments:?}: {}", ran.stderr);
        assert!(
            ran.stderr.starts_with("error: ") && ran.stderr.contains(says),
            "{arguments:?}: {}",
            ran.stderr
        );
    }
    let causes = broker.run("topic describe nowhere -v").stderr;
    assert!(causes.contains("caused by: kind=not_found reason=UNKNOWN_TOPIC"), "{causes}");
    let causes = broker.run("user list -v").stderr;
    assert!(causes.contains("caused by: gRPC status") && !causes.contains("code: '"), "{causes}");
}

#[test]
fn a_profile_names_a_cluster() {
    let broker = Fixture::new().broker();
    std::fs::create_dir_all(broker.path("config/caudal")).unwrap();
    let file = broker.path("config/caudal/config.toml");
    let profile = format!("[profile.here]\r\nbrokers = \"{}\"\r\ntimeout = \"120s\"\r\n", broker.address());
    std::fs::write(&file, &profile).unwrap();
    let cli = Cli::offline().env("XDG_CONFIG_HOME", broker.path("config"));
    let list = |profile: &str| cli.run(("topic list --profile", profile));
    assert_eq!(list("here").code, 0);
    // With line ends as an editor on Windows writes them.
    let in_utf16: Vec<u8> = format!("\u{feff}{profile}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(&file, in_utf16).unwrap();
    assert_eq!(list("here").code, 0);
    let missing = list("there");
    assert_eq!(missing.code, 1);
    assert!(missing.stderr.contains("its profiles are: here"), "{}", missing.stderr);
    std::fs::write(&file, "[profile.here]\nbroker = \"x\"\n").unwrap();
    let wrong = list("here");
    assert_eq!(wrong.code, 1);
    assert!(wrong.stderr.contains("line 2") && wrong.stderr.contains("brokers"), "{}", wrong.stderr);
}

#[test]
fn every_shell_gets_its_completions() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let ran = Cli::offline().run(["completions", shell]);
        assert_eq!(ran.code, 0);
        assert!(ran.stdout.contains("add-partitions"), "{shell}");
    }
}

#[test]
fn who_types_no_verb_gets_the_help_as_it_is_meant_to_be_read() {
    let ran = Cli::offline().run("");
    assert_eq!((ran.code, ran.stdout.as_str()), (2, ""));
    assert!(ran.stderr.lines().count() > 20, "{}", ran.stderr);
}
