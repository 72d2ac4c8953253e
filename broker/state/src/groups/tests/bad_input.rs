//! Requests that are refused with a reason, and change nothing.

use super::*;
use crate::limits::{
    GROUP_MEMBERS_MAX, GROUP_METADATA_BYTES_MAX, GROUP_OFFSETS_PER_REQUEST_MAX, GROUP_PARTITIONS_MAX,
    GROUP_PATTERNS_MAX, GROUP_SUBSCRIPTION_BYTES_MAX, GROUP_TEXT_BYTES_MAX, GROUPS_BYTES_MAX, GROUPS_MAX,
};

/// A group with one member, `a`, that has both partitions of `t1` and has committed one.
fn one_member() -> Coordinator {
    let mut all = Coordinator::with_topics(&[2]);
    all.beat(join("a", &["t1"]));
    all.commit(Some(("a", 1)), vec![new_offset(part(1, 0), 5)]).unwrap();
    all
}

fn says(refusal: &GroupRefusal, words: &str) {
    assert!(refusal.to_string().contains(words), "{refusal}");
}

fn pattern(pattern: &str) -> GroupRequest {
    let subscription = Subscription { pattern: Some(pattern.into()), ..Subscription::default() };
    GroupRequest::Beat(Beat { subscription: Some(subscription), ..beat("b", 0) })
}

#[test]
fn unknown_groups_and_members() {
    let mut all = one_member();
    let nobody = name("nobody");
    let unknown = GroupRefusal::Unknown { group: "nobody".into() };
    assert_eq!(all.ask_in_vain(GroupRequest::Describe(nobody.clone())), unknown);
    assert_eq!(
        all.ask_in_vain(GroupRequest::Delete { group: nobody.clone(), validate_only: false }),
        unknown
    );
    for group in [name("g"), nobody] {
        let unknown = GroupRefusal::UnknownMember { group: group.to_string(), member: "b".into() };
        let beat = Beat { group: group.clone(), ..beat("b", 1) };
        assert_eq!(all.ask_in_vain(GroupRequest::Beat(beat)), unknown);
        let leave = GroupRequest::Leave { group: group.clone(), member: "b".into(), returns: false };
        assert_eq!(all.ask_in_vain(leave), unknown);
        let offsets = vec![new_offset(part(1, 0), 6)];
        let commit = Commit { group, member: Some(("b".into(), 1)), offsets };
        assert_eq!(all.ask_in_vain(GroupRequest::Commit(commit)), unknown);
    }
}

#[test]
fn epochs_from_the_future_and_below_zero() {
    let mut all = one_member();
    for sent in [2, i32::MAX, -1, i32::MIN] {
        let fenced = GroupRefusal::FencedEpoch { member: "a".into(), sent, current: 1 };
        let update = Beat { subscription: topics(&["t2"]), owned: Some(vec![]), ..beat("a", sent) };
        assert_eq!(all.ask_in_vain(GroupRequest::Beat(update)), fenced);
        let (member, offsets) = (Some(("a".into(), sent)), vec![new_offset(part(1, 0), 9)]);
        let commit = Commit { group: name("g"), member, offsets };
        assert_eq!(all.ask_in_vain(GroupRequest::Commit(commit)), fenced);
    }
}

#[test]
fn patterns_that_do_not_compile_or_explode() {
    let mut all = one_member();
    for bad in
        ["(", "a)(b", "a)|(b", r"\A)|(?:.*", "[z-a]", r"(a)\1", "(?=a)", "((a{1000}){1000}){1000}", "\\"]
    {
        let refusal = all.ask_in_vain(pattern(bad));
        assert!(
            matches!(&refusal, GroupRefusal::InvalidPattern { pattern, .. } if pattern == bad),
            "{refusal}"
        );
    }
    says(&all.ask_in_vain(pattern(&"(".repeat(3_000))), "invalid pattern");
    says(&all.ask_in_vain(pattern(&"a".repeat(1_000_000))), "1000000 bytes");
    for at in 0..GROUP_PATTERNS_MAX {
        let GroupRequest::Beat(beat) = pattern(&format!("{at}")) else { panic!() };
        all.beat(Beat { member: format!("m{at}").into(), ..beat });
    }
    let GroupPlan::Propose(one_more) = all.plan(pattern("x")) else { panic!() };
    says(all.apply(vec![one_more]).replies[0].as_ref().unwrap_err(), "patterns is at its limit of 64");
}

#[test]
fn more_partitions_than_a_group_may_have() {
    let mut all = Coordinator::with_racks(&[None, None], &[10_000, 10_000, 1]);
    let limit = GROUP_PARTITIONS_MAX as u64;
    let too_large = GroupRefusal::SubscriptionTooLarge { partitions: limit + 1, limit };
    assert_eq!(all.ask_in_vain(pattern(".*")), too_large);
    // Each one alone is small enough.
    all.beat(join("a", &["t1"]));
    all.beat(join("b", &["t2"]));
    let GroupPlan::Propose(one_more) = all.plan(GroupRequest::Beat(join("c", &["t3"]))) else { panic!() };
    assert_eq!(all.apply(vec![one_more]).replies, [Err(too_large)]);
    assert!(all.groups.membership(&name("g"), "c").is_none());
}

#[test]
fn names_that_cannot_be_topics() {
    let mut all = one_member();
    let long = "x".repeat(10_000);
    for bad in ["", "a b", "__groups", "..", "a\n", &long] {
        says(&all.ask_in_vain(GroupRequest::Beat(join("b", &[bad]))), "invalid topic name");
    }
    let names: Vec<String> = (0..2_000).map(|at| format!("{at:0>200}")).collect();
    assert!(names.len() * 200 > GROUP_SUBSCRIPTION_BYTES_MAX);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    says(&all.ask_in_vain(GroupRequest::Beat(join("b", &names))), "400000 bytes, but the limit is");
}

#[test]
fn texts_and_times_beyond_their_limits() {
    let mut all = one_member();
    let long: Arc<str> = "x".repeat(GROUP_TEXT_BYTES_MAX + 1).into();
    let joins = join("b", &["t1"]);
    let bad = [
        ("member: ", Beat { member: Arc::clone(&long), ..joins.clone() }),
        ("member: ", Beat { member: "".into(), ..joins.clone() }),
        ("instance: ", Beat { instance: Some(Arc::clone(&long)), ..joins.clone() }),
        ("rack: ", Beat { rack: Some(Arc::clone(&long)), ..joins.clone() }),
        ("client: ", Beat { client: Arc::clone(&long), ..joins.clone() }),
        ("host: ", Beat { host: long, ..joins.clone() }),
        ("session timeout: 999 ms", Beat { session_timeout_ms: Some(999), ..joins.clone() }),
        ("session timeout: ", Beat { session_timeout_ms: Some(u32::MAX), ..joins.clone() }),
        ("rebalance timeout: ", Beat { rebalance_timeout_ms: Some(0), ..joins.clone() }),
        ("owned: ", Beat { owned: Some(vec![part(1, 0); GROUP_PARTITIONS_MAX + 1]), ..joins }),
    ];
    for (words, beat) in bad {
        says(&all.ask_in_vain(GroupRequest::Beat(beat)), words);
    }
    let other = Beat { instance: Some("i".into()), ..beat("a", 1) };
    says(&all.ask_in_vain(GroupRequest::Beat(other)), "did not join with the instance id");
}

#[test]
fn members_of_classic_groups_with_names_beyond_their_limits() {
    let mut all = Coordinator::with_topics(&[]);
    let (long, joins): (Arc<str>, _) = ("x".repeat(GROUP_TEXT_BYTES_MAX + 1).into(), classic::joining("a"));
    let bad = [
        ("member: ", Joining { member: Arc::clone(&long), ..joins.clone() }),
        ("instance: ", Joining { instance: Some(long), ..joins }),
    ];
    for (words, joining) in bad {
        says(&all.ask_in_vain(GroupRequest::Classic(ClassicRequest::Join { joining, reads: None })), words);
    }
}

#[test]
fn offsets_that_cannot_be() {
    let mut all = one_member();
    let metadata = |bytes| NewOffset { metadata: "x".repeat(bytes).into(), ..new_offset(part(1, 0), 6) };
    let good = new_offset(part(1, 1), 7);
    let offsets = vec![good.clone(), new_offset(part(1, 0), -1)];
    let seek = GroupRequest::Seek { group: name("h"), offsets, validate_only: false };
    says(&all.ask_in_vain(seek), "neither may be negative");
    let bad = [
        ("neither may be negative", vec![new_offset(part(1, -1), 1)]),
        ("metadata: 1000000 bytes", vec![good.clone(), metadata(1_000_000)]),
        ("metadata: 4097 bytes", vec![metadata(GROUP_METADATA_BYTES_MAX + 1)]),
        ("at its limit of 10000", vec![good; GROUP_OFFSETS_PER_REQUEST_MAX + 1]),
    ];
    for (words, offsets) in bad {
        let commit = Commit { group: name("g"), member: Some(("a".into(), 1)), offsets: offsets.clone() };
        says(&all.ask_in_vain(GroupRequest::Commit(commit)), words);
        let seek = GroupRequest::Seek { group: name("h"), offsets, validate_only: false };
        says(&all.ask_in_vain(seek), words);
    }
    all.commit(Some(("a", 1)), vec![metadata(GROUP_METADATA_BYTES_MAX)]).unwrap();
}

/// Applies rounds without encoding them, which would be slow here.
fn fill(all: &mut Coordinator, commands: impl Iterator<Item = GroupCommand>) {
    let applied = all.groups.apply(GroupRound { time_ms: 0, commands: commands.collect() });
    assert!(applied.replies.iter().all(Result::is_ok));
}

#[test]
fn one_member_too_many() {
    let mut all = one_member();
    let joins = (1..GROUP_MEMBERS_MAX).map(|at| {
        match all.plan(GroupRequest::Beat(join(&format!("m{at}"), &["t1"]))) {
            GroupPlan::Propose(command) => command,
            GroupPlan::Answer(answer) => panic!("{answer:?}"),
        }
    });
    let joins: Vec<GroupCommand> = joins.collect();
    fill(&mut all, joins.into_iter());
    says(&all.ask_in_vain(GroupRequest::Beat(join("b", &["t1"]))), "members is at its limit of 5000");
    // An existing member may join again.
    all.beat(join("a", &["t1"]));
}

#[test]
fn one_group_or_one_byte_too_many() {
    let mut all = Coordinator::with_topics(&[1]);
    let seek = |group: String, partitions: std::ops::Range<i32>, metadata: &str| {
        let metadata: Arc<str> = metadata.into();
        let new = |at| NewOffset { metadata: Arc::clone(&metadata), ..new_offset(part(1, at), 1) };
        GroupCommand::Seek { group: name(&group), offsets: partitions.map(new).collect() }
    };
    fill(&mut all, (0..GROUPS_MAX).map(|at| seek(format!("g{at}"), 0..1, "")));
    says(
        &all.ask_in_vain(GroupRequest::Beat(join("b", &["t1"]))),
        "groups of this coordinator is at its limit",
    );
    let mut all = Coordinator::with_topics(&[1]);
    fill(&mut all, (0..8).map(|at| seek(format!("g{at}"), 0..1_000, &"x".repeat(4_000))));
    assert!(all.groups.bytes < GROUPS_BYTES_MAX);
    let reply = all.apply(vec![seek("g".to_owned(), 0..1_000, &"x".repeat(4_000))]).replies.remove(0);
    let Ok(GroupReply::Committed(refused)) = reply else { panic!("{reply:?}") };
    assert!((1..1_000).contains(&refused.len()) && all.groups.bytes <= GROUPS_BYTES_MAX);
    says(&refused[0].1, "in bytes, is at its limit");
    // Changes that need no more space are still allowed.
    let smaller = vec![new_offset(part(1, 0), 9)];
    assert_eq!(all.commit(None, smaller), Ok(GroupReply::Committed(Vec::new())));
}
