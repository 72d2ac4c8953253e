//! Releases that support different command levels, and the content of the first level.

use super::*;
use crate::catalog::SnapshotError;
use crate::{FLOOR_LEVEL, LEVEL};

/// Commands as release 3830496 wrote them, each with the checksum of the snapshot after it.
const RECORDED: &str = include_str!("first_level.txt");

/// A level that this release does not support.
const NEXT: u32 = LEVEL + 1;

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
        // The first two bytes have the level.
        assert_eq!(command.encode()[2..], bytes[2..], "line {}: {command:?}", at + 1);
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
fn an_old_founding_reaches_the_floor_only_if_every_founder_supports_it() {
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
fn the_floor_leaves_out_absent_brokers_and_keeps_the_mode_of_the_balancer() {
    let mut control = founded(&[3, LEVEL]);
    assert!(!control.catalog.has_floor());
    assert_eq!(control.ask(Request::RaiseFloor), (Reply::Done(Ok(())), vec![Delta::LevelInUse(FLOOR_LEVEL)]));
    assert_eq!(control.ask_in_vain(Request::RaiseFloor), Reply::Done(Ok(())));
    assert_eq!(control.catalog.balancer().mode, crate::BalancerMode::Manual);

    assert!(matches!(control.ask_in_vain(Request::RegisterNode(known(3, 3))), Reply::Done(Err(_))));
    assert!(matches!(control.ask(Request::RegisterNode(known(3, LEVEL))).0, Reply::RegisterNode(_)));
    assert_eq!(control.catalog.balancer().mode, crate::BalancerMode::Manual);
}
