//! Releases that support different command levels, and the content of the first level.

use super::*;
use crate::catalog::SnapshotError;
use crate::command::CommandError;
use crate::{ConfigValue, LEVEL};

/// Commands as release 3830496 wrote them, each with the checksum of the snapshot after it.
const RECORDED: &str = include_str!("first_level.txt");

/// A level that this release does not support, and a value that needs it; in tests only.
const NEXT: u32 = LEVEL + 1;
const LATER: (&str, &str) = ("segment.jitter.ms", "7");

/// Brokers that support these levels.
fn brokers(levels: &[u32]) -> Control {
    let mut control = Control::with_brokers(0);
    for (at, level) in (1..).zip(levels) {
        control.catalog.apply(Command::RegisterNode(known(at, *level)));
    }
    control
}

fn known(uuid: u128, level: u32) -> NewMember {
    NewMember { level, ..said(uuid, &format!("host{uuid}:7171")) }
}

#[test]
fn what_the_first_release_wrote_is_read_and_written_alike_and_does_the_same() {
    let mut catalog = Catalog::default();
    for (at, line) in RECORDED.lines().enumerate() {
        let (bytes, checksum) = line.split_once(' ').unwrap();
        let bytes = hex::decode(bytes).unwrap();
        let command = Command::decode(&bytes).unwrap();
        assert_eq!(command.encode(), bytes, "line {}: {command:?}", at + 1);
        catalog.apply(command.clone());
        let snapshot = catalog.snapshot();
        assert_eq!(format!("{:08x}", crc32fast::hash(&snapshot)), checksum, "line {}: {command:?}", at + 1);
        assert_eq!(Catalog::restore(&snapshot).as_ref(), Ok(&catalog));
    }
}

#[test]
fn a_level_is_used_when_all_know_it_and_who_does_not_is_kept_out_from_then_on() {
    let mut control = brokers(&[NEXT, LEVEL, NEXT]);
    let use_level = |control: &mut Control, level| control.catalog.apply(Command::UseLevel(level)).1;
    assert_eq!(use_level(&mut control, NEXT), [], "node 2 does not know it");
    control.catalog.apply(Command::RegisterNode(known(2, NEXT)));
    assert_eq!((control.catalog.level(), control.catalog.level_in_use()), (NEXT, 1));
    // A broker can be downgraded as long as no command has used the new level.
    control.catalog.apply(Command::RegisterNode(known(2, LEVEL)));
    control.catalog.apply(Command::RegisterNode(known(2, NEXT)));
    assert_eq!(use_level(&mut control, NEXT), [Delta::LevelInUse(NEXT)]);
    assert_eq!(use_level(&mut control, LEVEL), [], "it never falls");

    let before = control.catalog.clone();
    for uuid in [2, 9] {
        let planned = control.plan(Request::RegisterNode(known(uuid, LEVEL)));
        let applied = control.catalog.apply(Command::RegisterNode(known(uuid, LEVEL))).0;
        assert_eq!(planned, Plan::Answer(applied.clone()));
        let Reply::Done(Err(refusal)) = applied else { panic!("{applied:?}") };
        assert!(refusal.to_string().contains("install the release that the other brokers run"), "{refusal}");
    }
    assert_eq!(control.catalog, before);
    assert_eq!(control.catalog.snapshot()[..2], [8, NEXT as u8]);
    assert_eq!(Catalog::restore(&control.catalog.snapshot()), Err(SnapshotError::Version { found: NEXT }));
}

#[test]
fn what_some_broker_does_not_know_is_refused_by_that_broker_s_name_and_the_rest_is_done() {
    let mut control = brokers(&[NEXT, LEVEL, NEXT]);
    let later =
        |control: &mut Control, name| NewTopic { configs: configs(&[LATER]), ..control.new_topic(name) };
    let topics = vec![later(&mut control, "a"), control.new_topic("b")];
    let replies = created(control.ask(create(topics)).0);
    let refusal = replies[0].clone().unwrap_err();
    assert_eq!(refusal, Refusal::OldBroker { node: NodeId(2) });
    assert!(replies[1].is_ok());
    let Reply::AlterTopics(altered) = control.ask_in_vain(alter("b", &[LATER], &[])) else { panic!() };
    assert_eq!(altered[0].1, Err(refusal));

    control.catalog.apply(Command::RegisterNode(known(2, NEXT)));
    let topics = vec![later(&mut control, "a")];
    let Plan::Propose { command, .. } = control.plan(create(topics)) else { panic!("it is refused") };
    assert_eq!((command.level(), &command.encode()[..2]), (NEXT, &[8, NEXT as u8][..]));
    assert_eq!(Command::decode(&command.encode()), Err(CommandError::Level { found: NEXT }));
}

#[test]
fn a_broker_s_default_that_another_one_does_not_know_is_left_out_until_all_do() {
    let mut control = brokers(&[NEXT, LEVEL]);
    control.defaults = TopicDefaults::new(&configs(&[LATER])).unwrap();
    let written = |control: &mut Control| -> Option<ConfigValue> {
        let topics = vec![control.new_topic("a")];
        let Plan::Propose { command, .. } = control.plan(create(topics)) else { panic!("it is refused") };
        let Command::CreateTopics { topics, .. } = command else { panic!("{command:?}") };
        topics[0].values.get(LATER.0).cloned()
    };
    assert_eq!(written(&mut control), None);
    control.catalog.apply(Command::RegisterNode(known(2, NEXT)));
    assert_eq!(written(&mut control).map(|value| value.value).as_deref(), Some(LATER.1));
}

#[test]
fn a_founder_is_not_called_old_before_it_announces_its_level() {
    let founder = |address: &str| NewMember { address: address.to_owned(), ..known(1, 1) };
    let mut catalog = Catalog::default();
    catalog.apply(Command::Found { members: vec![founder("")] });
    assert_eq!(catalog.check_level(2), Err(Refusal::LevelRises));
    catalog.apply(Command::RegisterNode(founder("h:7171")));
    assert_eq!(catalog.check_level(2), Err(Refusal::OldBroker { node: NodeId(1) }));
}

/// A cluster of three, whose first founders have announced these levels.
fn founded(levels: &[u32]) -> Control {
    let silent = |uuid| NewMember { address: String::new(), ..known(uuid, 1) };
    let mut control = Control::with_brokers(0);
    control.catalog.apply(Command::Found { members: vec![known(1, levels[0]), silent(2), silent(3)] });
    for (uuid, level) in (2..).zip(&levels[1..]) {
        control.ask(Request::RegisterNode(known(uuid, *level)));
    }
    control
}

#[test]
fn a_new_cluster_starts_at_the_newest_level_only_if_every_founder_supports_it() {
    assert_eq!(founded(&[LEVEL, LEVEL, LEVEL]).catalog.level_in_use(), LEVEL);
    assert_eq!(founded(&[LEVEL, LEVEL]).catalog.level_in_use(), 1, "the third is not known");
    for levels in [[3, LEVEL, LEVEL], [LEVEL, 3, LEVEL], [LEVEL, LEVEL, 3], [3, 3, 3]] {
        assert_eq!(founded(&levels).catalog.level_in_use(), 1, "{levels:?}");
    }
}

#[test]
fn an_upgraded_cluster_activates_the_newest_level_only_on_request() {
    let mut control = founded(&[3, 3, 3]);
    for uuid in 1..=3 {
        let old = Refusal::OldBroker { node: NodeId(uuid as i32) };
        assert_eq!(control.ask_in_vain(Request::UseLevel(LEVEL)), Reply::Done(Err(old.clone())));
        assert_eq!(control.catalog.apply(Command::UseLevel(LEVEL)), (Reply::Done(Err(old)), Vec::new()));
        control.ask(Request::RegisterNode(known(uuid, LEVEL)));
    }
    control.ask(Request::RegisterNode(known(4, LEVEL)));
    control.catalog.apply(Command::Found { members: vec![known(1, LEVEL)] });
    assert_eq!(control.catalog.level_in_use(), 1);
    assert_eq!(control.ask(Request::UseLevel(LEVEL)), (Reply::Done(Ok(())), vec![Delta::LevelInUse(LEVEL)]));
    assert_eq!(control.ask_in_vain(Request::UseLevel(LEVEL)), Reply::Done(Ok(())));
}

#[test]
fn a_request_waits_for_a_silent_founder_if_one_of_its_topics_needs_a_level() {
    let compact = [("cleanup.policy", "compact")];
    for (second, waits) in [(LEVEL, true), (2, false)] {
        let mut control = founded(&[LEVEL, second]);
        let plain = control.new_topic("plain");
        let compacted = NewTopic { configs: configs(&compact), ..control.new_topic("compacted") };
        assert!(!control.plan(create(vec![plain.clone()])).awaits_level());
        assert_eq!(control.plan(create(vec![plain.clone(), compacted])).awaits_level(), waits);
        control.ask(create(vec![plain]));
        assert_eq!(control.plan(alter("plain", &compact, &[])).awaits_level(), waits);
    }
}
