//! Losses as a log derives them, and what an acceptance lets consumers skip.

use bytes::Bytes;
use caudal_broker_base::ids::Index;
use caudal_broker_base::trusted_time::Now;
use caudal_proto::batch::Header;

use super::*;
use crate::frame::NEEDS_ACCEPTANCE;
use crate::rig::{BIG, Rig, SMALL, Script, payload_at};
use crate::{Entry, Kind, LogConfig, Progress, ReadError, ReadLimit, Visibility};

pub(crate) fn range(first: i64, last: i64) -> OffsetRange {
    OffsetRange { first: Offset(first), last: Offset(last) }
}

/// The loss entry that replaces an entry. Release 0.7.0 writes no flag.
pub(crate) fn replaced(entry: &Entry, flag: i64) -> Entry {
    Entry {
        kind: Kind::Loss,
        base_offset: entry.next_offset(),
        count: 0,
        max_timestamp: flag,
        payload: Bytes::copy_from_slice(&entry.base_offset.0.to_le_bytes()),
        ..entry.clone()
    }
}

/// The first offsets of the batches that a consumer receives, and the offset at which it stops.
pub(crate) fn consume(rig: &Rig, visibility: Visibility) -> (Vec<i64>, i64) {
    let reader = rig.log.reader();
    let end = reader.written_end();
    let mut received = Vec::new();
    let mut from = Offset(0);
    while from < end {
        match reader.read_visible((from, end), ReadLimit::About(1), true, visibility) {
            Ok(read) => {
                received.extend(read.batches.iter().map(|batch| Header::parse(batch).unwrap().base_offset));
                from = read.next_offset;
            }
            Err(ReadError::Damaged { first, last }) => {
                let Some(skipped) = reader.accepted_loss(OffsetRange { first, last }) else { break };
                from = skipped.last.plus(1);
            }
            Err(error) => panic!("{error}"),
        }
    }
    (received, from.0)
}

#[test]
fn loss_entries_without_the_flag_need_acceptance_if_flagged_ones_continue_them() {
    for config in [BIG, SMALL] {
        let mut rig = Rig::new(config);
        let mut entries = Script::start().batches(8);
        for (at, flag) in [(1, 0), (2, 0), (3, NEEDS_ACCEPTANCE), (4, 0)] {
            entries[at] = replaced(&entries[at], flag);
        }
        rig.append(&entries);
        rig.mark();

        let expected = Losses { current: vec![range(3, 11)], earlier: vec![range(12, 14)] };
        assert_eq!(rig.log.reader().losses(), expected);
    }
}

#[test]
fn a_segment_with_only_loss_entries_is_as_young_as_the_next_one() {
    let mut rig = Rig::new(LogConfig { segment_ms: 1000, ..BIG });
    let batches = Script::start().batches(5);
    let end = batches[3].next_offset();
    let mut entries = batches.clone();
    for at in 1..4 {
        let first = if at == 1 { batches[1].base_offset } else { end };
        entries[at] = Entry {
            base_offset: end,
            append_time: batches[0].append_time,
            payload: Bytes::copy_from_slice(&first.0.to_le_bytes()),
            ..replaced(&batches[at], if at == 3 { NEEDS_ACCEPTANCE } else { 0 })
        };
    }
    for entry in entries {
        rig.log.roll_if_old(&Now::at(i64::MAX, 0));
        rig.settle();
        rig.append(&[entry]);
        rig.settle();
    }

    let dates: Vec<_> = rig.log.segments().iter().map(|segment| segment.last_append_time).collect();
    assert_eq!(dates, [0, 4, 4, 4, 4].map(|at| batches[at].append_time));
    assert_eq!(rig.log.reader().losses().current, [range(3, 11)]);
}

#[test]
fn a_replica_derives_its_losses_from_the_entries_that_it_receives() {
    for config in [BIG, SMALL] {
        let mut rig = Rig::new(config);
        let mut entries = Script::start().batches(8);
        entries[1] = replaced(&entries[1], 0);
        entries[4] = replaced(&entries[4], NEEDS_ACCEPTANCE);
        assert!(!rig.log.may_have_losses());
        rig.append(&entries);
        rig.mark();

        let expected = Losses { current: vec![range(12, 14)], earlier: vec![range(3, 5)] };
        let check = |rig: &Rig| {
            assert!(rig.log.may_have_losses());
            assert_eq!(rig.log.reader().losses(), expected);
            assert_eq!(consume(rig, Visibility::ALL), (vec![0], 3));
            assert_eq!(rig.log.reader().losses(), expected, "after a read");
        };
        check(&rig);
        rig.close();
        rig.restart();
        check(&rig);
        rig.remove_indexes();
        rig.restart();
        check(&rig);
    }
}

#[test]
fn an_acceptance_covers_only_its_own_offsets() {
    let mut rig = Rig::new(SMALL);
    let mut entries = Script::start().batches(6);
    for at in [1, 2, 4] {
        entries[at] = replaced(&entries[at], NEEDS_ACCEPTANCE);
    }
    rig.append(&entries);
    rig.mark();
    assert_eq!(rig.log.reader().losses().current, [range(3, 8), range(12, 14)]);

    rig.accept(&[range(3, 4)]);
    assert_eq!(rig.log.reader().losses().current, [range(5, 8), range(12, 14)]);
    assert_eq!(consume(&rig, Visibility::ALL), (vec![0], 5));

    rig.accept(&[range(3, 8), range(12, 14)]);
    assert_eq!(rig.log.reader().losses(), Losses::default());
    assert_eq!(consume(&rig, Visibility::ALL), (vec![0, 9, 15], 18));
}

#[test]
fn an_accepted_loss_of_a_marker_does_not_let_the_next_commit_expose_its_batch() {
    for config in [BIG, SMALL] {
        let mut rig = Rig::new(config);
        let mut script = Script::start();
        // The lost marker at offset 1 may have aborted offset 0. The one at offset 9 commits offset 8.
        let entries = [
            script.transactional(1),
            replaced(&script.marker(1), NEEDS_ACCEPTANCE),
            script.batch(),
            replaced(&script.batch(), NEEDS_ACCEPTANCE),
            script.transactional(1),
            script.marker(1),
        ];
        rig.append(&entries);
        rig.mark();
        assert_eq!(consume(&rig, Visibility::COMMITTED_RECORDS), (vec![], 0));
        assert_eq!(rig.log.reader().losses().current, [range(1, 1), range(5, 7)]);
        assert_eq!(rig.log.reader().losses().earlier, [], "the hidden batch is no loss of its own");

        rig.accept(&[range(5, 7)]);
        assert_eq!(consume(&rig, Visibility::COMMITTED_RECORDS), (vec![], 0), "another loss hides it");

        rig.accept(&[range(1, 1), range(5, 7)]);
        assert_eq!(consume(&rig, Visibility::COMMITTED_RECORDS), (vec![2, 8], 10));
        assert_eq!(consume(&rig, Visibility::ALL), (vec![0, 2, 8, 9], 10));
    }
}

#[test]
fn a_sole_voter_remembers_its_damage_until_the_file_is_restored() {
    let mut rig = Rig::new(SMALL);
    rig.append(&Script::start().batches(8));
    rig.mark();
    let intact = std::fs::read(rig.segment(2)).unwrap();
    rig.damage(2, payload_at(rig.frames(2)[1].0) + 65, |bytes| bytes[0] ^= 4);
    assert_eq!(consume(&rig, Visibility::ALL).1, 12);

    // Only the first round has read the damaged batch.
    for _ in 0..2 {
        assert_eq!(rig.log.reader().losses(), Losses::default(), "the repair has not looked yet");
        let stretch = rig.log.damaged_stretch(Index(u64::MAX), 0).unwrap();
        rig.log.give_up(&stretch, 1);
        assert!(rig.log.is_all_damage_given_up());
        assert_eq!(rig.log.reader().losses().current, [range(12, 14)]);
        rig.restart();
        rig.log.note_kept_damage();
    }

    std::fs::write(rig.segment(2), intact).unwrap();
    let stretch = rig.log.damaged_stretch(Index(u64::MAX), 0).unwrap();
    assert!(matches!(rig.log.reader().repair(stretch, None).unwrap(), Progress::Whole));
    rig.log.is_whole(&stretch);
    rig.restart();
    rig.log.note_kept_damage();
    assert!(!rig.log.is_damaged() && !rig.log.may_have_losses());
    assert_eq!(consume(&rig, Visibility::ALL).1, 24);
}

/// The damage of the last batch of segment 1 and of the first batch of segment 2 is one range. Returns the intact segment 2.
fn damage_across_segments(rig: &mut Rig) -> Vec<u8> {
    rig.append(&Script::start().batches(8));
    rig.mark();
    let intact = std::fs::read(rig.segment(2)).unwrap();

    let last = *rig.frames(1).last().unwrap();
    for (sequence, (position, header)) in [(1, last), (2, rig.frames(2)[0])] {
        rig.damage(sequence, payload_at(position) + 65, |bytes| bytes[0] ^= 4);
        rig.log.reader().read(header.base_offset, Offset(24), usize::MAX, true).unwrap_err();
    }
    assert_eq!(rig.log.reader().damage(), [range(6, 11)]);
    intact
}

/// What a sole voter does with each damaged segment.
fn examine_damage(rig: &mut Rig) {
    while let Some(stretch) = rig.log.damaged_stretch(Index(u64::MAX), 0) {
        match rig.log.reader().repair(stretch, None).unwrap() {
            Progress::Whole => rig.log.is_whole(&stretch),
            _ => drop(rig.log.give_up(&stretch, 1)),
        }
    }
}

#[test]
fn giving_up_a_segment_loses_no_records_of_the_next_one() {
    let mut rig = Rig::new(SMALL);
    damage_across_segments(&mut rig);

    let first = rig.log.damaged_stretch(Index(u64::MAX), 0).unwrap();
    assert_eq!(rig.log.give_up(&first, 1), [range(6, 8)]);
    assert_eq!(rig.log.reader().losses().current, [range(6, 8)]);

    examine_damage(&mut rig);
    assert_eq!(rig.log.reader().losses().current, [range(6, 11)]);
}

#[test]
fn a_restored_segment_is_readable_although_the_one_before_it_stays_damaged() {
    let mut rig = Rig::new(SMALL);
    let intact = damage_across_segments(&mut rig);
    examine_damage(&mut rig);

    std::fs::write(rig.segment(2), intact).unwrap();
    for _ in 0..2 {
        rig.restart();
        rig.log.note_kept_damage();
        examine_damage(&mut rig);
        assert_eq!(rig.log.reader().losses().current, [range(6, 8)]);

        rig.accept(&[range(6, 8)]);
        assert_eq!(consume(&rig, Visibility::ALL), (vec![0, 3, 9, 12, 15, 18, 21], 24));
    }
}

#[test]
fn losses_in_the_remote_store_are_reported_once_a_read_has_met_them() {
    let rig = Rig::new(SMALL);
    let reader = rig.log.reader();
    reader.note_uploaded_loss(range(2, 2), &[range(5, 7)]);
    assert!(rig.log.may_have_losses());
    assert_eq!(reader.losses(), Losses { current: vec![], earlier: vec![range(5, 7)] });
    assert_eq!(reader.accepted_loss(range(2, 2)), None);

    rig.accept(&[range(5, 7)]);
    assert_eq!(reader.accepted_loss(range(2, 2)), Some(range(2, 2)));
    assert_eq!(reader.accepted_loss(range(3, 3)), None, "no marker hides it");
}
