//! Rebuilding segments from another replica's entries, and from what is left on this broker.

use caudal_broker_base::ids::Term;

use super::*;
use crate::rig::{BIG, PARTITION, Rig, SMALL, Script, payload_at};
use crate::{
    Entry, Job, MetaChange, MetaField, OffsetRange, PartitionMeta, ReadError, Recovered, Round, Voters,
};

/// A log of several segments, and its entries.
fn filled() -> (Rig, Vec<Entry>) {
    let mut rig = Rig::new(SMALL);
    let entries = Script::start().batches(8);
    rig.append(&entries);
    rig.settle();
    (rig, entries)
}

/// The same log with a damaged entry in the second segment, and the index of that entry.
fn damaged(header: bool) -> (Rig, Vec<Entry>, Index) {
    let (rig, entries) = filled();
    let (place, frame) = rig.frames(2)[1];
    let at = if header { place + 30 } else { payload_at(place) + 65 };
    rig.damage(2, at, |bytes| bytes[0] ^= 4);
    rig.log.reader().read(frame.base_offset, Offset(24), usize::MAX, true).unwrap_err();
    (rig, entries, frame.index)
}

fn entry(entries: &[Entry], index: Index) -> Entry {
    entries.iter().find(|entry| entry.index == index).unwrap().clone()
}

fn stretch(rig: &mut Rig) -> Option<Stretch> {
    rig.log.damaged_stretch(Index(u64::MAX), 0)
}

fn install(rig: &mut Rig, stretch: &Stretch, built: Built) {
    let sequence = stretch.sequence();
    let install = Job::Install { partition: PARTITION, generation: 1, sequence };
    rig.disk.run(vec![Round { jobs: vec![install], ..Round::default() }]).unwrap();
    if rig.log.reopens_after_repair() {
        rig.log.index_installed(stretch, &built);
        restart(rig);
    } else {
        rig.log.installed(stretch, &built);
    }
}

/// Repairs all damage with the entries that are asked for; returns how many these were.
fn repair(rig: &mut Rig, entries: &[Entry]) -> usize {
    look_at_damage(rig, entries, false)
}

/// As [`repair`]. With `intact_too`, a segment may turn out to be intact.
fn look_at_damage(rig: &mut Rig, entries: &[Entry], intact_too: bool) -> usize {
    let mut lent = 0;
    while let Some(stretch) = stretch(rig) {
        let mut progress = rig.log.reader().repair(stretch, None).unwrap();
        loop {
            match progress {
                Progress::Lacks(rebuild, (first, _)) => {
                    lent += 1;
                    progress = rebuild.go_on(None, &[entry(entries, first)]).unwrap();
                }
                Progress::Built(built) => break install(rig, &stretch, built),
                Progress::Whole if intact_too => break rig.log.is_whole(&stretch),
                Progress::Whole | Progress::Differs(_) => panic!("{progress:?}"),
            }
        }
    }
    lent
}

/// Checks that everything is there, also after a start.
fn check(rig: &mut Rig) {
    for restarted in [false, true] {
        assert_eq!((rig.log.damage(), rig.log.is_damaged()), (vec![], false));
        assert_eq!((rig.offsets().len(), rig.entries().len()), (8, 8));
        let segments = rig.log.shared.segments();
        assert!(segments.sealed.windows(2).all(|pair| pair[0].tip == pair[1].base));
        if !restarted {
            rig.mark();
            let recovered = rig.restart();
            assert_eq!((recovered.holes, recovered.damage), (vec![], vec![]));
        }
    }
    let names = rig.fs.list(&rig.folder()).unwrap();
    assert!(!names.iter().any(|name| paths::is_unfinished(name)), "{names:?}");
}

#[test]
fn a_damaged_entry_is_replaced_by_another_replica_s_and_everything_is_served_again() {
    for header in [false, true] {
        let (mut rig, entries, index) = damaged(header);
        assert!(rig.log.damaged_stretch(index, 0).is_none(), "what is not committed may still be cut");
        let held = rig.log.reader().read(Offset(0), Offset(9), usize::MAX, true).unwrap().batches;
        assert_eq!(repair(&mut rig, &entries), 1, "one entry is asked for");
        assert_eq!(held.len(), 3, "who reads the old file keeps it");
        check(&mut rig);
    }
}

#[test]
fn a_file_that_is_gone_is_built_anew_and_none_of_its_neighbours_is_taken_for_it() {
    for restarted in [false, true] {
        for sequence in [1, 2] {
            let (mut rig, entries) = filled();
            rig.mark();
            let count = rig.frames(sequence).len();
            let first = rig.frames(sequence)[0].1.base_offset;
            std::fs::remove_file(rig.segment(sequence)).unwrap();
            if restarted {
                let recovered = rig.restart();
                rig.log.note_holes(&recovered.holes);
            } else {
                // No reader has it open.
                rig.log.shared.forget(sequence);
            }
            let refused = rig.log.reader().read(first, Offset(24), usize::MAX, true).unwrap_err();
            let last = Offset(first.0 + 3 * count as i64 - 1);
            assert!(
                matches!(refused, ReadError::Damaged { first: a, last: b } if (a, b) == (first, last)),
                "{refused}"
            );
            assert_eq!(repair(&mut rig, &entries), count, "each of its entries is asked for");
            check(&mut rig);
        }
    }
}

#[test]
fn a_file_without_a_name_that_somebody_reads_is_repaired_from_it_alone() {
    let (mut rig, _) = filled();
    rig.log.reader().read(Offset(6), Offset(12), usize::MAX, true).unwrap();
    std::fs::remove_file(rig.segment(2)).unwrap();
    let base = rig.log.shared.segments().sealed[1].base;
    rig.log.shared.damaged_entries().note(base.index.next());
    assert_eq!(repair(&mut rig, &[]), 0);
    check(&mut rig);
}

#[test]
fn a_damaged_header_block_is_written_anew() {
    let (mut rig, _) = filled();
    rig.damage(2, 9, |bytes| bytes[0] ^= 1);
    let base = rig.log.shared.segments().sealed[1].base;
    rig.log.shared.damaged_entries().note(base.index.next());
    assert_eq!(repair(&mut rig, &[]), 0);
    check(&mut rig);
}

#[test]
fn a_whole_file_of_another_history_is_replaced() {
    let (mut rig, entries) = filled();
    let mut other = Rig::new(SMALL);
    other.append(&Script { term: 7, ..Script::start() }.batches(8));
    other.settle();
    let count = rig.frames(1).len();
    std::fs::copy(other.segment(1), rig.segment(1)).unwrap();
    rig.log.shared.damaged_entries().note(entries[0].index);
    assert_eq!(repair(&mut rig, &entries), count, "nothing of it is believed");
    check(&mut rig);
}

#[test]
fn damage_without_a_record_is_repaired_too() {
    let mut rig = Rig::new(SMALL);
    let mut script = Script::start();
    let mut entries = script.batches(4);
    entries.push(script.noop());
    entries.extend(script.batches(3));
    rig.append(&entries);
    rig.settle();
    let place = rig.frames(2).iter().find(|(_, header)| header.count == 0).unwrap().0;
    rig.damage(2, place + 30, |bytes| bytes[0] ^= 4);
    let refused = rig.log.reader().entries(Index(15), Index(16), 1).unwrap_err();
    assert!(matches!(refused, ReadError::DamagedEntry { index: Index(15) }));
    assert_eq!(rig.log.damage(), [], "readers miss nothing");
    assert_eq!(repair(&mut rig, &entries), 1);
    assert_eq!(rig.entries().len(), 8);
}

#[test]
fn entries_that_are_not_what_the_log_held_repair_nothing() {
    let (mut rig, entries, index) = damaged(false);
    let right = entry(&entries, index);
    let other = entry(&entries, index.next());
    let wrong = [
        Entry { index, ..other },
        Entry { term: Term(right.term.0 + 1), ..right.clone() },
        Entry { append_time: right.append_time + 1, ..right.clone() },
        Entry { payload: right.payload.slice(..right.payload.len() - 1), ..right.clone() },
    ];
    let stretch = stretch(&mut rig).unwrap();
    for entry in wrong {
        let Progress::Lacks(rebuild, run) = rig.log.reader().repair(stretch, None).unwrap() else {
            panic!("it lacks one")
        };
        assert_eq!(run, (index, index));
        let progress = rebuild.go_on(None, std::slice::from_ref(&entry)).unwrap();
        assert!(matches!(progress, Progress::Differs(_)), "{entry:?}: {progress:?}");
    }
    assert!(rig.log.is_damaged(), "it is as it was");
}

#[test]
fn what_nobody_has_is_lost_until_it_is_found() {
    let (mut rig, entries, _) = damaged(false);
    let reader = rig.log.reader();
    let [range] = rig.log.damage()[..] else { panic!("one range") };
    assert_eq!(reader.lost_at(range.first), None, "it may still come");
    let stretch = stretch(&mut rig).unwrap();
    assert_eq!(rig.log.give_up(&stretch, 50), [range]);
    assert_eq!(reader.lost_at(range.last), Some(OffsetRange { first: range.last, last: range.last }));
    assert_eq!(rig.log.give_up(&stretch, 50), [], "once");
    assert!(rig.log.damaged_stretch(Index(u64::MAX), 49).is_none(), "it is left alone for a while");
    assert!(rig.log.damaged_stretch(Index(u64::MAX), 50).is_some());
    rig.log.try_repairs_again();
    assert_eq!(reader.lost_at(range.first), None, "it may come from who answers again");
    assert_eq!(repair(&mut rig, &entries), 1);
    assert_eq!(reader.lost_at(range.first), None);
    check(&mut rig);
}

#[test]
fn a_start_finds_damage_that_was_found_while_the_log_was_written() {
    for sealed in [false, true] {
        let mut rig = Rig::new(SMALL);
        let mut script = Script::start();
        rig.append(&script.batches(2));
        rig.settle();
        let (place, frame) = rig.frames(1)[1];
        rig.damage(1, payload_at(place) + 65, |bytes| bytes[0] ^= 4);
        rig.log.reader().read(frame.base_offset, Offset(6), 1, true).unwrap_err();
        if sealed {
            rig.append(&script.batches(4));
        }
        rig.mark();
        rig.close();
        let recovered = rig.restart();
        assert_eq!(recovered.damage, [OffsetRange { first: Offset(3), last: Offset(5) }], "{sealed}");
    }
}

/// Repairs a stretch without entries of another replica.
fn repair_alone(rig: &mut Rig) {
    let stretch = stretch(rig).unwrap();
    let mut progress = rig.log.reader().repair(stretch, None).unwrap();
    loop {
        progress = match progress {
            Progress::Lacks(rebuild, run) => rebuild.give_up(rig.log.with_terms(run)).unwrap(),
            Progress::Built(built) => return install(rig, &stretch, built),
            other => panic!("{other:?}"),
        };
    }
}

/// A segment's file is gone, and no reader has it open.
fn without_second_file() -> Rig {
    let (rig, _) = filled();
    std::fs::remove_file(rig.segment(2)).unwrap();
    rig.log.shared.forget(2);
    let base = rig.log.shared.segments().sealed[1].base;
    rig.log.shared.damaged_entries().note(base.index.next());
    rig
}

#[test]
fn the_meta_log_has_the_terms_of_a_hole_until_a_truncation() {
    let mut rig = Rig::new(BIG);
    let mut script = Script::start();
    let mut entries = Vec::new();
    for term in [6, 6, 8, 9, 9] {
        script.term = term;
        entries.extend(script.batches(1));
    }
    rig.append(&entries);
    rig.mark();

    // Only the first and the last entry remain.
    let frames = rig.frames(1);
    rig.damage(1, frames[1].0, |bytes| bytes[..(frames[4].0 - frames[1].0) as usize].fill(0));
    assert_eq!(rig.restart().holes.len(), 1);
    for entry in &entries {
        assert_eq!(rig.log.term_of(entry.index), entry.term);
        assert_eq!(rig.log.known_term_from(entry.index), Some(entry.term));
    }

    let mut meta = PartitionMeta { durable_index: entries[4].index.0, ..PartitionMeta::default() };
    let lowered = MetaField::LowerDurable { index: entries[2].index, term: Term(8) };
    for what in [rig.log.terms_to_store(entries[4].index), lowered] {
        meta = PartitionMeta::after(Some(meta), &MetaChange { partition: PARTITION, what }).unwrap();
    }
    assert_eq!(meta.stored_terms().next_back(), Some((entries[2].index, Term(8))));
}

#[test]
fn what_no_replica_will_have_is_left_out_and_readers_are_told() {
    for (mut rig, first, next) in
        [(damaged(false).0, 12, 15), (damaged(true).0, 12, 15), (without_second_file(), 9, 18)]
    {
        repair_alone(&mut rig);
        let (first, next) = (Offset(first), Offset(next));
        let lost = OffsetRange { first, last: Offset(next.0 - 1) };
        for restarted in [false, true] {
            if restarted {
                rig.mark();
                assert_eq!(rig.restart().holes, []);
            }
            assert_eq!((rig.log.damage(), rig.log.is_damaged(), rig.entries().len()), (vec![], false, 8));
            let reader = rig.log.reader();
            assert_eq!(reader.losses().current, [lost]);
            let read = |from| reader.read(from, Offset(24), usize::MAX, true);
            assert_eq!(read(Offset(0)).unwrap().next_offset, first);
            let refused = read(first).unwrap_err().to_string();
            assert_eq!(refused, format!("offsets {first}..={} are damaged", lost.last));
            assert_eq!(reader.lost_at(first), Some(lost), "nobody waits for them");
            assert_eq!(read(next).unwrap().next_offset, Offset(24));
        }
    }
}

/// Frames of a later segment look like the end of a hole that covers all segments between the two.
#[test]
fn no_offset_stays_damaged_after_a_later_file_took_a_segments_name() {
    let (mut rig, entries) = filled();
    std::fs::copy(rig.segment(3), rig.segment(1)).unwrap();
    rig.log.reader().mark(entries[0].index, Offset(0), entries[7].base_offset);
    look_at_damage(&mut rig, &entries, true);
    // The last of these offsets are in the active segment, which is sealed first.
    rig.settle();
    look_at_damage(&mut rig, &entries, true);
    check(&mut rig);
}

/// The second segment was cut short before the start, so the log knows a shorter file than the repair builds.
fn cut_short() -> (Rig, Vec<Entry>) {
    let (mut rig, entries) = filled();
    rig.mark();
    let file = std::fs::File::options().write(true).open(rig.segment(2)).unwrap();
    file.set_len(rig.frames(2)[1].0).unwrap();
    rig.remove_indexes();
    let holes = rig.restart().holes;
    rig.log.note_holes(&holes);
    // The file is then replaced under its readers.
    rig.log.had_holes = false;
    (rig, entries)
}

#[test]
fn a_reader_from_before_a_repair_leaves_no_old_map_behind() {
    let (mut rig, entries) = cut_short();
    let before = rig.log.shared.segments();
    repair(&mut rig, &entries);
    rig.log.shared.load(&before.sealed[1]).unwrap();
    check(&mut rig);
}

#[test]
fn a_read_during_a_repair_leaves_no_record_out() {
    let (mut rig, entries) = cut_short();
    // The read waits in the first segment, until the pipe in the place of its index file gets a writer.
    let pipe = paths::index_path(&rig.folder(), 1);
    std::fs::remove_file(&pipe).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
    rig.log.shared.forget(1);
    let (reader, segments) = (rig.log.reader(), rig.log.shared.segments());
    let holders = Arc::strong_count(&segments);
    let reading = std::thread::spawn(move || reader.read(Offset(0), Offset(24), usize::MAX, true));
    while Arc::strong_count(&segments) == holders {
        std::thread::yield_now();
    }
    repair(&mut rig, &entries);
    std::fs::write(&pipe, []).unwrap();
    let read = reading.join().unwrap().unwrap();
    assert_eq!(read.next_offset, entries[read.batches.len() - 1].next_offset());
}

/// Gives the replica two peers, so that damage quarantines it.
fn replicate(rig: &mut Rig) {
    let voters = Voters { voters: vec![1, 2, 3], ..Voters::default() };
    let what = MetaField::Conf { applied: Index(10), voters };
    rig.disk
        .run(vec![Round { meta: vec![MetaChange { partition: PARTITION, what }], ..Round::default() }])
        .unwrap();
}

/// Restarts the log as a shard does.
fn restart(rig: &mut Rig) -> Recovered {
    let recovered = rig.restart();
    rig.log.note_holes(&recovered.holes);
    if recovered.needs_quarantine(&rig.meta()) {
        rig.log.quarantine();
    }
    recovered
}

#[test]
fn no_index_file_keeps_the_producers_that_were_derived_around_a_hole() {
    let mut rig = Rig::new(SMALL);
    replicate(&mut rig);
    let mut script = Script::start();
    let mut entries = vec![script.transactional(1), script.produced(2, 0), script.marker(1)];
    entries.extend(script.batches(12));
    rig.append(&entries);
    rig.mark();
    let exact = rig.restart().producers;
    for (place, _) in &rig.frames(1)[1..3] {
        rig.damage(1, payload_at(*place) + 65, |bytes| bytes[0] ^= 4);
    }
    rig.remove_indexes();
    assert_ne!(restart(&mut rig).producers, exact);
    rig.close();
    repair(&mut rig, &entries);
    assert_eq!(rig.restart().producers, exact);
}

#[test]
fn a_damaged_log_keeps_its_torn_tail_until_it_is_repaired() {
    let (mut rig, entries) = filled();
    replicate(&mut rig);
    rig.mark();
    let (place, last) = *rig.frames(3).last().unwrap();
    rig.damage(3, place + last.frame_bytes(), |bytes| bytes[..8].fill(7));
    rig.damage(1, payload_at(rig.frames(1)[1].0) + 65, |bytes| bytes[0] ^= 4);
    rig.remove_indexes();
    for _ in 0..2 {
        restart(&mut rig);
        assert!(rig.log.may_be_cut_short() && rig.log.active.has_rest());
    }
    repair(&mut rig, &entries);
    assert!(!rig.log.active.has_rest());
}

#[test]
fn damage_on_both_sides_of_a_segment_boundary_is_repaired() {
    let (mut rig, entries) = filled();
    replicate(&mut rig);
    rig.mark();
    for (sequence, place) in [(1, rig.frames(1)[2].0), (2, rig.frames(2)[0].0)] {
        rig.damage(sequence, place, |bytes| bytes[..32].fill(1));
    }
    rig.remove_indexes();
    restart(&mut rig);
    assert_eq!(repair(&mut rig, &entries), 2);
    check(&mut rig);
}

#[test]
fn a_log_opens_although_an_index_file_hides_a_damaged_uncommitted_header() {
    let (mut rig, entries) = filled();
    replicate(&mut rig);
    rig.mark();
    rig.damage(2, rig.frames(2)[1].0, |bytes| bytes[..32].fill(1));
    assert_eq!(restart(&mut rig).holes.len(), 1);
    assert_eq!(repair(&mut rig, &entries), 1);
}

#[test]
fn a_damaged_log_lends_all_its_intact_entries() {
    let (rig, entries, index) = damaged(true);
    let stretch = rig.log.stretch_with(index).unwrap();
    let lend = |first| rig.log.reader().lend(&stretch, (first, index.next()), usize::MAX).unwrap();
    assert_eq!(lend(index), Loan::DamagedTo(index));
    let Loan::Entries { entries: lent, .. } = lend(index.next()) else { panic!("it is intact") };
    assert_eq!(
        lent.iter().map(|entry| entry.base_offset).collect::<Vec<_>>(),
        [entry(&entries, index.next()).base_offset]
    );
}

#[test]
fn records_that_turn_out_damaged_after_their_entry_was_given_up_are_decided_at_once() {
    let (mut rig, _) = filled();
    let (place, frame) = rig.frames(2)[0];
    rig.damage(2, payload_at(place) + 65, |bytes| bytes[0] ^= 4);
    // A read by index names no offsets.
    rig.log.reader().entries(frame.index, frame.index.next(), 1).unwrap_err();
    let damaged = stretch(&mut rig).unwrap();
    assert_eq!(rig.log.give_up(&damaged, 600), []);
    assert!(stretch(&mut rig).is_none());

    let reader = rig.log.reader();
    reader.read(frame.base_offset, Offset(24), usize::MAX, true).unwrap_err();
    let damaged = stretch(&mut rig).unwrap();
    let lost = rig.log.give_up(&damaged, 600);
    assert_eq!(lost.iter().map(|range| range.first).collect::<Vec<_>>(), [frame.base_offset]);

    reader.read(frame.base_offset, Offset(24), usize::MAX, true).unwrap_err();
    assert!(stretch(&mut rig).is_none(), "known damage does not start another repair");
}
