//! Subscriptions follow topics that are created, grown and deleted.

use caudal_broker_base::rights::{Operation, Right, UserId};

use super::*;
use crate::{AccessChange, Rule};

fn matching(member: &str, pattern: &str) -> Beat {
    let subscription = Subscription { pattern: Some(pattern.into()), ..Subscription::default() };
    Beat { subscription: Some(subscription), ..beat(member, 0) }
}

#[test]
fn new_topics_and_partitions_are_shared_out() {
    let mut all = Coordinator::with_topics(&[1]);
    all.beat(join("a", &["t1", "t2"]));
    all.create(2, 2);
    all.look();
    assert_eq!(all.has("a"), [part(1, 0), part(2, 0), part(2, 1)]);
    all.grow(1, 1);
    all.look();
    assert_eq!(all.has("a"), [part(1, 0), part(1, 1), part(2, 0), part(2, 1)]);
}

#[test]
fn a_pattern_matches_whole_names() {
    let mut all = Coordinator::with_topics(&[1; 12]);
    let mut has = |pattern| {
        all.beat(matching("a", pattern));
        all.has("a").iter().map(|partition| partition.topic.0.as_u128() - 0x7000).collect::<Vec<_>>()
    };
    assert_eq!(has("t1"), [1]);
    assert_eq!(has("t|t1|2"), [1]);
    assert_eq!(has(r"t1\d+"), [10, 11, 12]);
    assert_eq!(has(r"(?i)T[2-4]"), [2, 3, 4]);
    assert_eq!(has(""), []);
    all.create(13, 1);
    all.beat(matching("a", "t1.*"));
    all.create(14, 1);
    all.look();
    assert_eq!(all.has("a").len(), 6);
}

#[test]
fn a_deleted_topic_takes_its_offsets_and_is_nobodys() {
    let mut all = Coordinator::with_topics(&[2, 2]);
    all.beat(join("a", &["t1", "t2"]));
    all.beat(join("b", &["t1"]));
    let offsets = vec![new_offset(part(1, 0), 5), new_offset(part(2, 0), 6)];
    all.commit(Some(("a", 1)), offsets).unwrap();
    all.drop_topic(1);
    all.create(3, 1);
    all.look();
    assert_eq!((all.has("a"), all.has("b")), (vec![part(2, 0), part(2, 1)], vec![]));
    assert_eq!((all.committed(part(1, 0)), all.committed(part(2, 0))), (None, Some(6)));
    let told = all.groups.describe(&name("g")).unwrap();
    assert!(told.summary.state == GroupState::Stable && told.unassigned.is_empty(), "{told:?}");
}

#[test]
fn offsets_of_deleted_topics_go_also_where_nobody_is() {
    let mut all = Coordinator::with_topics(&[1, 1]);
    all.commit(None, vec![new_offset(part(1, 0), 5), new_offset(part(2, 0), 6)]).unwrap();
    all.drop_topic(1);
    all.look();
    assert_eq!((all.committed(part(1, 0)), all.committed(part(2, 0))), (None, Some(6)));
    all.drop_topic(2);
    all.look();
    assert_eq!(all.groups.list(), []);
}

#[test]
fn a_coordinator_that_is_behind_takes_nothing_away() {
    let mut all = Coordinator::with_topics(&[1]);
    let old = all.catalog.clone();
    all.beat(matching("a", "t.*"));
    all.create(2, 2);
    all.grow(1, 1);
    all.look();
    let has = all.has("a");
    assert_eq!(has.len(), 4);
    let new = std::mem::replace(&mut all.catalog, old);
    all.look();
    all.beat(matching("a", "t.*"));
    all.beat(join("b", &["t1"]));
    all.settle();
    assert_eq!(all.has("a").len() + all.has("b").len(), 4);
    all.catalog = new;
    all.look();
    all.settle();
    assert_eq!(all.has("a").len() + all.has("b").len(), 4);
}

#[test]
fn what_was_understood_by_an_older_catalog_is_looked_at_again() {
    let mut all = Coordinator::with_topics(&[1]);
    let GroupPlan::Propose(late) = all.plan(GroupRequest::Beat(matching("a", "t.*"))) else { panic!() };
    all.create(2, 2);
    all.look();
    all.apply(vec![late]);
    assert_eq!(all.has("a").len(), 1);
    all.look();
    assert_eq!(all.has("a").len(), 3);
}

#[test]
fn a_subscription_whose_meaning_was_forgotten_is_understood_again() {
    let mut all = Coordinator::with_topics(&[1]);
    all.beat(join("a", &["t1"]));
    // The group knew the subscription when this was planned, and has forgotten it when it is applied.
    let GroupPlan::Propose(late) = all.plan(GroupRequest::Beat(join("b", &["t1"]))) else { panic!() };
    all.look();
    all.leave("a", false);
    all.apply(vec![late]);
    assert_eq!(all.has("b"), []);
    all.look();
    assert_eq!(all.has("b"), [part(1, 0)]);
}

#[test]
fn nothing_is_looked_at_twice_and_not_everything_at_once() {
    let mut all = Coordinator::with_topics(&[1]);
    for at in 0..12_000 {
        let group = name(&format!("g{at}"));
        all.groups.apply(GroupRound {
            time_ms: 0,
            commands: vec![GroupCommand::Seek { group, offsets: vec![new_offset(part(1, 0), at)] }],
        });
    }
    all.drop_topic(1);
    let mut found = Vec::new();
    let context = GroupsContext { topics: &all.catalog, now_ms: 0 };
    let mut calls = 0;
    while found.len() < 12_000 {
        let commands = all.groups.outdated(&context, Some(i64::MAX));
        assert!(!commands.is_empty() && commands.len() < 6_000, "{} commands in one call", commands.len());
        found.extend(commands);
        calls += 1;
    }
    assert!(calls > 2 && all.groups.outdated(&context, Some(i64::MAX)).is_empty());
    all.groups.apply(GroupRound { time_ms: 0, commands: found });
    assert_eq!((all.groups.list().len(), all.groups.bytes), (0, 0));
}

#[test]
fn a_full_group_leaves_new_topics_alone_until_there_is_room() {
    let mut all = Coordinator::with_racks(&[None, None], &[10_000, 9_999]);
    all.beat(matching("a", "t.*"));
    all.create(3, 2);
    all.create(4, 1);
    all.look();
    let topics = |all: &Coordinator| all.has("a").iter().map(|at| at.topic).collect::<BTreeSet<_>>();
    assert_eq!((all.has("a").len(), topics(&all)), (20_000, [topic(1), topic(2), topic(4)].into()));
    all.drop_topic(2);
    all.look();
    assert_eq!(topics(&all), [topic(1), topic(3), topic(4)].into());
}

#[test]
fn a_pattern_follows_what_its_user_may_read() {
    let mut all = Coordinator::with_topics(&[1, 1, 1]);
    let change = |all: &mut Coordinator, change| drop(all.catalog.apply(Command::Access(Box::new(change))));
    let host = [127, 0, 0, 7].into();
    let read = |topic| {
        vec![Rule { host: Some(host), ..Rule::allowing("ann", Right::topic(Operation::Read, topic)) }]
    };
    let (id, (salt_key, nothing)) = (UserId(1), Default::default());
    change(&mut all, AccessChange::CreateUser { name: "ann".into(), id, salt_key, change: nothing });
    change(&mut all, AccessChange::AlterRules { remove: Vec::new(), add: read("t1") });
    let subscription =
        Subscription { pattern: Some(".*".into()), reader: Some((id, host)), ..Subscription::default() };
    all.beat(Beat { subscription: Some(subscription), ..beat("a", 0) });
    assert_eq!(all.has("a"), [part(1, 0)]);
    change(&mut all, AccessChange::AlterRules { remove: read("t1"), add: read("t3") });
    all.look();
    all.settle();
    assert_eq!(all.has("a"), [part(3, 0)]);
}
