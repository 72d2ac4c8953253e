//! `group`, and `consume` with a group.

use caudal_harness::{Broker, Fixture, Process, Signal, wait};

use super::piped_to_head;

/// A broker that has a topic with three partitions, and this many records in each.
fn with_records(each: usize) -> Broker {
    let broker = Fixture::new().topic("t -p 3").broker();
    write(&broker, "old", each);
    broker
}

/// Writes this many records to each partition: `NAME PARTITION NUMBER`.
fn write(broker: &Broker, name: &str, each: usize) {
    let lines =
        (0..3).flat_map(|partition| (0..each).map(move |n| format!("{partition} {name} {partition} {n}\n")));
    broker.input(lines.collect::<String>()).ok(("produce t -f", [r"%p %v\n"]));
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

/// Starts a member that runs until it is stopped. Returns after the lines on stderr that show its assignment.
fn member(broker: &Broker) -> Process {
    let member = broker.spawn("consume t -g g -v");
    wait::until("the member has partitions", || {
        wait::that(member.stderr(), |text| text.lines().any(|line| line.starts_with("assigned: ")))
    });
    member
}

#[test]
fn a_group_goes_on_where_it_stopped() {
    let broker = with_records(5);
    let read = |more: &str| broker.ok(("consume t -g g -e", more));
    assert_eq!(read("-n 4").lines().count(), 4);
    let rest = read("");
    assert_eq!(rest.lines().count(), 11, "{rest}");
    assert_eq!(read("-o start"), "", "what is committed goes before an offset");
    write(&broker, "new", 1);
    assert_eq!(sorted(&read("")), ["new 0 0", "new 1 0", "new 2 0"]);

    let described = broker.json("group describe g");
    let group = &described["groups"][0];
    assert_eq!(
        (&group["state"], &group["lag_records"], &group["lag_ms"]),
        (&"empty".into(), &0.into(), &0.into())
    );
    let partitions = group["partitions"].as_array().unwrap();
    assert_eq!(partitions.len(), 3);
    assert!(partitions.iter().all(|p| p["committed"] == 6 && p["high_watermark"] == 6), "{partitions:?}");

    // Another group has its own offsets, and starts at the requested place.
    let other = broker.ok("consume t -g h -e -o -1");
    assert_eq!(sorted(&other), ["new 0 0", "new 1 0", "new 2 0"]);
    let pattern = broker.ok("consume [a-t] --regex -g i -e -o +5");
    assert_eq!(sorted(&pattern), ["new 0 0", "new 1 0", "new 2 0"]);
    let names = broker.json("group list")["groups"].clone();
    let names: Vec<_> = names.as_array().unwrap().iter().map(|group| group["name"].clone()).collect();
    assert_eq!(names, ["g", "h", "i"]);
}

#[test]
fn members_share_and_whoever_is_interrupted_leaves_at_once() {
    let broker = with_records(2);
    let first = member(&broker);
    let second = member(&broker);
    let members = broker.json("group describe g")["groups"][0]["members"].clone();
    assert_eq!(members.as_array().unwrap().len(), 2);

    for arguments in ["group seek g --to start --execute", "group delete g --yes"] {
        let refused = broker.run(arguments);
        assert_eq!(refused.code, 1, "{arguments:?}");
        let id = members[0]["member"].as_str().unwrap();
        assert!(refused.stderr.contains(id), "a member is named: {}", refused.stderr);
    }
    for child in [first, second] {
        child.signal(Signal::INT);
        assert_eq!(child.finish().code, 130);
    }
    let group = broker.json("group describe g")["groups"][0].clone();
    assert_eq!(
        (&group["state"], &group["lag_records"]),
        (&"empty".into(), &0.into()),
        "they left, and committed"
    );
}

#[test]
fn a_pattern_that_loses_a_topic_goes_on_with_the_others() {
    let broker = Fixture::new().topic("ev-a ev-b").broker();
    let child = broker.spawn("consume ev-.* --regex -g g");
    let mut lines = child.lines();
    broker.input("b\n").ok("produce ev-b");
    assert_eq!(lines.next().as_deref(), Some("b"));
    for round in ["1", "2"] {
        broker.ok("topic delete ev-b --yes");
        broker.input(round).ok("produce ev-a");
        assert_eq!(lines.next().as_deref(), Some(round));
        broker.ok("topic create ev-b");
        broker.input("again\n").ok("produce ev-b");
        assert_eq!(lines.next().as_deref(), Some("again"));
    }
    child.signal(Signal::INT);
    assert_eq!(child.finish().code, 130);
}

#[test]
fn what_nobody_read_is_not_committed() {
    let broker = Fixture::new().topic("t").broker();
    let lines: String = (0..50_000).map(|n| format!("a line of some length {n}\n")).collect();
    broker.input(&lines).ok("produce t");
    let (line, output) = piped_to_head(&broker, "consume t -g g -v");
    assert_eq!(line, "a line of some length 0\n");
    assert_eq!(output.code, 0, "a broken pipe is no error: {output:?}");
    let rest = broker.ok("consume t -g g -e");
    assert!(lines.ends_with(&rest) && rest.lines().count() > 40_000, "{} lines", rest.lines().count());
}

#[test]
fn committed_offsets_are_moved_and_forgotten() {
    let broker = with_records(10);
    broker.ok("consume t -g g -e");
    let moved = |arguments: &str| {
        let answer = broker.json(("group seek g", arguments));
        let places = answer["partitions"].as_array().unwrap().clone();
        (answer["dry_run"].clone(), places.iter().map(|p| p["after"].as_i64().unwrap()).collect::<Vec<_>>())
    };
    assert_eq!(moved("--to start"), (true.into(), vec![0, 0, 0]));
    assert_eq!(moved("--to -3 --topic t:1 --execute"), (false.into(), vec![7]));
    assert_eq!(moved("--to 500"), (true.into(), vec![10, 10, 10]), "the nearest there is");
    assert_eq!(moved("--to @2100-01-01"), (true.into(), vec![10, 10, 10]));
    let again = broker.ok("consume t -g g -e");
    assert_eq!(sorted(&again), ["old 1 7", "old 1 8", "old 1 9"]);

    let copied = broker.ok("group seek h --to-group g --execute");
    assert_eq!(copied.lines().count(), 4, "{copied}");
    assert_eq!(broker.ok("consume t -g h -e"), "");

    let asked = broker.input("y\n").run("group delete-offsets g --topic t:2");
    assert!(asked.code == 2 && asked.stderr.contains("--yes"), "nobody can be asked: {}", asked.stderr);
    let gone = broker.json("group delete-offsets g --topic t:2 --yes");
    assert_eq!((&gone["offsets"][0]["partition"], &gone["offsets"][0]["offset"]), (&2.into(), &10.into()));
    assert_eq!(broker.ok("consume t -g g -e").lines().count(), 10);

    let dry = broker.json("group delete g --dry-run");
    assert_eq!(dry["groups"][0]["offsets"], 3);
    assert_eq!(broker.run("group delete g nobody --yes").code, 4, "done in part");
    broker.fails("group describe g", 1);
}

#[test]
fn refusals_about_groups_say_what_to_do() {
    let broker = with_records(1);
    for (arguments, code, says) in [
        ("group describe nobody", 1, "nobody"),
        ("group explain nobody", 1, "nobody"),
        ("group delete nobody --yes", 1, "nobody"),
        ("group delete-offsets nobody --topic t --yes", 1, "nobody"),
        ("group seek g --to-group nobody", 1, "nobody"),
        ("group seek g --to start --topic nowhere", 1, "nowhere"),
        ("consume nowhere -g g", 1, "nowhere"),
        ("consume ( --regex -g g", 1, "("),
        ("consume t -g a\nb", 1, "control"),
        ("consume t -g g -o 5:10", 2, "-o start"),
        ("consume t -g g -p 1", 2, "--partition"),
        ("consume t --regex", 2, "--group"),
        ("group seek g", 2, "--to"),
        ("group seek g --to soon", 2, "@TIME"),
        ("group seek g --to start --to-group h", 2, "--to-group"),
        ("group delete-offsets g", 2, "--topic"),
    ] {
        let ran = broker.run(arguments.split(' ').collect::<Vec<_>>());
        assert_eq!((ran.code, ran.stderr.lines().count()), (code, 1), "{arguments:?}: {}", ran.stderr);
        assert!(
            ran.stderr.starts_with("error: ") && ran.stderr.contains(says),
            "{arguments:?}: {}",
            ran.stderr
        );
    }
}
