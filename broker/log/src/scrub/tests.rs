//! A scrub finds every kind of damage.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;
use crate::OffsetRange;
use crate::rig::{Rig, SMALL, Script, payload_at};

/// Counts the bytes, and allows only a limited number.
struct Counted {
    bytes: AtomicUsize,
    most: usize,
}

impl Pace for Counted {
    fn before(&self, bytes: usize) -> io::Result<()> {
        match self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > self.most {
            true => Err(io::ErrorKind::Interrupted.into()),
            false => Ok(()),
        }
    }
}

/// Scrubs all segments. Returns their numbers, and how many damaged places each one has.
fn scrub(rig: &Rig) -> Vec<(u64, usize)> {
    let pace: Arc<dyn Pace> = Arc::new(Counted { bytes: AtomicUsize::new(0), most: usize::MAX });
    let (mut found, mut after) = (Vec::new(), 0);
    while let Some(Scrubbed { sequence, damaged }) = rig.log.reader().scrub(after, &pace).unwrap() {
        found.push((sequence, damaged));
        after = sequence;
    }
    found
}

/// Three segments; the last one is active.
fn filled() -> Rig {
    let mut rig = Rig::new(SMALL);
    rig.append(&Script::start().batches(8));
    rig.settle();
    assert_eq!(scrub(&rig), [(1, 0), (2, 0), (3, 0)]);
    rig
}

#[test]
fn a_finding_is_pending_at_once_and_until_it_is_repaired_or_postponed() {
    let rig = filled();
    let reader = rig.log.reader();
    assert!(!reader.has_pending_repair(false));
    for sequence in [1, 3] {
        rig.damage(sequence, payload_at(rig.frames(sequence)[0].0) + 65, |bytes| bytes[0] ^= 4);
    }
    scrub(&rig);
    assert!(reader.has_pending_repair(false) && reader.has_pending_repair(true));

    let [first, last] = [1, 3].map(|sequence| rig.log.stretch_with(rig.frames(sequence)[0].1.index).unwrap());
    rig.log.put_off(&first, 100);
    assert!(reader.has_pending_repair(false), "the last segment has no verdict");
    assert!(!reader.has_pending_repair(true), "a quarantined log does not get past its first damage");
    rig.log.is_whole(&last);
    assert!(rig.log.is_damaged() && !reader.has_pending_repair(false));
}

#[test]
fn a_changed_bit_is_found_in_every_segment_and_every_part_of_a_frame() {
    for sequence in 1..=3 {
        for in_payload in [false, true] {
            let rig = filled();
            let (place, frame) = rig.frames(sequence)[0];
            let at = if in_payload { payload_at(place) + 65 } else { place + 30 };
            rig.damage(sequence, at, |bytes| bytes[0] ^= 4);
            let found: Vec<u64> =
                scrub(&rig).into_iter().filter(|found| found.1 > 0).map(|found| found.0).collect();
            assert_eq!(found, [sequence]);
            let [OffsetRange { first, last }] = rig.log.damage()[..] else { panic!("one range") };
            assert_eq!(first, frame.base_offset);
            assert!(last.0 + 1 >= frame.next_offset().0);
            assert!(rig.log.is_damaged());
        }
    }
}

#[test]
fn trimmed_damage_needs_no_acceptance() {
    let mut rig = filled();
    for (place, _) in &rig.frames(1)[..2] {
        rig.damage(1, payload_at(*place) + 65, |bytes| bytes[0] ^= 4);
    }
    rig.log.set_log_start(Offset(4), Index(100));

    scrub(&rig);
    assert_eq!(rig.log.reader().unaccepted_damage(), [OffsetRange { first: Offset(4), last: Offset(5) }]);
}

#[test]
fn a_file_that_is_gone_cut_short_or_unnamed_is_found() {
    for sequence in 1..=2 {
        let rig = filled();
        std::fs::remove_file(rig.segment(sequence)).unwrap();
        assert_eq!(scrub(&rig)[sequence as usize - 1], (sequence, 1));
        assert_eq!(rig.log.damage()[0].first, Offset(if sequence == 1 { 0 } else { 9 }));

        let rig = filled();
        let second = rig.frames(sequence)[1];
        let file = std::fs::File::options().write(true).open(rig.segment(sequence)).unwrap();
        file.set_len(second.0 + 7).unwrap();
        assert_eq!(scrub(&rig)[sequence as usize - 1], (sequence, 1));
        assert_eq!(rig.log.damage()[0].first, second.1.base_offset);

        let rig = filled();
        rig.damage(sequence, 9, |bytes| bytes[0] ^= 1);
        assert_eq!(scrub(&rig)[sequence as usize - 1], (sequence, 1));
        assert_eq!((rig.log.damage(), rig.log.is_damaged()), (vec![], true), "its records can be read");
    }
}

#[test]
fn the_segment_before_a_missing_one_is_not_taken_for_damaged() {
    let mut rig = filled();
    rig.mark();
    std::fs::remove_file(rig.segment(2)).unwrap();
    let at_start = rig.restart().damage;
    assert_eq!(at_start[0].first, Offset(9));

    scrub(&rig);
    assert_eq!(rig.log.damage(), at_start);
}

#[test]
fn a_whole_file_of_another_history_is_found() {
    let rig = filled();
    let mut other = Rig::new(SMALL);
    let mut script = Script { term: 7, ..Script::start() };
    other.append(&script.batches(8));
    other.settle();
    std::fs::copy(other.segment(1), rig.segment(1)).unwrap();
    assert_eq!(scrub(&rig)[0], (1, 1));
}

/// As soon as something is read, another leader's entry replaces the last one.
struct Cutting(Mutex<Rig>);

impl Pace for Cutting {
    fn before(&self, _bytes: usize) -> io::Result<()> {
        let mut rig = self.0.lock().unwrap();
        if rig.log.truncations() == 0 {
            rig.append(&[Script { index: 18, term: 7, offset: 21 }.noop()]);
            rig.settle();
        }
        Ok(())
    }
}

#[test]
fn entries_that_are_cut_while_they_are_read_are_not_damaged() {
    let rig = filled();
    let reader = rig.log.reader();
    let cutting = Arc::new(Cutting(Mutex::new(rig)));
    let pace = Arc::clone(&cutting) as Arc<dyn Pace>;
    assert_eq!(reader.scrub(2, &pace).unwrap(), Some(Scrubbed { sequence: 3, damaged: 0 }));
    let rig = cutting.0.lock().unwrap();
    assert_eq!((rig.log.truncations(), rig.log.damage(), rig.log.is_damaged()), (1, vec![], false));
}

#[test]
fn damage_is_found_although_later_entries_are_cut_during_the_read() {
    let rig = filled();
    let (place, frame) = rig.frames(1)[0];
    rig.damage(1, payload_at(place) + 65, |bytes| bytes[0] ^= 4);
    let reader = rig.log.reader();
    let cutting = Arc::new(Cutting(Mutex::new(rig)));
    let pace = Arc::clone(&cutting) as Arc<dyn Pace>;

    assert_eq!(reader.scrub(0, &pace).unwrap(), Some(Scrubbed { sequence: 1, damaged: 1 }));
    let rig = cutting.0.lock().unwrap();
    assert_eq!((rig.log.truncations(), rig.log.damaged_indexes()), (1, vec![frame.index]));
}

#[test]
fn a_reopened_log_inherits_the_findings_that_were_not_repaired() {
    let mut rig = filled();
    rig.mark();
    let [first, second] = [1, 2].map(|sequence| {
        let (place, frame) = rig.frames(sequence)[0];
        rig.damage(sequence, payload_at(place) + 65, |bytes| bytes[0] ^= 4);
        frame.index
    });
    let previous = rig.log.reader();
    let repaired = rig.log.stretch_with(first).unwrap();
    let reopened = rig.open_log().log;
    scrub(&rig);
    assert!(!previous.is_superseded() && !reopened.is_damaged());

    reopened.inherit_damage(&previous, Some(&repaired));
    assert_eq!(reopened.damaged_indexes(), [second]);
    assert!(previous.is_superseded() && !reopened.reader().is_superseded());
}

#[test]
fn a_scrub_that_is_stopped_finds_nothing() {
    let rig = filled();
    std::fs::write(rig.segment(1), b"nothing").unwrap();
    let pace: Arc<dyn Pace> = Arc::new(Counted { bytes: AtomicUsize::new(0), most: 6 });
    assert_eq!(rig.log.reader().scrub(0, &pace).unwrap_err().kind(), io::ErrorKind::Interrupted);
    assert!(!rig.log.is_damaged());
}
