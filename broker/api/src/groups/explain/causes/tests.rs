//! A group for each cause.

use std::collections::BTreeMap;

use caudal_proto::v1::{DescribeGroupResponse, GroupState, MemberDescription, PartitionLag, TopicPartitions};

use super::super::Mark;
use super::*;

const TOPIC: u128 = 7;

fn topic_id() -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(&TOPIC.to_be_bytes())
}

fn some(partitions: &[i32]) -> Vec<TopicPartitions> {
    vec![TopicPartitions { topic_id: topic_id(), topic: "orders".into(), partitions: partitions.to_vec() }]
}

fn member(id: &str, partitions: &[i32]) -> MemberDescription {
    MemberDescription {
        member_id: id.to_owned(),
        client_id: "billing".to_owned(),
        client_host: "10.0.0.7".to_owned(),
        assigned: if partitions.is_empty() { Vec::new() } else { some(partitions) },
        subscription: Some(v1::Subscription { topics: vec!["orders".to_owned()], pattern: String::new() }),
        silent_ms: 800,
        polled_ms_ago: Some(100),
        ..MemberDescription::default()
    }
}

/// A partition that gets one record each millisecond.
fn partition(number: i32, member: &str, committed: i64, high_watermark: i64) -> PartitionLag {
    PartitionLag {
        topic_id: topic_id(),
        topic: "orders".to_owned(),
        partition: number,
        member_id: member.to_owned(),
        committed_offset: Some(committed),
        high_watermark,
        lag_records: Some(high_watermark - committed),
        lag_ms: Some(high_watermark - committed),
        ..PartitionLag::default()
    }
}

fn group(members: Vec<MemberDescription>, partitions: Vec<PartitionLag>) -> DescribeGroupResponse {
    let state = if members.is_empty() { GroupState::Empty } else { GroupState::Stable };
    let summary = v1::GroupSummary {
        group_id: "g".to_owned(),
        kind: v1::GroupKind::Consumer.into(),
        state: state.into(),
        members: members.len() as u32,
        coordinator: 1,
    };
    DescribeGroupResponse { group: Some(summary), members, partitions, ..DescribeGroupResponse::default() }
}

fn compare(now: &DescribeGroupResponse, before: &Before) -> v1::ExplainGroupResponse {
    GroupHistory { now, before, blocked: Blocked::default(), recovered: BTreeSet::new() }.explain()
}

/// The explanation of a group. `marks` has the committed offset and the high watermark of each partition ten seconds ago.
fn said(now: &DescribeGroupResponse, marks: &[(i64, i64)]) -> (String, String) {
    let mark = |(committed, high_watermark): &(i64, i64)| Mark {
        committed: Some(*committed),
        high_watermark: *high_watermark,
        stood_ms: 45_000,
    };
    let ids = (0..).map(|partition| PartitionId::of_fields(&topic_id(), partition).unwrap());
    let partitions: BTreeMap<_, _> = ids.zip(marks.iter().map(mark)).collect();
    let explained = compare(now, &Before { ago_ms: 10_000, partitions });
    (explained.cause, explained.text)
}

#[track_caller]
fn check(now: &DescribeGroupResponse, marks: &[(i64, i64)], cause: &str, words: &[&str]) {
    let (found, text) = said(now, marks);
    assert_eq!(found, cause, "{text}");
    for word in words {
        assert!(text.contains(word), "{word:?} is not in: {text}");
    }
    assert!(text.ends_with('.') && !text.contains('\n') && !text.contains(".."), "{text}");
}

#[test]
fn nobody_is_there() {
    let idle = group(vec![], vec![partition(0, "", 50, 50)]);
    check(&idle, &[(50, 50)], "no_members", &["no members", "No records are waiting"]);
    let waiting = group(vec![], vec![partition(0, "", 0, 40_000), partition(1, "", 0, 1_204)]);
    check(
        &waiting,
        &[(0, 0)],
        "no_members",
        &["41,204 records in 2 partitions", "for 40 s", "Start a consumer"],
    );
}

#[test]
fn who_only_commits_needs_no_members() {
    let mut now = group(vec![], vec![partition(0, "", 50_000, 90_000)]);
    now.group.as_mut().unwrap().kind = v1::GroupKind::Offsets.into();
    check(&now, &[(10_000, 80_000)], "catching_up", &["4,000 records per second are consumed"]);
    check(&now, &[(50_000, 80_000)], "no_members", &["40,000 records"]);
}

#[test]
fn members_have_nothing_to_read() {
    let now = group(vec![member("a", &[]), member("b", &[])], vec![]);
    check(&now, &[], "no_partitions", &["2 members", "\"orders\"", "topic list"]);
}

#[test]
fn more_members_than_partitions_is_no_cause_and_is_said() {
    let now = group(vec![member("a", &[0]), member("b", &[])], vec![partition(0, "a", 50, 50)]);
    check(&now, &[(50, 50)], "caught_up", &["1 of 2 members have no partition"]);
}

#[test]
fn a_partition_has_no_leader() {
    let error = Some(v1::PartitionError { message: "no leader".to_owned(), ..Default::default() });
    let silent = PartitionLag { lag_records: None, lag_ms: None, error, ..partition(0, "a", 5, 5) };
    let now = group(vec![member("a", &[0, 1])], vec![silent, partition(1, "a", 5, 5)]);
    check(&now, &[], "partition_unavailable", &["orders:0", "no leader"]);
}

#[test]
fn others_wait_for_a_member_to_let_go() {
    let holds = MemberDescription { releasing: some(&[1]), silent_ms: 12_000, ..member("a", &[0]) };
    let mut now =
        group(vec![holds, member("b", &[])], vec![partition(0, "a", 5, 5), partition(1, "a", 5, 5)]);
    now.group.as_mut().unwrap().state = GroupState::Rebalancing.into();
    check(&now, &[], "releasing", &["\"a\" (billing at 10.0.0.7)", "to release orders:1", "12 s ago"]);
}

#[test]
fn a_member_does_not_take_records() {
    let hangs = MemberDescription { polled_ms_ago: Some(40_300), ..member("a", &[0]) };
    let now =
        group(vec![hangs, member("b", &[1])], vec![partition(0, "a", 0, 45_000), partition(1, "b", 5, 5)]);
    check(&now, &[], "not_polling", &["\"a\"", "holds orders:0 and has not polled for 40 s"]);
    // A member without records to take is not stuck.
    let idle = MemberDescription { polled_ms_ago: Some(40_300), ..member("a", &[0]) };
    check(&group(vec![idle], vec![partition(0, "a", 5, 5)]), &[], "caught_up", &[]);
    let gone = MemberDescription { silent_ms: 8_000, ..member("a", &[0]) };
    let now = group(vec![gone], vec![partition(0, "a", 0, 9_000)]);
    check(&now, &[], "not_polling", &["has sent no heartbeat for 8.0 s"]);
}

#[test]
fn records_that_were_deleted_unread_are_named() {
    let trimmed =
        |holder| PartitionLag { log_start: 100, lag_records: Some(5), ..partition(0, holder, 10, 105) };
    let words = ["orders:0 from offset 10 to 99 were deleted unread", "caudal group seek"];
    let held = group(vec![member("a", &[0])], vec![trimmed("a")]);
    check(&held, &[(10, 105)], "stuck", &words);
    // This member is still handling records that it has fetched before the trim.
    check(&held, &[(5, 105)], "caught_up", &words);
    check(&group(vec![], vec![trimmed("")]), &[(10, 105)], "no_members", &words);
}

#[test]
fn an_offset_beyond_the_end_is_never_called_caught_up() {
    let ahead =
        |holder| PartitionLag { lag_records: Some(0), lag_ms: Some(0), ..partition(0, holder, 500, 20) };
    let held = group(vec![member("a", &[0])], vec![ahead("a")]);
    let empty = group(vec![], vec![ahead("")]);

    for (now, committed_before, expected) in
        [(&held, 500, "stuck"), (&held, 7, "unknown"), (&empty, 500, "no_members")]
    {
        let (cause, text) = said(now, &[(committed_before, 20)]);

        assert_eq!(cause, expected, "{text}");
        assert_eq!(text.matches("orders:0 (committed 500, end 20)").count(), 1, "{text}");
        assert!(!text.contains("No lag") && !text.contains("No records are waiting"), "{text}");
    }
}

#[test]
fn a_partition_without_a_leader_has_no_known_end() {
    let error = Some(v1::PartitionError { message: "no leader".to_owned(), ..Default::default() });
    let silent = PartitionLag { lag_records: None, lag_ms: None, error, ..partition(0, "", 5, 0) };
    let (_, text) = said(&group(vec![], vec![silent]), &[]);

    assert!(!text.contains("beyond the end") && !text.contains("No records are waiting"), "{text}");
}

#[test]
fn a_group_with_omitted_topics_is_never_called_caught_up_or_idle() {
    let omitting =
        |members, partitions| DescribeGroupResponse { omits_topics: true, ..group(members, partitions) };
    let two_members = vec![member("a", &[0]), member("b", &[])];

    for (now, expected) in [
        (omitting(vec![], vec![]), "no_members"),
        (omitting(vec![member("a", &[])], vec![]), "unknown"),
        (omitting(two_members, vec![partition(0, "a", 5, 5)]), "unknown"),
    ] {
        let (cause, text) = said(&now, &[(5, 5)]);

        assert_eq!(cause, expected, "{text}");
        assert!(text.ends_with("so its lag in those is unknown.") && !text.contains("No "), "{text}");
    }
}

#[test]
fn a_record_fails_again_and_again() {
    let now = group(vec![member("a", &[0])], vec![partition(0, "a", 1_204, 90_000)]);
    check(
        &now,
        &[(1_204, 80_000)],
        "stuck",
        &["orders:0 has been stuck at offset 1,204 for 45 s", "member \"a\""],
    );
    // The offset is old, but the record is new: nothing is late.
    let now = group(vec![member("a", &[0])], vec![partition(0, "a", 1_204, 3_000)]);
    check(&now, &[(1_204, 1_204)], "caught_up", &[]);
}

#[test]
fn a_group_that_waits_for_a_member_is_not_called_healthy() {
    let holds = MemberDescription { releasing: some(&[0]), silent_ms: 8_000, ..member("a", &[]) };

    // The first lag is recent, and the second one is old but shrinks.
    for (committed, end) in [(0, 800), (20_000, 200_000)] {
        let now = group(vec![holds.clone(), member("b", &[])], vec![partition(0, "a", committed, end)]);
        let (cause, text) = said(&now, &[(0, end)]);

        assert_eq!(cause, "releasing");
        assert!(text.contains("records not committed yet"), "{text}");
        assert!(!text.contains("keeping up") && !text.contains("healthy"), "{text}");
    }
}

#[test]
fn partitions_change_hands() {
    let mut now = group(vec![member("a", &[])], vec![partition(0, "", 5, 5)]);
    now.group.as_mut().unwrap().state = GroupState::Rebalancing.into();
    check(&now, &[(5, 5)], "rebalancing", &["is rebalancing"]);
}

#[test]
fn it_is_behind_and_gets_on() {
    let now = group(vec![member("a", &[0])], vec![partition(0, "a", 20_000, 200_000)]);
    // 2,000 records per second are consumed, 1,000 come in, 180,000 are uncommitted.
    let words =
        ["healthy and catching up", "180,000 records", "2,000 records per second", "about 3 min remaining"];
    check(&now, &[(0, 190_000)], "catching_up", &words);
    check(
        &now,
        &[(15_000, 150_000)],
        "falling_behind",
        &["500 records per second are consumed and 5,000 are produced"],
    );
    check(&now, &[(19_999, 200_000)], "catching_up", &[]);
}

#[test]
fn it_keeps_up() {
    let now = group(vec![member("a", &[0])], vec![partition(0, "a", 1_000, 1_000)]);
    check(&now, &[(0, 500)], "caught_up", &["No lag"]);
    let now = group(vec![member("a", &[0])], vec![partition(0, "a", 1_000, 1_800)]);
    check(&now, &[(0, 500)], "caught_up", &["800 records not committed yet, the oldest for 0.8 s"]);
}

#[test]
fn what_is_not_known_is_said() {
    let now = group(vec![member("a", &[0])], vec![partition(0, "a", 1_000, 20_000)]);
    // Nothing was committed, but not for long enough to call it stuck.
    let mark = Mark { committed: Some(1_000), high_watermark: 19_000, stood_ms: 10_000 };
    let id = PartitionId::of_fields(&topic_id(), 0).unwrap();
    let before = Before { ago_ms: 10_000, partitions: BTreeMap::from([(id, mark)]) };
    let explained = compare(&now, &before);
    assert_eq!(explained.cause, "unknown", "{}", explained.text);
}

#[test]
fn a_gap_after_the_committed_offset_is_named() {
    let in_gap = PartitionLag {
        lag_records: Some(2),
        next_offset: Some(1_000_040),
        ..partition(0, "", 50, 1_000_042)
    };
    let compacted = PartitionLag { partition: 2, is_gap_expected: true, ..in_gap.clone() };
    let now = group(vec![], vec![in_gap, partition(1, "", 7, 9), compacted]);
    check(
        &now,
        &[],
        "no_members",
        &[
            "gap in the offsets of orders:0 from 50 to 1,000,039.",
            "until you run `caudal cluster accept-loss`",
        ],
    );
}

#[test]
fn a_member_that_has_never_committed_is_not_stuck_at_an_offset() {
    let id = |number| PartitionId::of_fields(&topic_id(), number).unwrap();
    let mark = |committed| Mark { committed, high_watermark: 90_000, stood_ms: 45_000 };
    let explain = |partitions: Vec<PartitionLag>| {
        let marks = partitions.iter().map(|it| (id(it.partition), mark(it.committed_offset))).collect();
        let (now, before) =
            (group(vec![member("a", &[0, 1])], partitions), Before { ago_ms: 10_000, partitions: marks });
        compare(&now, &before)
    };
    let waiting = PartitionLag { committed_offset: None, ..partition(0, "a", 0, 90_000) };
    let alone = explain(vec![waiting.clone()]);
    assert_eq!(alone.cause, "stuck", "as in earlier releases");
    assert!(
        alone.text.starts_with("Nothing is committed for orders:0") && !alone.text.contains("stuck"),
        "{alone:?}"
    );
    assert_eq!(alone.text.matches("auto.offset.reset").count(), 1, "{alone:?}");
    let both = explain(vec![waiting, partition(1, "a", 7, 90_000)]).text;
    assert!(
        both.starts_with("orders:1 has been stuck at offset 7") && both.contains("committed for orders:0,"),
        "{both}"
    );
}
