//! Reads that continue at a bookmark.

use std::cell::Cell;

use caudal_broker_base::ids::Offset;

use crate::limits::BOOKMARKS_PER_SEGMENT_MAX;
use crate::rig::{BIG, Rig, SMALL, Script, stored};
use crate::{Entry, ReadError};

thread_local! {
    pub(super) static STEPS: Cell<usize> = const { Cell::new(0) };
}

/// Reads one entry, and returns the number of frames that this visited.
fn read(rig: &Rig, entry: &Entry) -> usize {
    STEPS.set(0);
    let read = rig.log.reader().read(entry.base_offset, entry.next_offset(), usize::MAX, false).unwrap();
    assert_eq!(read.batches, [stored(entry).payload]);
    STEPS.get()
}

#[test]
fn consumers_near_the_tail_visit_only_the_frames_that_they_receive() {
    for config in [BIG, SMALL] {
        let (mut rig, entries) = (Rig::new(config), Script::start().batches(20));
        for (newest, entry) in entries.iter().enumerate() {
            rig.append(std::slice::from_ref(entry));
            rig.settle();
            for lag in [0, 0, 2, 0, 1] {
                assert_eq!(read(&rig, &entries[newest.saturating_sub(lag)]), 1, "{newest} - {lag}");
            }
        }
    }
}

#[test]
fn old_bookmarks_are_forgotten() {
    let (mut rig, entries) = (Rig::new(BIG), Script::start().batches(BOOKMARKS_PER_SEGMENT_MAX + 3));
    rig.append(&entries);
    assert!(entries.iter().all(|entry| read(&rig, entry) == 1));
    assert_eq!([4, 3].map(|at| read(&rig, &entries[at])), [1, 4]);
}

#[test]
fn a_truncation_invalidates_bookmarks() {
    for config in [BIG, SMALL] {
        let (mut rig, mut script) = (Rig::new(config), Script::start());
        rig.append(&[script.batch()]);
        for (term, bytes) in [(6, 100), (7, 30)] {
            let mut script = Script { term, ..script };
            let entries = [(); 5].map(|()| script.sized(bytes));
            rig.append(&entries);
            rig.settle();
            for entry in entries.iter().rev() {
                read(&rig, entry);
            }
        }
    }
}

#[test]
fn a_damaged_header_after_a_bookmark_is_reported() {
    let (mut rig, entries) = (Rig::new(BIG), Script::start().batches(4));
    rig.append(&entries);
    rig.settle();
    read(&rig, &entries[1]);
    rig.damage(1, rig.frames(1)[2].0, |bytes| bytes[0] ^= 1);
    let damaged = rig.log.reader().read(Offset(6), Offset(12), usize::MAX, false);
    assert!(matches!(damaged, Err(ReadError::Damaged { first: Offset(6), last: Offset(8) })), "{damaged:?}");
    read(&rig, &entries[3]);
}
