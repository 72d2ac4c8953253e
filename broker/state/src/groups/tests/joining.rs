//! Members join, leave and replace each other, and partitions follow.

use super::*;

/// How many partitions each of these members may work on.
fn counts<const N: usize>(all: &Coordinator, members: [&str; N]) -> [usize; N] {
    members.map(|member| all.has(member).len())
}

#[test]
fn the_first_member_gets_everything_at_once() {
    let mut all = Coordinator::with_topics(&[3, 2]);
    let view = all.beat(join("a", &["t1", "t2", "nobody"]));
    let partitions: Vec<_> = view.partitions.iter().map(|(partition, _)| *partition).collect();
    assert_eq!(partitions, [part(1, 0), part(1, 1), part(1, 2), part(2, 0), part(2, 1)]);
    assert_eq!((view.epoch, view.heartbeat_ms), (1, 3_000));
    let asks = Beat { session_timeout_ms: Some(6_000), ..beat("a", 1) };
    assert_eq!(all.beat(asks).heartbeat_ms, 2_000);
}

#[test]
fn a_partition_is_given_only_after_its_owner_let_it_go() {
    let mut all = Coordinator::with_topics(&[4]);
    all.beat(join("a", &["t1"]));
    assert_eq!(all.beat(join("b", &["t1"])).partitions, []);
    assert_eq!((all.view("a").epoch, all.has("a").len()), (2, 2));
    let everything = Some((0..4).map(|at| part(1, at)).collect::<Vec<_>>());
    // It has not seen the new view, has not released the partition, or does not say what it has.
    all.beat(Beat { owned: everything.clone(), ..beat("a", 1) });
    all.beat(Beat { owned: Some(Vec::new()), ..beat("a", 1) });
    all.beat(Beat { owned: everything, ..beat("a", 2) });
    all.beat(beat("a", 2));
    assert_eq!(all.has("b"), []);
    all.ack("a");
    assert_eq!(counts(&all, ["a", "b"]), [2, 2]);
    assert_eq!((all.view("a").epoch, all.view("b").epoch), (2, 3));
}

#[test]
fn who_leaves_or_expires_leaves_everything_to_the_others() {
    let mut all = Coordinator::with_topics(&[6]);
    ["a", "b", "c"].iter().for_each(|member| drop(all.beat(join(member, &["t1"]))));
    all.settle();
    assert_eq!(counts(&all, ["a", "b", "c"]), [2, 2, 2]);
    all.leave("c", false);
    assert_eq!(counts(&all, ["a", "b"]), [3, 3]);
    all.expire("b");
    assert_eq!(all.has("a").len(), 6);
}

#[test]
fn an_expiry_that_comes_late_changes_nothing() {
    let mut all = Coordinator::with_topics(&[4]);
    all.beat(join("a", &["t1"]));
    let Membership { since, .. } = all.groups.membership(&name("g"), "a").unwrap();
    all.beat(join("a", &["t1"]));
    all.beat(join("b", &["t1"]));
    let held = all.groups.membership(&name("g"), "a").unwrap();
    let expire = |since, releasing_since| {
        vec![GroupCommand::Expire { group: name("g"), member: "a".into(), since, releasing_since }]
    };
    all.apply(expire(since, None));
    assert_eq!(all.has("a").len(), 2, "an earlier membership's session ended");
    let late = expire(held.since, held.releasing_since);
    assert_eq!(held.releasing_since, Some(3));
    all.ack("a");
    all.apply(late.clone());
    assert_eq!(counts(&all, ["a", "b"]), [2, 2], "it has let go in time");
    all.beat(join("c", &["t1"]));
    let held = all.groups.members().find(|member| member.releasing_since.is_some()).unwrap();
    let expire = |releasing_since| {
        let (group, member, since) = (name("g"), Arc::clone(&held.member), held.since);
        vec![GroupCommand::Expire { group, member, since, releasing_since }]
    };
    all.apply(expire(Some(4)));
    assert!(all.groups.membership(&name("g"), &held.member).is_some(), "what it is to let go is newer");
    all.apply(expire(held.releasing_since));
    assert!(all.groups.membership(&name("g"), &held.member).is_none(), "it never let go");
}

#[test]
fn a_member_that_joins_anew_keeps_its_partitions_and_old_words_count_no_more() {
    let mut all = Coordinator::with_topics(&[4]);
    let first = all.beat(join("a", &["t1"]));
    all.beat(join("b", &["t1"]));
    let again = all.beat(join("a", &["t1"]));
    assert_eq!((again.epoch, again.partitions.len()), (3, 2));
    for epoch in [first.epoch, 2] {
        let refusal = all.ask_in_vain(GroupRequest::Beat(Beat { owned: Some(vec![]), ..beat("a", epoch) }));
        assert_eq!(refusal, GroupRefusal::FencedEpoch { member: "a".into(), sent: epoch, current: 3 });
        let refusal = all.commit(Some(("a", epoch)), vec![new_offset(part(1, 0), 1)]).unwrap_err();
        assert!(matches!(refusal, GroupRefusal::FencedEpoch { .. }), "{refusal}");
    }
    // The earlier membership had to release this partition, and the new one never had it: its first heartbeat frees it.
    assert_eq!(all.has("b"), []);
    all.beat(beat("a", 3));
    assert_eq!(counts(&all, ["a", "b"]), [2, 2]);
}

fn instance(member: &str, instance: &str) -> Beat {
    Beat { instance: Some(instance.into()), ..join(member, &["t1"]) }
}

#[test]
fn a_restart_with_an_instance_id_moves_nothing() {
    let mut all = Coordinator::with_topics(&[5]);
    all.beat(instance("a1", "a"));
    all.beat(instance("b1", "b"));
    all.settle();
    let (had, others) = (all.has("a1"), all.view("b1"));
    let view = all.beat(instance("a2", "a"));
    assert_eq!(all.has("a2"), had);
    assert_eq!(all.view("b1"), others);
    // The replaced process gets an error, whatever it sends.
    let fenced = GroupRefusal::FencedInstance { group: "g".into(), instance: "a".into() };
    let late = Beat { owned: Some(Vec::new()), ..beat("a1", view.epoch - 1) };
    assert_eq!(all.ask_in_vain(GroupRequest::Beat(late)), fenced);
    assert_eq!(all.ask_in_vain(GroupRequest::Beat(Beat { epoch: 1, ..instance("a1", "a") })), fenced);
    assert_eq!(all.commit(Some(("a1", 1)), vec![new_offset(had[0], 1)]), Err(fenced.clone()));
    let watch = GroupRequest::Watch { group: name("g"), member: "a1".into(), epoch: 1 };
    assert_eq!(all.ask_in_vain(watch), fenced);
}

#[test]
fn who_leaves_to_return_finds_everything_as_it_was() {
    let mut all = Coordinator::with_topics(&[6]);
    all.beat(instance("a1", "a"));
    all.beat(instance("b1", "b"));
    all.settle();
    let had = all.has("a1");
    all.leave("a1", true);
    assert!(all.groups.membership(&name("g"), "a1").unwrap().away);
    assert!(matches!(all.ask_in_vain(GroupRequest::Beat(beat("a1", 2))), GroupRefusal::UnknownMember { .. }));
    assert_eq!(all.has("b1").len(), 3);
    all.beat(instance("a2", "a"));
    assert_eq!(all.has("a2"), had);
    // Without an instance id, a returning member cannot be recognised.
    all.beat(join("c", &["t1"]));
    all.settle();
    all.leave("c", true);
    assert!(all.groups.membership(&name("g"), "c").is_none());
}

#[test]
fn who_is_away_is_not_waited_for() {
    let mut all = Coordinator::with_topics(&[6]);
    all.beat(instance("a1", "a"));
    all.leave("a1", true);
    assert_eq!(all.beat(join("b", &["t1"])).partitions.len(), 3);
    all.expire("a1");
    assert_eq!(all.has("b").len(), 6);
}

#[test]
fn the_assignor_is_what_most_members_ask_for() {
    let mut all = Coordinator::with_topics(&[4]);
    let asks = |member, assignor| Beat { assignor, ..join(member, &["t1"]) };
    let of_group = |all: &Coordinator| all.groups.describe(&name("g")).unwrap().assignor;
    all.beat(asks("a", None));
    assert_eq!(of_group(&all), "sticky");
    all.beat(asks("b", Some(Assignor::Range)));
    assert_eq!(of_group(&all), "range");
    all.beat(asks("c", Some(Assignor::Uniform)));
    assert_eq!(of_group(&all), "uniform");
    all.beat(asks("d", Some(Assignor::Range)));
    assert_eq!(of_group(&all), "range");
    all.settle();
    assert_eq!(["a", "b", "c", "d"].map(|member| all.has(member)), [0, 1, 2, 3].map(|at| vec![part(1, at)]));
}

#[test]
fn no_epoch_comes_again_under_a_name() {
    let mut all = Coordinator::with_topics(&[2]);
    all.beat(join("a", &["t1"]));
    all.beat(join("a", &["t1"]));
    all.leave("a", false);
    assert_eq!(all.groups.list(), []);
    assert_eq!(all.beat(join("a", &["t1"])).epoch, 4);
}

#[test]
fn partitions_go_to_members_in_the_rack_of_their_leaders() {
    let racks = [Some("x"), Some("y"), Some("z")];
    let mut all = Coordinator::with_racks(&racks, &[9]);
    for (member, rack) in [("a", "z"), ("b", "x"), ("c", "y")] {
        all.beat(Beat { rack: Some(rack.into()), subscription: topics(&["later"]), ..beat(member, 0) });
    }
    let round = ["a", "b", "c"].map(|member| {
        let epoch = all.view(member).epoch;
        match all.plan(GroupRequest::Beat(Beat { subscription: topics(&["t1"]), ..beat(member, epoch) })) {
            GroupPlan::Propose(command) => command,
            GroupPlan::Answer(answer) => panic!("{answer:?}"),
        }
    });
    all.apply(round.into());
    assert_eq!(all.has("a"), [part(1, 2), part(1, 5), part(1, 8)]);
    assert_eq!(all.has("b"), [part(1, 0), part(1, 3), part(1, 6)]);
}
