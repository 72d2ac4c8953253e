//! The scan ends when the applied state matches the catalog, and no earlier.

use super::*;
use crate::limits::GROUP_RESCAN_TICKS;

/// What the coordinator proposes within this many ticks. Nothing is applied.
fn proposals(all: &mut Coordinator, ticks: u32) -> Vec<GroupCommand> {
    let context = GroupsContext { topics: &all.catalog, now_ms: all.now_ms };
    let mut commands = Vec::new();
    for _ in 0..ticks {
        commands.extend(all.groups.outdated(&context, Some(i64::MAX)));
    }
    commands
}

#[test]
fn a_change_is_proposed_at_intervals_until_it_is_applied() {
    let mut all = Coordinator::with_topics(&[1]);
    all.beat(join("a", &["t1"]));
    let old_catalog = all.catalog.clone();
    all.grow(1, 1);
    let commands = proposals(&mut all, 3 * GROUP_RESCAN_TICKS);
    assert_eq!(commands.len(), 3);
    all.apply(commands);
    assert_eq!(all.has("a").len(), 2);
    assert!(proposals(&mut all, 3 * GROUP_RESCAN_TICKS).is_empty());

    all.catalog = old_catalog;
    assert!(proposals(&mut all, 1).is_empty(), "a command without an effect would be repeated forever");
}

#[test]
fn a_change_from_a_coordinator_with_an_older_catalog_is_checked_again() {
    let mut all = Coordinator::with_topics(&[1]);
    all.beat(join("a", &["t1", "t2"]));
    all.create(2, 1);
    let late = proposals(&mut all, 1);
    all.drop_topic(2);
    assert!(proposals(&mut all, 1).is_empty());
    all.apply(late);
    assert_eq!(all.has("a").len(), 2);
    all.look();
    assert_eq!(all.has("a"), [part(1, 0)]);
}

#[test]
fn groups_that_are_created_during_a_pass_do_not_displace_others() {
    let mut all = Coordinator::with_topics(&[1]);
    let create_groups = |all: &mut Coordinator, numbers: std::ops::Range<u32>| {
        let mut commands = Vec::new();
        for number in numbers {
            let group = name(&format!("a{number:04}"));
            commands.push(GroupCommand::Seek { group, offsets: vec![new_offset(part(1, 0), 0)] });
        }
        all.groups.apply(GroupRound { time_ms: all.now_ms, commands });
    };
    all.beat(join("a", &["t1"]));
    create_groups(&mut all, 0..6000);
    all.grow(1, 1);
    assert!(proposals(&mut all, 1).is_empty(), "the pass has not reached the member's group");
    create_groups(&mut all, 6000..6001);
    assert_eq!(proposals(&mut all, 2).len(), 1);
}
