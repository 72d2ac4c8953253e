//! Opening damaged logs: holes, lost ends, and files that do not belong there.

use super::tests::{crashed, ranges, stored_all};
use super::*;
use crate::RoomFor;
use crate::limits::BATCH_BYTES_CEILING;
use crate::rig::{BIG, Rig, SMALL, Script, payload_at};

#[test]
fn damage_of_a_payload_below_the_mark_is_a_hole() {
    for config in [BIG, SMALL] {
        let (mut rig, entries) = crashed(config, 8, 2);
        // Entry 15 lies in the newest segment, or in a sealed one.
        let sequence = if config == BIG { 1 } else { 2 };
        let place = rig.frames(sequence).iter().find(|(_, h)| h.index == Index(15)).unwrap().0;
        rig.damage(sequence, payload_at(place) + 70, |bytes| bytes[0] ^= 1);
        rig.remove_indexes();
        let before = std::fs::read(rig.segment(sequence)).unwrap();
        let mut recovered = rig.restart();
        assert_eq!(ranges(&recovered.damage), [(12, 14)]);
        assert_eq!(recovered.last_index, Index(20));
        assert!(!recovered.lost_end);
        recovered = rig.restart();
        assert_eq!(ranges(&recovered.damage), [(12, 14)], "it is remembered");
        assert_eq!(std::fs::read(rig.segment(sequence)).unwrap(), before, "damage is never cut");
        let reader = rig.log.reader();
        let end = rig.log.last().2;
        assert_eq!(reader.read(Offset(0), end, usize::MAX, true).unwrap().next_offset, Offset(12));
        let refused = reader.read(Offset(13), end, usize::MAX, true).unwrap_err();
        assert_eq!(refused.to_string(), "offsets 13..=14 are damaged");
        assert_eq!(reader.read(Offset(15), end, usize::MAX, true).unwrap().batches.len(), 5);
        let read = reader.entries(Index(11), Index(21), usize::MAX).unwrap();
        assert_eq!(read, stored_all(&entries[..4]));
        assert!(reader.entries(Index(15), Index(21), usize::MAX).is_err());
        let mut script = Script { index: 21, term: 6, offset: 30 };
        rig.append(&script.batches(2));
        rig.settle();
        assert_eq!(rig.restart().last_index, Index(22));
    }
}

#[test]
fn damage_of_a_header_below_the_mark_is_a_hole_when_frames_go_on_behind_it() {
    for config in [BIG, SMALL] {
        let (mut rig, entries) = crashed(config, 8, 2);
        let sequence = if config == BIG { 1 } else { 2 };
        let place = rig.frames(sequence).iter().find(|(_, h)| h.index == Index(15)).unwrap().0;
        rig.damage(sequence, place + 20, |bytes| bytes[..2].fill(0xEE));
        rig.remove_indexes();
        let recovered = rig.restart();
        assert_eq!(ranges(&recovered.damage), [(12, 14)]);
        assert_eq!((recovered.last_index, recovered.next_offset), (Index(20), Offset(30)));
        assert!(!recovered.lost_end);
        let (reader, end) = (rig.log.reader(), rig.log.last().2);
        assert_eq!(reader.read(Offset(0), end, usize::MAX, true).unwrap().next_offset, Offset(12));
        assert!(reader.read(Offset(12), end, usize::MAX, true).is_err());
        assert_eq!(reader.read(Offset(15), end, usize::MAX, true).unwrap().batches.len(), 5);
        assert_eq!(reader.entries(Index(16), Index(21), usize::MAX).unwrap(), stored_all(&entries[5..]));
        let mut script = Script { index: 21, term: 6, offset: 30 };
        rig.append(&script.batches(2));
        rig.settle();
        assert_eq!(rig.restart().last_index, Index(22));
    }
}

#[test]
fn a_changed_byte_of_a_header_is_put_right() {
    for config in [BIG, SMALL] {
        let (mut rig, entries) = crashed(config, 8, 2);
        rig.remove_indexes();
        let whole: Vec<Vec<u8>> = (1..=4).filter_map(|n| std::fs::read(rig.segment(n)).ok()).collect();
        for index in [15, 18, 20] {
            let frames =
                (1..=whole.len() as u64).flat_map(|n| rig.frames(n).into_iter().map(move |f| (n, f)));
            let (sequence, (place, _)) =
                frames.into_iter().find(|(_, (_, h))| h.index == Index(index)).unwrap();
            rig.damage(sequence, place + 57, |bytes| bytes[0] ^= 4);
            let recovered = rig.restart();
            assert_eq!((recovered.last_index, recovered.put_right), (Index(20), 1), "{index}");
            assert!(recovered.holes.is_empty() && !recovered.lost_end);
            assert_eq!(rig.entries(), stored_all(&entries));
            rig.remove_indexes();
        }
        let after: Vec<Vec<u8>> = (1..=4).filter_map(|n| std::fs::read(rig.segment(n)).ok()).collect();
        assert_eq!(after, whole, "byte for byte");
    }
}

#[test]
fn a_changed_bit_above_the_mark_is_no_torn_tail() {
    let (mut rig, entries) = crashed(BIG, 2, 4);
    let place = rig.frames(1)[3].0;
    rig.damage(1, payload_at(place) + 70, |bytes| bytes[0] ^= 1);
    let recovered = rig.restart();
    assert_eq!((recovered.last_index, ranges(&recovered.damage)), (Index(16), vec![(9, 11)]));
    let reader = rig.log.reader();
    assert_eq!(reader.entries(Index(15), Index(17), usize::MAX).unwrap(), stored_all(&entries[4..]));
}

#[test]
fn an_unwritten_sector_that_lacks_a_single_bit_is_a_torn_tail() {
    // Whether the batch is below the durable mark, what its only non-zero byte of a sector becomes, and whether it is torn.
    for (is_durable, byte, is_torn) in [(false, 0, true), (false, 3, false), (true, 0, false)] {
        let (mut rig, _) = crashed(BIG, 2, 0);
        let mut value = [0; 2000];
        value[1000] = 1;
        rig.append(&[Script { index: 13, term: 6, offset: 6 }.with_value(&value)]);
        rig.settle();
        if is_durable {
            rig.mark();
        }
        rig.damage(1, 0, |bytes| *bytes.iter_mut().rfind(|byte| **byte != 0).unwrap() = byte);
        rig.remove_indexes();
        let recovered = rig.restart();
        let expected = if is_torn { (Index(12), vec![]) } else { (Index(13), vec![(6, 6)]) };
        assert_eq!((recovered.last_index, ranges(&recovered.damage)), expected, "{is_durable}, {byte}");
    }
}

#[test]
fn what_is_known_of_a_payload_is_put_right() {
    let mut rig = Rig::new(BIG);
    let mut script = Script::start();
    let entries = [script.command("first"), script.batch(), script.command("last")];
    rig.append(&entries);
    rig.mark();
    let frames = rig.frames(1);
    // One letter of each command; and the leader epoch, which no checksum of the batch covers.
    for (frame, at) in [(0, 2), (1, 13), (2, 3)] {
        rig.damage(1, payload_at(frames[frame].0) + at, |bytes| bytes[0] ^= 8);
    }
    let recovered = rig.restart();
    assert_eq!((recovered.put_right, recovered.holes.len()), (3, 0));
    assert_eq!(recovered.control, [entries[0].clone(), entries[2].clone()]);
    assert_eq!(rig.entries(), stored_all(&entries));
    assert_eq!(rig.restart().put_right, 0, "it was written down");
}

#[test]
fn a_log_goes_on_behind_a_damaged_last_entry() {
    let (mut rig, _) = crashed(BIG, 8, 0);
    let (place, header) = rig.frames(1)[7];
    rig.damage(1, payload_at(place) + 70, |bytes| bytes[0] ^= 1);
    let recovered = rig.restart();
    assert_eq!((recovered.last_index, ranges(&recovered.damage)), (Index(18), vec![(21, 23)]));
    let end = EntryEnd { next_offset: Offset(24), append_time: header.append_time, chain: Some(header.crc) };
    assert_eq!(recovered.entry_ends.last(), Some(&end), "the next entry is not older");
    let mut noop = Script { index: 19, term: 7, offset: 24 }.noop();
    noop.append_time = end.append_time;
    rig.append(&[noop]);
    rig.settle();
    assert_eq!(rig.restart().last_index, Index(19));
}

/// Raft may continue after any entry from the last committed one on, and looks for its end at the start.
#[test]
fn a_header_that_an_index_file_speaks_for_is_looked_at_behind_the_commit() {
    for config in [BIG, SMALL] {
        let (mut rig, _) = crashed(config, 8, 2);
        rig.close();
        let sequence = if config == BIG { 1 } else { 2 };
        let place = rig.frames(sequence).iter().find(|(_, h)| h.index == Index(15)).unwrap().0;
        rig.damage(sequence, place + 20, |bytes| bytes[..2].fill(0xEE));
        let recovered = rig.restart();
        assert_eq!(ranges(&recovered.damage), [(12, 14)]);
        assert_eq!((recovered.last_index, recovered.entry_ends.len()), (Index(20), 11));
        assert!(!recovered.lost_end);
    }
}

#[test]
fn a_payload_that_looks_like_frames_is_not_taken_for_the_log() {
    let mut rig = Rig::new(BIG);
    let mut script = Script::start();
    let mut entries = script.batches(2);
    // A record whose value looks like a run of frames after entry 12, up to the durable mark.
    let mut forged = Script { index: 14, term: 6, offset: 100 };
    let mut gather = crate::Gather::default();
    let mut chain = 99;
    for entry in forged.batches(4) {
        chain = gather.push(&entry, chain).crc;
    }
    let value: Vec<u8> = gather.slices().iter().flat_map(|slice| slice.to_vec()).collect();
    let mut builder = caudal_proto::batch::Builder::new();
    builder.push(5, None, Some(&value), []).unwrap();
    let hostile = builder.finish(caudal_proto::batch::Codec::None, None).unwrap();
    let mut entry = script.noop();
    (entry.kind, entry.count, entry.payload) = (Kind::Batch, 1, hostile);
    script.offset += 1;
    entries.push(entry);
    entries.extend(script.batches(4));
    rig.append(&entries);
    rig.mark();
    let place = rig.frames(1)[2].0;
    rig.damage(1, place, |bytes| bytes[30..32].fill(0xEE));
    let recovered = rig.restart();
    assert_eq!(ranges(&recovered.damage), [(6, 6)]);
    assert_eq!((recovered.last_index, recovered.next_offset), (Index(17), Offset(19)));
    assert!(!recovered.lost_end);
}

#[test]
fn a_torn_header_widens_an_earlier_hole_only_if_an_entry_follows_it() {
    // Entries 11 to 15 are durable, and 16 to 18 are not.
    for (torn, last_index, last_damaged) in [(7, 17, 5), (6, 18, 20)] {
        let (mut rig, _) = crashed(BIG, 5, 3);
        let frames = rig.frames(1);
        for frame in [1, torn] {
            rig.damage(1, frames[frame].0, |bytes| bytes[..FRAME_HEADER_BYTES].fill(0));
        }
        rig.remove_indexes();

        let recovered = rig.restart();
        assert_eq!(recovered.last_index, Index(last_index));
        assert_eq!(ranges(&recovered.damage), [(3, last_damaged)]);
    }
}

#[test]
fn an_end_below_the_mark_is_lost_and_what_is_left_is_served() {
    let (mut rig, entries) = crashed(BIG, 5, 0);
    let place = rig.frames(1)[3].0;
    rig.damage(1, place, |bytes| bytes.fill(0));
    let before = std::fs::read(rig.segment(1)).unwrap();
    let recovered = rig.restart();
    assert!(recovered.lost_end);
    assert_eq!(recovered.last_index, Index(13));
    assert_eq!(rig.entries(), stored_all(&entries[..3]));
    assert_eq!(rig.offsets().len(), 3);
    assert!(rig.log.append(&Script { index: 14, term: 6, offset: 9 }.batches(1)).is_err());
    assert_eq!(std::fs::read(rig.segment(1)).unwrap(), before);
    assert!(rig.restart().lost_end);
}

#[test]
fn a_log_whose_files_are_gone_is_lost_and_never_made_anew() {
    let (mut rig, _) = crashed(BIG, 5, 0);
    std::fs::remove_dir_all(rig.folder()).unwrap();
    assert!(matches!(rig.try_reopen(), Err(OpenError::Missing { durable: Index(15), .. })));
    let mut rig = Rig::new(BIG);
    std::fs::remove_dir_all(rig.folder()).unwrap();
    assert!(matches!(rig.try_reopen(), Err(OpenError::NotMade { .. })), "nothing was ever in it");
}

#[test]
fn a_missing_segment_is_a_hole() {
    let (mut rig, entries) = crashed(SMALL, 8, 2);
    std::fs::remove_file(rig.segment(2)).unwrap();
    let recovered = rig.restart();
    assert_eq!(ranges(&recovered.damage), [(9, 17)]);
    assert_eq!(recovered.last_index, Index(20));
    let (reader, end) = (rig.log.reader(), rig.log.last().2);
    assert!(reader.read(Offset(9), end, usize::MAX, true).is_err());
    assert_eq!(reader.read(Offset(18), end, usize::MAX, true).unwrap().batches.len(), 4);
    assert_eq!(reader.entries(Index(17), Index(21), usize::MAX).unwrap(), stored_all(&entries[6..]));
    assert!(reader.entries(Index(15), Index(21), usize::MAX).is_err());
}

#[test]
fn a_damaged_first_frame_of_the_newest_segment_is_a_hole() {
    for header in [vec![0xFF; FRAME_HEADER_BYTES], vec![0; FRAME_HEADER_BYTES]] {
        let (mut rig, _) = crashed(SMALL, 6, 0);
        rig.damage(2, SEGMENT_HEADER_BYTES, |bytes| bytes[..FRAME_HEADER_BYTES].copy_from_slice(&header));
        let recovered = rig.restart();
        assert_eq!(ranges(&recovered.damage), [(9, 11)]);
        assert_eq!(recovered.last_index, Index(16));
        assert!(!recovered.lost_end);
        assert_eq!(rig.log.segments_len(), 2);
    }
}

#[test]
fn a_damaged_segment_header_hides_nothing() {
    let (mut rig, entries) = crashed(SMALL, 8, 0);
    for sequence in [1, 3] {
        rig.damage(sequence, 9, |bytes| bytes[0] ^= 1);
    }
    assert_eq!(rig.restart().last_index, Index(18));
    assert_eq!(rig.entries(), stored_all(&entries));
}

#[test]
fn a_file_with_frames_is_never_taken_for_an_unfinished_one() {
    let (mut rig, _) = crashed(SMALL, 6, 0);
    rig.damage(2, 0, |bytes| bytes[..SEGMENT_HEADER_BYTES as usize + 72].fill(0));
    let recovered = rig.restart();
    assert_eq!(ranges(&recovered.damage), [(9, 11)]);
    assert_eq!((recovered.last_index, recovered.lost_end), (Index(16), false));
}

/// Bad sectors destroyed the first headers of the last two segments; or of the last one, and the segment before it is gone.
#[test]
fn a_file_with_frames_is_never_taken_for_a_prepared_one() {
    for gone in [false, true] {
        let (mut rig, _) = crashed(SMALL, 8, 4);
        for sequence in [3, 4] {
            rig.damage(sequence, SEGMENT_HEADER_BYTES, |bytes| bytes[..FRAME_HEADER_BYTES].fill(0));
        }
        let bytes = std::fs::read(rig.segment(4)).unwrap();
        if gone {
            std::fs::remove_file(rig.segment(3)).unwrap();
        }
        // The last segment is searched only if the log would end below its durable mark, which lies in the one before.
        let (last, name) = if gone { (22, "0000000004.log") } else { (19, "0000000004.log.aside") };
        assert_eq!(rig.restart().last_index, Index(last));
        assert!(std::fs::read(rig.folder().join(name)).unwrap() == bytes, "{gone}");
    }
}

#[test]
fn zeroed_first_headers_of_the_newest_segments_cost_only_their_entries() {
    // The segments whose first header is zeroed, the one that is deleted, and the offsets that this damages.
    let cases = [
        (3..=4, None, vec![(18, 20), (27, 29)]),
        (2..=4, None, vec![(9, 11), (18, 20), (27, 29)]),
        (4..=4, Some(3), vec![(18, 29)]),
    ];
    for (zeroed, deleted, damage) in cases {
        let (mut rig, entries) = crashed(SMALL, 12, 0);
        for sequence in zeroed {
            rig.damage(sequence, SEGMENT_HEADER_BYTES, |bytes| bytes[..FRAME_HEADER_BYTES].fill(0));
        }
        if let Some(sequence) = deleted {
            std::fs::remove_file(rig.segment(sequence)).unwrap();
        }
        rig.remove_indexes();
        for _ in 0..2 {
            let recovered = rig.restart();
            assert_eq!((recovered.last_index, recovered.lost_end), (Index(22), false));
            assert_eq!(ranges(&recovered.damage), damage);
            let newest = rig.log.reader().entries(Index(21), Index(23), usize::MAX).unwrap();
            assert_eq!(newest, stored_all(&entries[10..]));
        }
    }
}

#[test]
fn the_durable_mark_may_lie_among_the_zeroed_entries_of_the_newest_segments() {
    let (mut rig, _) = crashed(SMALL, 10, 2);
    let last = rig.frames(4)[2].0;
    rig.damage(3, SEGMENT_HEADER_BYTES, |bytes| bytes[..FRAME_HEADER_BYTES].fill(0));
    rig.damage(4, SEGMENT_HEADER_BYTES, |bytes| bytes[..(last - SEGMENT_HEADER_BYTES) as usize].fill(0));
    let recovered = rig.restart();
    assert_eq!((recovered.last_index, recovered.lost_end), (Index(22), false));
}

#[test]
fn old_frames_after_a_complete_log_are_set_aside() {
    let (mut rig, _) = crashed(SMALL, 5, 0);
    let (longer, _) = crashed(SMALL, 12, 0);
    let header = SEGMENT_HEADER_BYTES as usize;
    let mut bytes = std::fs::read(rig.segment(1)).unwrap();
    bytes[..header].copy_from_slice(&std::fs::read(longer.segment(4)).unwrap()[..header]);
    bytes[header..header + FRAME_HEADER_BYTES].fill(0);
    std::fs::write(rig.segment(4), &bytes).unwrap();
    let recovered = rig.restart();
    assert_eq!((recovered.last_index, recovered.lost_end), (Index(15), false));
    assert!(std::fs::read(rig.folder().join("0000000004.log.aside")).unwrap() == bytes);
}

/// The log begins at entry 14. A person copies frames from before that over a later segment.
#[test]
fn a_segment_does_not_go_on_the_word_of_the_next_one() {
    let (mut rig, entries) = crashed(SMALL, 8, 2);
    let mut bytes = std::fs::read(rig.segment(1)).unwrap();
    rig.log.set_log_start(Offset(9), Index(20));
    rig.settle();
    assert!(!rig.segment(1).exists());
    let header = SEGMENT_HEADER_BYTES as usize;
    bytes[..header].copy_from_slice(&std::fs::read(rig.segment(3)).unwrap()[..header]);
    std::fs::write(rig.segment(3), &bytes).unwrap();
    let recovered = rig.restart();
    assert_eq!((recovered.last_index, ranges(&recovered.damage)), (Index(20), vec![(18, 26)]));
    assert_eq!(rig.entries(), stored_all(&entries[3..6]));
}

/// The log begins at entry 14. A removal had shortened the segment before it when the power failed, and its old name came back.
#[test]
fn a_removed_segment_that_comes_back_without_its_end_goes() {
    for left in [0, 30, FRAME_HEADER_BYTES + 10] {
        let (mut rig, _) = crashed(SMALL, 8, 2);
        let (bytes, place) = (std::fs::read(rig.segment(1)).unwrap(), rig.frames(1)[1].0);
        rig.log.set_log_start(Offset(9), Index(20));
        rig.settle();
        std::fs::write(rig.segment(1), &bytes[..place as usize + left]).unwrap();
        rig.restart();
        assert!(!rig.segment(1).exists(), "{left} bytes of the second frame are left");
    }
}

/// Complete entries that were never acknowledged follow the end of a log: they were truncated, or the power failed while they
/// were written.
#[test]
fn what_is_left_behind_the_end_never_takes_the_place_of_entries() {
    let cut = |rig: &mut Rig| {
        rig.append(&Script { index: 17, term: 7, offset: 18 }.batches(2));
        rig.mark();
        18
    };
    let torn = |rig: &mut Rig| {
        let place = rig.frames(1)[6].0;
        rig.damage(1, place, |bytes| bytes[..FRAME_HEADER_BYTES].fill(0));
        rig.remove_indexes();
        assert_eq!(rig.restart().last_index, Index(16));
        rig.mark();
        16
    };
    let ways: [&dyn Fn(&mut Rig) -> u64; 2] = [&cut, &torn];
    for leave in ways {
        let (mut rig, _) = crashed(BIG, 6, 5);
        let last = leave(&mut rig);
        // A bad sector: nothing of this header can be repaired.
        let place = rig.frames(1)[4].0;
        rig.damage(1, place, |bytes| bytes[..FRAME_HEADER_BYTES].fill(0xFF));
        rig.remove_indexes();
        let recovered = rig.restart();
        assert_eq!((recovered.last_index, ranges(&recovered.damage)), (Index(last), vec![(12, 14)]));
    }
}

/// The power failed while two frames of the largest size were written. The first is missing, and a part of the second is there.
#[test]
fn what_is_left_after_the_largest_gap_is_cleared() {
    let (mut rig, _) = crashed(LogConfig { segment_bytes: 32 << 20, ..BIG }, 2, 0);
    rig.log.reserve(20 << 20, RoomFor::Records).unwrap();
    let (place, last) = rig.frames(1)[1];
    let lost = (FRAME_HEADER_BYTES + BATCH_BYTES_CEILING) as u64;
    rig.damage(1, place + last.frame_bytes() + lost, |bytes| bytes[..1000].fill(0xEE));
    rig.restart();
    nothing_follows(&rig, 1);
}

#[test]
fn what_lies_in_a_prepared_segment_is_cleared_before_frames_are() {
    let (mut rig, _) = crashed(SMALL, 2, 0);
    let written_end = |rig: &Rig| match &rig.log.next {
        Next::Ready(next) => next.written_end,
        _ => 0,
    };
    rig.restart();
    assert_eq!(written_end(&rig), SEGMENT_HEADER_BYTES, "a cut writes zeros up to there");
    // The power failed after other blocks of the first frames were written, but not the block with the first header.
    rig.damage(2, SEGMENT_HEADER_BYTES, |bytes| bytes[FRAME_HEADER_BYTES..1000].fill(0xEE));
    rig.restart();
    assert_eq!(written_end(&rig), SEGMENT_HEADER_BYTES, "the start has cleared it");
    rig.append(&Script { index: 13, term: 6, offset: 6 }.batches(2));
    rig.settle();
    nothing_follows(&rig, 2);
}

#[test]
fn a_cut_into_a_sealed_segment_clears_what_an_older_one_left_there() {
    let (mut rig, _) = crashed(SMALL, 5, 0);
    let (place, last) = rig.frames(1)[2];
    rig.damage(1, place + last.frame_bytes(), |bytes| bytes[FRAME_HEADER_BYTES..].fill(0xEE));
    rig.append(&[Script { index: 12, term: 7, offset: 3 }.noop()]);
    rig.settle();
    nothing_follows(&rig, 1);
}

/// The file of a segment contains zeros after its last frame.
fn nothing_follows(rig: &Rig, sequence: u64) {
    let (place, last) = *rig.frames(sequence).last().expect("a frame");
    let bytes = std::fs::read(rig.segment(sequence)).unwrap();
    assert!(bytes[(place + last.frame_bytes()) as usize..].iter().all(|&byte| byte == 0));
}

/// A person copies the frames of an older segment over a newer one.
#[test]
fn a_segment_whose_entries_follow_nothing_is_set_aside() {
    for (sequence, last, lost, damage) in [(3, 20, false, vec![(18, 26)]), (4, 19, true, vec![])] {
        let (mut rig, _) = crashed(SMALL, 8, 2);
        let mut bytes = std::fs::read(rig.segment(1)).unwrap();
        let header = SEGMENT_HEADER_BYTES as usize;
        bytes[..header].copy_from_slice(&std::fs::read(rig.segment(sequence)).unwrap()[..header]);
        std::fs::write(rig.segment(sequence), &bytes).unwrap();
        rig.remove_indexes();
        let mut recovered = rig.restart();
        for _ in 0..2 {
            assert_eq!((recovered.last_index, recovered.lost_end), (Index(last), lost));
            assert_eq!(ranges(&recovered.damage), damage);
            // The next start sees it too, although no round has recorded it.
            recovered = rig.restart();
        }
        recovered.end_here(&*rig.fs).unwrap();
        assert!(std::fs::read(rig.folder().join(format!("000000000{sequence}.log.aside"))).unwrap() == bytes);
        assert!(!rig.restart().lost_end, "somebody decided that it ends there");
    }
}

#[test]
fn an_unknown_kind_stops_the_log() {
    let (mut rig, _) = crashed(BIG, 2, 1);
    let (place, header) = rig.frames(1)[2];
    rig.damage(1, place, |bytes| {
        let mut changed = header.encode();
        changed[5] = 77;
        let crc = crc32fast::hash(&changed[..68]);
        changed[68..].copy_from_slice(&crc.to_le_bytes());
        bytes[..FRAME_HEADER_BYTES].copy_from_slice(&changed);
    });
    let error = rig.try_reopen().err().unwrap();
    assert!(error.to_string().contains("entry kind 77"), "{error}");
}

/// Writes the index file of the active segment, as a shard does.
fn index(rig: &mut Rig) {
    rig.mark();
    assert!(rig.log.begin_indexing());
    let mut round = crate::Round::default();
    assert_eq!(rig.log.continue_indexing(&mut round), crate::IndexingStep::Running);
    rig.disk.run(vec![round]).unwrap();
    assert_eq!(rig.log.continue_indexing(&mut crate::Round::default()), crate::IndexingStep::Ended);
}

#[test]
fn damage_that_a_start_skips_after_a_crash_is_not_served() {
    let (mut rig, mut script) = (Rig::new(BIG), Script::start());
    rig.append(&script.batches(8));
    index(&mut rig);
    rig.damage(1, payload_at(rig.frames(1)[2].0) + 70, |bytes| bytes[0] ^= 1);
    assert!(rig.restart().damage.is_empty(), "the frame is not scanned");
    let (reader, end) = (rig.log.reader(), rig.log.last().2);
    assert_eq!(reader.read(Offset(0), end, usize::MAX, true).unwrap().next_offset, Offset(6));
    assert_eq!(ranges(&reader.damage()), [(6, 8)]);
    rig.append(&script.batches(1));
    assert!(!rig.log.begin_indexing(), "the next index file would not list the damage");
}

#[test]
fn an_index_file_from_before_a_segment_was_sealed_hides_no_entries() {
    let (mut rig, mut script) = (Rig::new(SMALL), Script::start());
    rig.append(&script.batches(1));
    index(&mut rig);
    let path = paths::index_path(&rig.folder(), 1);
    let outdated = std::fs::read(&path).unwrap();
    rig.append(&script.batches(5));
    rig.mark();
    // A power cut has brought the file back, and the next segment does not show where this one ends.
    std::fs::write(&path, outdated).unwrap();
    let first_of_next = rig.frames(2)[0].1.index;
    rig.damage(2, SEGMENT_HEADER_BYTES, |bytes| bytes[..40].fill(7));
    rig.restart();
    assert_eq!(rig.log.segments()[0].last_index, first_of_next.prev());
}
