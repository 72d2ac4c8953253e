//! Changes of topics that delete records or move keys say so, and name the readers that lose records.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};

use caudal_harness::{Broker, Fixture, Process, wait};
use caudal_tests::login::as_user;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::{Value, json};

/// Topic `t` has ten records, of which group `g` has read four, and queue `q` none.
fn with_readers(arguments: &str) -> Broker {
    let broker = Fixture::new().topic(format!("t {arguments}")).topic("other").broker();
    broker.input("k:v\n".repeat(10)).ok(["produce", "t", "-f", "%k:%v\n"]);
    broker.ok("consume t -g g -n 4");
    broker.ok("queue create q --topic t --from start --allow-compacted --drop-failed");
    broker.input("x\n").ok("produce other");
    broker.ok("consume other -g elsewhere -n 1");
    broker
}

fn topic(broker: &Broker) -> Value {
    broker.json("topic describe t")["topics"][0].take()
}

fn setting(broker: &Broker, key: &str) -> Value {
    let topic = topic(broker);
    topic["configs"].as_array().unwrap().iter().find(|entry| entry["key"] == key).unwrap()["value"].clone()
}

/// A new pseudoterminal that echoes what is written to it, so that it works like a pipe.
fn terminal() -> File {
    let terminal = File::options().read(true).write(true).open("/dev/ptmx").unwrap();
    let mut modes = tcgetattr(&terminal).unwrap();
    modes.make_raw();
    modes.local_modes = LocalModes::ECHO;
    tcsetattr(&terminal, OptionalActions::Now, &modes).unwrap();
    terminal
}

/// The exit code of a command on a terminal at which the user types this answer.
fn answer(broker: &Broker, arguments: &str, answer: &str) -> i32 {
    let mut input = terminal();
    writeln!(input, "{answer}").unwrap();
    Process::spawn(broker.command(arguments).stdin(input).stderr(terminal())).finish().code
}

/// The exit code of a command that is confirmed only after something else has happened.
fn confirm_after(broker: &Broker, arguments: &str, meanwhile: impl FnOnce()) -> i32 {
    let mut input = terminal();
    let screen = terminal();
    let mut command = broker.command(arguments);
    let process =
        Process::spawn(command.stdin(input.try_clone().unwrap()).stderr(screen.try_clone().unwrap()));

    // The question ends with "[y/N] ".
    let reader = std::thread::spawn(move || BufReader::new(screen).skip_until(b']').unwrap());
    wait::until("the command asks", || wait::that(reader.is_finished(), |has_asked| *has_asked));
    meanwhile();
    writeln!(input, "y").unwrap();
    process.finish().code
}

#[test]
fn a_setting_that_deletes_records_needs_confirmation() {
    let broker = with_readers("");
    for (value, limit) in [
        ("retention.ms=3ms", "3 milliseconds"),
        ("retention.ms=6m", "6 minutes"),
        ("retention.bytes=1", "1 B"),
    ] {
        let warnings =
            broker.json(format!("topic alter t --set {value} --dry-run"))["topics"][0]["warnings"].take();
        let first = warnings[0].as_str().unwrap();
        assert!(first.contains("about 10 of its 10 records") && first.contains(limit), "{warnings}");
        assert_eq!(warnings[1], "group g reads topic t: it loses 6 unread records");
        assert_eq!(warnings[2], "queue q reads topic t: it loses 10 unfinished records");
    }

    assert_eq!(
        answer(&broker, "topic alter t --set retention.ms=2d --set retention.bytes=1GiB", "n"),
        0,
        "no record goes"
    );
    assert_eq!(answer(&broker, "topic alter t --set retention.ms=3ms", "n"), 1);
    assert_eq!(setting(&broker, "retention.ms"), "172800000");
    assert_eq!(answer(&broker, "topic alter t --set retention.ms=50m", "y"), 0);
    assert_eq!(answer(&broker, "topic alter t --set retention.ms=40m --yes", "n"), 0);
    assert_eq!(setting(&broker, "retention.ms"), "2400000");

    let refusal = broker.fails("topic alter other t --set retention.ms=30m", 2);
    assert!(refusal.contains("topic t loses about 10") && refusal.contains("pass --yes"), "{refusal}");
    assert_eq!(setting(&broker, "retention.ms"), "2400000");
    broker.ok("topic alter t --set retention.ms=3d");

    let script = broker.run("topic alter nowhere t --set retention.ms=30m --yes");
    assert!(script.code == 4 && script.stderr.contains("warning: topic t loses about 10"), "{script:?}");
    assert_eq!(setting(&broker, "retention.ms"), "1800000");
}

#[test]
fn a_compacted_topic_is_guarded_against_retention_and_new_partitions() {
    let broker = with_readers("-c cleanup.policy=compact");
    let preview = broker.json("topic alter t --unset cleanup.policy --dry-run")["topics"][0].take();
    assert_eq!(
        preview["changes"],
        json!([{"key": "cleanup.policy", "before": "compact", "after": "delete"}])
    );
    assert!(preview["warnings"][0].as_str().unwrap().contains("keeps records for 7 days"), "{preview}");

    assert_eq!(answer(&broker, "topic add-partitions t -n 1", "n"), 1);
    assert_eq!(answer(&broker, "topic add-partitions other -n 1", "n"), 0);
    assert!(broker.fails("topic add-partitions t -n 1", 2).contains("pass --yes"));
    broker.ok("topic add-partitions other -n 1");
    let script = broker.run("topic add-partitions t -n 1 --yes");
    assert!(script.stdout.contains("has 2 partitions") && script.stderr.contains("moves keys"), "{script:?}");
}

#[test]
fn a_tiny_retention_needs_a_unit() {
    let broker = Fixture::new().topic("t").broker();
    for command in ["topic create u -c retention.ms=30", "topic alter t --set retention.ms=30 --yes"] {
        assert!(broker.fails(command, 2).contains("write 30d for days, or 30ms"), "{command}");
    }

    broker.ok("topic alter t --set retention.ms=30ms");
    broker.input(broker.ok("topic export")).ok("topic apply - --check");
}

#[test]
fn weaker_validation_needs_confirmation() {
    let broker = Fixture::new().topic("t").broker();
    broker.ok("topic alter t --set schema.validation.value=id");
    broker.ok("topic alter t --set schema.validation.value=full");

    for change in ["--set schema.validation.value=id", "--unset schema.validation.value"] {
        let refusal = broker.fails(format!("topic alter t {change}"), 2);
        assert!(refusal.contains("accepts values that do not conform"), "{refusal}");
    }
    let refusal = broker.input("[[topic]]\nname = 't'").fails("topic apply -", 2);
    assert!(refusal.contains("accepts values that do not conform"), "{refusal}");
    assert_eq!(setting(&broker, "schema.validation.value"), "full");

    broker.ok("topic alter t --unset schema.validation.value --yes");
    broker.input("no schema\n").ok("produce t");
}

#[test]
fn a_file_that_lowers_a_limit_by_omitting_it_needs_confirmation() {
    let broker = Fixture::new().topic("t -c retention.ms=-1").broker();
    let file = |line: &str| broker.input(format!("[[topic]]\nname = 't'\n{line}"));
    let refusal = file("").fails("topic apply -", 2);
    assert!(refusal.contains("keeps records for 7 days, because the file omits"), "{refusal}");
    assert_eq!(setting(&broker, "retention.ms"), "-1");

    // A lower limit that is written down, and an omission that raises the limit, are harmless.
    file("retention.ms = '1d'").ok("topic apply -");
    file("").ok("topic apply -");
    assert_eq!(setting(&broker, "retention.ms"), "604800000");
}

#[test]
fn describe_trim_and_delete_name_the_readers() {
    let broker = with_readers("");
    let readers =
        json!([{"kind": "group", "name": "g", "lag": 6}, {"kind": "queue", "name": "q", "lag": 10}]);
    assert_eq!(topic(&broker)["readers"], readers);
    let groups = broker.json("group list --topic t")["groups"].take();
    assert!(groups[0]["name"] == "g" && groups[1].is_null(), "{groups}");
    assert!(broker.fails("group list --topic tt", 1).contains("does not exist"));

    let queue = |count| format!("queue q reads topic t: it loses {count} unfinished records");
    assert_eq!(broker.json("topic trim t --before-offset 4 --dry-run")["warnings"], json!([queue(4)]));
    let question = broker.fails("topic trim t --before-offset 7", 2);
    assert!(question.contains("it loses 3 unread records") && question.contains(&queue(7)), "{question}");

    let deleted = broker.run("topic delete t --yes");
    assert!(deleted.stderr.contains("group g reads topic t: it loses 6 unread records"), "{deleted:?}");
    assert!(deleted.stderr.contains(&queue(10)) && !deleted.stderr.contains("elsewhere"), "{deleted:?}");
}

#[test]
fn readers_that_a_user_may_not_describe_are_not_revealed() {
    let broker = Fixture::new().secured().topic("t").broker();
    broker.input("x\n").ok("produce t");
    broker.ok("consume t -g secret -n 1");
    broker.ok("consume t -g mine -n 1");
    broker.input("the-password-of-app").ok("user create app --password-stdin");
    broker.ok("access allow app describe t");
    broker.ok("access allow app describe --group mine");

    let app = as_user(&broker, "app", "the-password-of-app");
    assert_eq!(
        app.json("topic describe t")["topics"][0]["readers"],
        json!([{"kind": "group", "name": "mine", "lag": 0}])
    );
    assert!(app.fails("topic export", 1).contains("describe-configs"));
}

#[test]
fn trim_all_deletes_records_with_future_timestamps() {
    let broker = Fixture::new().topic("t -c message.timestamp.after.max.ms=36500d").broker();
    broker.input("4000000000000 x\n").ok(["produce", "t", "-f", "%d %v\n"]);
    assert!(broker.run("topic alter t --set retention.ms=30s --dry-run").stderr.contains("loses about 1 of"));
    let by_time = broker.run("topic trim t --before-time now --yes");
    assert!(by_time.code == 0 && by_time.stderr.contains("--all"), "{by_time:?}");
    assert_eq!(topic(&broker)["records"], 1);

    broker.ok("topic trim t --all --yes");
    assert_eq!(topic(&broker)["records"], 0);
}

#[test]
fn a_confirmation_covers_neither_later_records_nor_a_new_topic() {
    let broker = Fixture::new().topic("t").broker();
    let produce = || drop(broker.input("x\n").ok("produce t"));
    produce();
    assert_eq!(confirm_after(&broker, "topic trim t --all", produce), 0);
    assert_eq!(topic(&broker)["partitions"][0]["log_start"], 1);

    for command in ["topic trim t --all", "topic alter t --set retention.ms=1ms", "topic delete t"] {
        let recreate = || {
            broker.ok("topic delete t --yes");
            broker.ok("topic create t");
            produce();
        };
        assert_eq!(confirm_after(&broker, command, recreate), 1, "{command}");
        assert_eq!(topic(&broker)["records"], 1);
    }
}

#[test]
fn a_confirmation_does_not_cover_a_loss_that_has_grown() {
    let broker = with_readers("");
    let produce = || drop(broker.input("x\n".repeat(5000)).ok("produce t"));
    assert_eq!(confirm_after(&broker, "topic alter t --set retention.ms=6m", produce), 1);
    assert_eq!(setting(&broker, "retention.ms"), "604800000");
    assert!(
        broker.run("topic trim t --before-time 2100-01-01 --dry-run").stderr.contains("is in the future")
    );
}

#[test]
fn a_confirmation_does_not_cover_what_was_added_or_replaced_meanwhile() {
    let broker = with_readers("");
    let register = |schema: &str| drop(broker.input(schema).ok("schema register s -"));
    register(r#""int""#);
    let commit = || drop(broker.ok("consume other -g g -n 1"));
    let recreate = || {
        broker.ok("queue delete q --yes");
        broker.ok("queue create q --topic other");
    };

    assert_eq!(confirm_after(&broker, "group delete g", commit), 1);
    assert_eq!(confirm_after(&broker, "queue delete q", recreate), 1);
    assert_eq!(confirm_after(&broker, "schema delete s", || register(r#""long""#)), 1);
    for command in ["group delete-offsets g --topic t", "group delete g", "queue delete q", "schema delete s"]
    {
        assert_eq!(answer(&broker, command, "y"), 0, "{command}");
    }
}

#[test]
fn queues_that_write_to_a_topic_are_named() {
    let broker = Fixture::new().broker();
    broker.ok("queue create timer --topic later --forward-to due");
    broker.input("x\n").ok("produce timer.dead");
    assert!(broker.run("topic trim timer.dead --all --dry-run").stderr.contains("cannot be redriven"));
    assert!(broker.run("topic delete due --dry-run").stderr.contains("queue timer forwards to topic due"));
}
