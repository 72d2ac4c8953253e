//! Encoding of rounds, and applying a round as one change.

use prost::Message;

use super::*;
use crate::LEVEL;
use crate::level::fields::Fields;

/// An update with every field set.
fn full_update(wanted: Arc<Subscription>, resolution: &Resolution) -> MemberUpdate {
    MemberUpdate {
        group: name("g"),
        member: "m".into(),
        epoch: 3,
        instance: Some("i".into()),
        rack: Some("r".into()),
        client: "c".into(),
        host: "h".into(),
        subscription: Some(wanted),
        resolution: Some(resolution.clone()),
        assignor: Some(Assignor::Range),
        released: vec![part(1, 0), part(2, 5), part(1, 1)],
        session_timeout_ms: Some(6_000),
        rebalance_timeout_ms: Some(7_000),
        classic: false,
    }
}

fn one_of_each() -> Vec<GroupCommand> {
    let wanted = Arc::new(Subscription { pattern: Some("x.*".into()), ..topics(&["t1", "t2"]).unwrap() });
    let racks = vec![Some("r".into()), None, Some("q".into())];
    let shape = TopicShape { partitions: 3, racks };
    let resolution = Resolution {
        revision: 9,
        topics: vec![ResolvedTopic { id: topic(1), shape }],
        subscriptions: vec![(Arc::clone(&wanted), vec![topic(1), topic(2)])],
    };
    let offsets = vec![
        new_offset(part(1, 2), 5),
        NewOffset { metadata: "m".into(), leader_epoch: 7, ..new_offset(part(1, 0), 6) },
        new_offset(part(2, 0), 0),
        new_offset(part(1, 1), i64::MAX),
    ];
    let update = full_update(wanted, &resolution);
    let silent = MemberUpdate {
        instance: None,
        rack: None,
        subscription: None,
        resolution: None,
        assignor: None,
        released: Vec::new(),
        session_timeout_ms: None,
        rebalance_timeout_ms: None,
        ..update.clone()
    };
    let (group, member): (_, Arc<str>) = (name("g"), "m".into());
    let expire = |releasing_since| {
        let (group, member) = (name("g"), Arc::from("m"));
        GroupCommand::Expire { group, member, since: 4, releasing_since }
    };
    let commit = |member| Commit { group: name("g"), member, offsets: offsets.clone() };
    let converted = ConvertedMember { member: "m".into(), subscription: 0, partitions: vec![part(1, 0)] };
    vec![
        GroupCommand::Beat(Box::new(MemberUpdate { classic: true, ..update.clone() })),
        GroupCommand::Convert {
            group: name("g"),
            epoch: 4,
            resolution: resolution.clone(),
            members: vec![converted],
        },
        GroupCommand::Beat(Box::new(update)),
        GroupCommand::Beat(Box::new(silent)),
        GroupCommand::Leave { group: group.clone(), member: Arc::clone(&member), returns: true },
        expire(None),
        expire(Some(5)),
        GroupCommand::Commit(commit(Some((member, 3)))),
        GroupCommand::Commit(commit(None)),
        GroupCommand::Seek { group: group.clone(), offsets: offsets.clone() },
        GroupCommand::Import { group: group.clone(), offsets: offsets.clone() },
        GroupCommand::Delete { group: group.clone() },
        GroupCommand::DeleteOffsets { group: group.clone(), partitions: vec![part(1, 0)] },
        GroupCommand::Resolve { group: group.clone(), resolution, deleted: vec![topic(3)] },
        GroupCommand::RaiseCapacity(1 << 26),
        GroupCommand::Forget { group: group.clone(), idle_since_ms: 77 },
        GroupCommand::ClassicJoin(Box::new(classic::joining("m"))),
        GroupCommand::ClassicSync {
            group,
            member: "m".into(),
            generation: 5,
            assignments: vec![classic::assignment("m")],
        },
    ]
}

#[test]
fn every_round_comes_back_from_its_bytes() {
    let all = GroupRound { time_ms: 1_700_000_000_000, commands: one_of_each() };
    assert_eq!(GroupRound::decode(&all.encode()), Ok(all));
    assert_eq!(GroupRound::decode(&GroupRound::default().encode()), Ok(GroupRound::default()));
}

#[test]
fn a_command_has_nothing_that_the_previous_release_would_pass_over() {
    let known = Fields::new(include_str!("floor_level.txt"));
    for command in one_of_each() {
        let round = GroupRound { time_ms: 1, commands: vec![command] };
        assert_eq!(known.unknown_in(&round.encode()), None, "of a later level: {round:?}");
    }
}

/// Rounds as release 3830496 wrote them, each with the checksum of the snapshot after it.
const RECORDED: &str = include_str!("first_level.txt");

#[test]
fn what_the_first_release_wrote_is_read_and_written_alike_and_does_the_same() {
    let mut groups = Groups::default();
    for (at, line) in RECORDED.lines().enumerate() {
        let (bytes, checksum) = line.split_once(' ').unwrap();
        let bytes = hex::decode(bytes).unwrap();
        let round = GroupRound::decode(&bytes).unwrap();
        // The first two bytes of a round and of a snapshot have the level.
        assert_eq!(round.encode()[2..], bytes[2..], "line {}: {round:?}", at + 1);
        groups.apply(round.clone());
        let checked = format!("{:08x}", crc32fast::hash(&[&bytes[..2], &groups.snapshot()[2..]].concat()));
        assert_eq!(checked, checksum, "line {}: {round:?}", at + 1);
    }
}

#[test]
fn what_is_no_round_or_from_a_newer_broker_is_an_error() {
    let (newer, found) = ([8, LEVEL as u8 + 1], LEVEL + 1);
    assert_eq!(GroupRound::decode(&newer), Err(GroupsError::Level { what: "round", found }));
    assert_eq!(Groups::restore(&newer), Err(GroupsError::Level { what: "snapshot", found }));
    assert!(matches!(GroupRound::decode(&[255; 9]), Err(GroupsError::Malformed { .. })));
    assert!(matches!(Groups::restore(&[255; 9]), Err(GroupsError::Malformed { .. })));
    // A command of group `g` with field 100: a kind of a later release that failed to raise the level.
    assert_eq!(GroupRound::decode(&[8, 1, 26, 6, 10, 1, b'g', 162, 6, 0]), Err(GroupsError::UnknownKind));
    assert_eq!(
        GroupRound::decode(&[8, 1, 26, 2, 66, 0]),
        Err(GroupsError::Field { what: "round", field: "group" })
    );
    let bytes = GroupRound { time_ms: 1, commands: one_of_each() }.encode();
    let whole = GroupRound::decode(&bytes);
    assert!((0..bytes.len()).all(|cut| GroupRound::decode(&bytes[..cut]) != whole));
}

#[test]
fn a_snapshot_that_contradicts_itself_is_an_error() {
    #[derive(Message)]
    struct Group {
        #[prost(string, tag = "1")]
        name: String,
        #[prost(uint32, tag = "2")]
        kind: u32,
    }
    #[derive(Message)]
    struct All {
        #[prost(message, repeated, tag = "3")]
        groups: Vec<Group>,
    }
    let read = |name: &str, kind| {
        let group = || Group { name: name.to_owned(), kind };
        Groups::restore(&All { groups: vec![group()] }.encode_to_vec())
    };
    assert!(read("g", 3).is_ok());
    assert_eq!(read("g", 9), Err(GroupsError::Field { what: "snapshot", field: "kind" }));
    assert_eq!(read("", 3), Err(GroupsError::Field { what: "snapshot", field: "group" }));
}

#[test]
fn a_round_is_one_change() {
    let mut all = Coordinator::with_topics(&[4]);
    let joins =
        ["a", "b", "c", "d"].map(|member| match all.plan(GroupRequest::Beat(join(member, &["t1"]))) {
            GroupPlan::Propose(command) => command,
            GroupPlan::Answer(answer) => panic!("{answer:?}"),
        });
    let applied = all.apply(joins.into());
    // All members have joined before the first assignment, so nobody has to release anything.
    for (reply, member) in applied.replies.iter().zip(["a", "b", "c", "d"]) {
        let Ok(GroupReply::Member(view)) = reply else { panic!("{reply:?}") };
        assert_eq!((&*view.member, view.epoch, view.partitions.len()), (member, 1, 1));
    }
    assert_eq!(applied.changed.len(), 4);
    assert_eq!(all.apply(Vec::new()), GroupsApplied::default());
}

#[test]
fn who_is_replaced_within_a_round_is_told_so() {
    let mut all = Coordinator::with_topics(&[1]);
    let joins = ["a", "b"].map(|member| {
        match all.plan(GroupRequest::Beat(Beat { instance: Some("i".into()), ..join(member, &["t1"]) })) {
            GroupPlan::Propose(command) => command,
            GroupPlan::Answer(answer) => panic!("{answer:?}"),
        }
    });
    let replies = all.apply(joins.into()).replies;
    assert!(matches!(replies[0], Err(GroupRefusal::FencedInstance { .. })) && replies[1].is_ok());
    assert_eq!(all.has("b"), [part(1, 0)]);
}

#[test]
fn who_has_changed_is_named() {
    let mut all = Coordinator::with_topics(&[2]);
    all.beat(join("a", &["t1"]));
    let changed = |applied: GroupsApplied| {
        applied.changed.into_iter().map(|(_, member)| member.to_string()).collect::<Vec<_>>()
    };
    let plan = |all: &Coordinator, request| match all.plan(request) {
        GroupPlan::Propose(command) => vec![command],
        GroupPlan::Answer(answer) => panic!("{answer:?}"),
    };
    let joins = plan(&all, GroupRequest::Beat(join("b", &["t1"])));
    assert_eq!(changed(all.apply(joins)), ["a", "b"]);
    let owned = Some(vec![part(1, 0)]);
    let lets_go = plan(&all, GroupRequest::Beat(Beat { owned, ..beat("a", 2) }));
    assert_eq!(changed(all.apply(lets_go)), ["a", "b"]);
    let commit =
        Commit { group: name("g"), member: Some(("a".into(), 2)), offsets: vec![new_offset(part(1, 0), 1)] };
    assert_eq!(changed(all.apply(vec![GroupCommand::Commit(commit)])), [""; 0]);
    let leaves = GroupRequest::Leave { group: name("g"), member: "b".into(), returns: false };
    let leaves = plan(&all, leaves);
    assert_eq!(changed(all.apply(leaves)), ["a", "b"]);
}
