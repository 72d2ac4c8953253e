//! Commits, seeks, deletions and expiry of offsets.

use super::*;
use crate::limits::{GROUP_IDLE_CHECK_MS, GROUP_IDLE_MS};

fn refused(reply: Result<GroupReply, GroupRefusal>) -> Vec<(PartitionId, GroupRefusal)> {
    match reply {
        Ok(GroupReply::Committed(refused)) => refused,
        other => panic!("{other:?}"),
    }
}

fn not_assigned(member: &str, partition: PartitionId) -> (PartitionId, GroupRefusal) {
    (partition, GroupRefusal::NotAssigned { member: member.into(), partition })
}

fn seek(offsets: Vec<NewOffset>) -> GroupRequest {
    GroupRequest::Seek { group: name("g"), offsets, validate_only: false }
}

#[test]
fn a_member_commits_what_it_has_and_nothing_else() {
    let mut all = Coordinator::with_topics(&[2]);
    all.beat(join("a", &["t1"]));
    all.beat(join("b", &["t1"]));
    let [kept, given] = [part(1, 0), part(1, 1)];
    assert_eq!(all.has("a"), [kept]);
    // It may still commit for partitions that it must release, until it has released them.
    let offsets = vec![new_offset(kept, 5), new_offset(given, 6), new_offset(part(2, 0), 7)];
    let reply = all.commit(Some(("a", 1)), offsets);
    assert_eq!(refused(reply), [not_assigned("a", part(2, 0))]);
    assert_eq!((all.committed(kept), all.committed(given)), (Some(5), Some(6)));
    all.ack("a");
    assert_eq!(refused(all.commit(Some(("a", 2)), vec![new_offset(given, 9)])), [not_assigned("a", given)]);
    // The next member continues from there, but cannot use an epoch at which it did not have the partition.
    assert_eq!(all.view("b").partitions[0].1.as_ref().unwrap().offset, Offset(6));
    assert_eq!(refused(all.commit(Some(("b", 2)), vec![new_offset(given, 9)])), [not_assigned("b", given)]);
    assert_eq!(refused(all.commit(Some(("b", 3)), vec![new_offset(given, 9)])), []);
    assert_eq!(all.committed(given), Some(9));
}

#[test]
fn a_membership_does_not_commit_what_an_earlier_one_was_to_let_go() {
    let mut all = Coordinator::with_topics(&[2]);
    all.beat(join("a", &["t1"]));
    all.beat(join("b", &["t1"]));
    let epoch = all.beat(join("a", &["t1"])).epoch;
    let reply = all.commit(Some(("a", epoch)), vec![new_offset(part(1, 1), 5)]);
    assert_eq!(refused(reply), [not_assigned("a", part(1, 1))]);
}

#[test]
fn a_group_without_members_is_committed_to_by_anybody() {
    let mut all = Coordinator::with_topics(&[2]);
    let metadata: Arc<str> = "mine".into();
    let new = NewOffset { metadata: Arc::clone(&metadata), leader_epoch: 4, ..new_offset(part(1, 0), 5) };
    assert_eq!(refused(all.commit(None, vec![new])), []);
    let known = CommittedOffset {
        offset: Offset(5),
        leader_epoch: 4,
        metadata,
        committed_ms: 1_000,
        imported: false,
    };
    let told = all.ask(GroupRequest::Offsets { group: name("g"), partitions: Vec::new() });
    assert_eq!(told, Ok(GroupReply::Offsets(vec![(part(1, 0), known)])));
    assert_eq!(all.groups.list()[0].kind, GroupKind::Offsets);
    all.beat(join("a", &["t1"]));
    let refusal = all.commit(None, vec![new_offset(part(1, 0), 6)]).unwrap_err();
    assert!(matches!(&refusal, GroupRefusal::NotEmpty { members, .. } if members == "a (c, h)"), "{refusal}");
    assert_eq!(all.committed(part(1, 0)), Some(5));
}

#[test]
fn offsets_are_set_from_outside_while_nobody_is_there() {
    let mut all = Coordinator::with_topics(&[2]);
    let offsets = vec![new_offset(part(1, 0), 5), new_offset(part(1, 1), 6)];
    let group = name("g");
    all.ask(GroupRequest::Seek { group, offsets: offsets.clone(), validate_only: true }).unwrap();
    assert_eq!(all.groups.list(), []);
    all.ask(seek(offsets)).unwrap();
    assert_eq!(all.committed(part(1, 1)), Some(6));
    all.beat(join("a", &["t1"]));
    assert!(matches!(all.ask_in_vain(seek(vec![new_offset(part(1, 0), 0)])), GroupRefusal::NotEmpty { .. }));
    // Planned before a member joined, applied after it.
    let late = GroupCommand::Seek { group: name("g"), offsets: vec![new_offset(part(1, 0), 0)] };
    assert!(matches!(all.apply(vec![late]).replies[0], Err(GroupRefusal::NotEmpty { .. })));
    assert_eq!(all.committed(part(1, 0)), Some(5));
}

#[test]
fn an_import_replaces_only_imported_offsets() {
    let mut all = Coordinator::with_topics(&[2]);
    let [imported, own] = [part(1, 0), part(1, 1)];
    let import = |offset| {
        let new = |partition| NewOffset { leader_epoch: 70, ..new_offset(partition, offset) };
        GroupRequest::Import { group: name("g"), offsets: vec![new(imported), new(own)] }
    };
    assert_eq!(refused(all.ask(import(9))), []);
    let member = all.beat(join("a", &["t1"]));
    let first = member.partitions[0].1.as_ref().unwrap();
    assert_eq!((first.offset, first.leader_epoch), (Offset(9), -1));
    assert_eq!(refused(all.commit(Some(("a", member.epoch)), vec![new_offset(own, 12)])), []);
    assert_eq!(
        refused(all.ask(import(7))),
        [(own, GroupRefusal::OffsetCommitted { partition: own, offset: 12 })]
    );
    assert_eq!((all.committed(imported), all.committed(own)), (Some(7), Some(12)));
}

#[test]
fn groups_and_offsets_are_deleted_while_nobody_needs_them() {
    let mut all = Coordinator::with_topics(&[2, 1]);
    all.ask(seek(vec![new_offset(part(1, 0), 5), new_offset(part(2, 0), 6)])).unwrap();
    all.beat(join("a", &["t1"]));
    let delete = |validate_only| GroupRequest::Delete { group: name("g"), validate_only };
    let forget = |partition, validate_only| {
        let partitions = vec![partition];
        GroupRequest::DeleteOffsets { group: name("g"), partitions, validate_only }
    };
    assert!(matches!(all.ask_in_vain(delete(false)), GroupRefusal::NotEmpty { .. }));
    assert!(matches!(all.ask_in_vain(forget(part(1, 0), false)), GroupRefusal::NotEmpty { .. }));
    let told = |reply| match reply {
        Ok(GroupReply::Offsets(offsets)) => offsets.into_iter().map(|(partition, _)| partition).collect(),
        other => panic!("{other:?}"),
    };
    for validate_only in [true, false] {
        let gone: Vec<_> = told(all.ask(forget(part(2, 0), validate_only)));
        assert_eq!((gone, all.committed(part(2, 0)).is_some()), (vec![part(2, 0)], validate_only));
    }
    all.leave("a", false);
    for validate_only in [true, false] {
        let gone: Vec<_> = told(all.ask(delete(validate_only)));
        assert_eq!((gone, all.groups.list().len()), (vec![part(1, 0)], usize::from(validate_only)));
    }
    assert!(matches!(all.ask_in_vain(delete(false)), GroupRefusal::Unknown { .. }));
    assert_eq!(all.groups.bytes, 0);
}

#[test]
fn a_group_that_nobody_uses_loses_its_offsets_after_a_week() {
    let mut all = Coordinator::with_topics(&[1]);
    all.beat(join("a", &["t1"]));
    all.commit(Some(("a", 1)), vec![new_offset(part(1, 0), 5)]).unwrap();
    all.now_ms += GROUP_IDLE_MS;
    all.look();
    all.leave("a", false);
    all.now_ms += GROUP_IDLE_MS - 1;
    all.look();
    assert_eq!(all.committed(part(1, 0)), Some(5));
    all.now_ms += GROUP_IDLE_CHECK_MS;
    let context = GroupsContext { topics: &all.catalog, now_ms: all.now_ms };
    let forget = all.groups.outdated(&context, Some(GROUP_IDLE_MS));
    assert_eq!(forget.len(), 1);
    // The group is used again before the command is applied.
    all.commit(None, vec![new_offset(part(1, 0), 6)]).unwrap();
    all.apply(forget);
    assert_eq!(all.committed(part(1, 0)), Some(6));
    all.now_ms += GROUP_IDLE_MS;
    all.look();
    assert_eq!(all.groups.list(), []);
}

#[test]
fn a_group_that_lost_its_last_offset_in_the_same_round_is_unknown() {
    let mut all = Coordinator::with_topics(&[2]);
    all.commit(None, vec![new_offset(part(1, 0), 5)]).unwrap();
    let empty = GroupCommand::DeleteOffsets { group: name("g"), partitions: vec![part(1, 0)] };
    let replies = all.apply(vec![empty, GroupCommand::Delete { group: name("g") }]).replies;
    assert!(matches!(&replies[0], Ok(GroupReply::Offsets(gone)) if gone.len() == 1));
    assert_eq!(replies[1], Err(GroupRefusal::Unknown { group: "g".into() }));
}
