//! Committed reads of a log with transactions.

use bytes::Bytes;
use caudal_proto::batch::Marker;
use caudal_proto::checksum;

use super::*;
use crate::rig::{BIG, Rig, SMALL, Script, payload_at};
use crate::{Entry, Fate, Head, Link, LogConfig, ReadLimit, Tip};

const END: i64 = 29;

/// Producer 1 aborts offset 0 with the marker at 16, and commits 17 with that at 19. Producer 2 commits 2 with that at 20. The
/// batch at 21 stays open, and the others have no producer.
fn log(config: LogConfig) -> Rig {
    let (mut rig, mut script) = (Rig::new(config), Script::start());
    let batch = |script: &mut Script, id| {
        let entry = script.produced(id, 0);
        let mut payload = entry.payload.to_vec();
        payload[ATTRIBUTES.0] |= 0x10;
        let crc = checksum::crc32c(&payload[21..]);
        payload[17..21].copy_from_slice(&crc.to_be_bytes());
        Entry { payload: payload.into(), ..entry }
    };
    let marker = |script: &mut Script, producer_id, commit| {
        let (entry, payload) =
            (script.batch(), Marker { producer_id, epoch: 1, number: 1, commit }.to_batch(5));
        script.offset -= 2;
        Entry { count: 1, payload, ..entry }
    };
    let at = &mut script;
    let entries = [
        vec![batch(at, 1), batch(at, 2)],
        at.batches(4),
        vec![marker(at, 1, false), batch(at, 1), marker(at, 1, true), marker(at, 2, true), batch(at, 2)],
        at.batches(4),
    ];
    rig.append(&entries.concat());
    rig.mark();
    assert!(config == BIG || rig.log.segments_len() > 2);
    rig
}

fn read(rig: &Rig, from: i64, visibility: Visibility) -> Result<(Vec<i64>, i64), ReadError> {
    let read = rig.log.reader().read_visible(
        (Offset(from), Offset(END)),
        ReadLimit::About(1 << 20),
        true,
        visibility,
    )?;
    let offset = |batch: &Bytes| Header::parse(batch).unwrap().base_offset;
    Ok((read.batches.iter().map(offset).collect(), read.next_offset.0))
}

#[test]
fn aborted_batches_are_dropped_across_segments_and_after_reopening() {
    for config in [BIG, SMALL] {
        let mut rig = log(config);
        // While running, with index files, and without them.
        for round in 0..3 {
            let committed = vec![2, 4, 7, 10, 13, 17];
            assert_eq!(read(&rig, 0, Visibility::COMMITTED_RECORDS).unwrap(), (committed.clone(), 21));
            assert_eq!(
                read(&rig, 16, Visibility { committed_only: true, markers: true }).unwrap().0,
                [16, 17, 19, 20]
            );
            assert_eq!(
                read(&rig, 0, Visibility { committed_only: false, markers: false }).unwrap().0.len(),
                10
            );
            let scanned = rig.log.reader().scan(Offset(0), Offset(21), usize::MAX).unwrap();
            assert_eq!(scanned.batches.len(), committed.len(), "what the cleaner keeps");
            if round == 1 {
                rig.remove_indexes();
            }
            rig.restart();
        }
    }
}

#[test]
fn a_damaged_abort_marker_never_lets_the_next_commit_expose_its_batch() {
    for (config, in_header, reopens) in
        (0..8).map(|bits| ([BIG, SMALL][bits & 1], bits & 2 != 0, bits & 4 != 0))
    {
        let mut rig = log(config);
        let mut frames = (1..=rig.log.segments_len() as u64)
            .flat_map(|it| rig.frames(it).into_iter().map(move |frame| (it, frame)));
        let (sequence, (position, _)) =
            frames.find(|(_, (_, frame))| frame.base_offset == Offset(16)).unwrap();
        // The byte that turns the abort into a commit, or one of the frame's header.
        rig.damage(sequence, if in_header { position + 30 } else { payload_at(position) + 69 }, |bytes| {
            bytes[0] ^= 1
        });
        if reopens {
            rig.remove_indexes();
            rig.restart();
        }
        match read(&rig, 0, Visibility::COMMITTED_RECORDS) {
            // The outcome is still in memory, or the start has corrected the header.
            Ok((offsets, _)) => assert!((!reopens || in_header) && offsets[0] == 2, "{offsets:?}"),
            Err(error) => assert!(reopens && matches!(error, ReadError::Damaged { .. }), "{error}"),
        }
        assert_eq!(read(&rig, 17, Visibility::COMMITTED_RECORDS).unwrap(), (vec![17], 21));
    }
}

/// A repaired segment has no index file either.
#[test]
fn a_reader_waits_for_a_marker_whose_damage_it_finds_in_a_segment_without_an_index_file() {
    for loses_rest in [false, true] {
        let rig = log(SMALL);
        let mut frames = (1..rig.log.segments_len() as u64)
            .flat_map(|it| rig.frames(it).into_iter().map(move |frame| (it, frame)));
        let (sequence, (position, _)) =
            frames.find(|(_, (_, frame))| frame.base_offset == Offset(16)).unwrap();
        match loses_rest {
            true => rig.damage(sequence, position, |bytes| bytes.fill(0)),
            false => rig.damage(sequence, payload_at(position) + 69, |bytes| bytes[0] ^= 1),
        }
        rig.remove_indexes();
        rig.log.shared.forget(sequence);
        let result = read(&rig, 0, Visibility::COMMITTED_RECORDS);
        assert!(matches!(result, Err(ReadError::Damaged { first: Offset(16), .. })), "{result:?}");
        assert!(rig.log.is_damaged() && rig.log.reader().lost_at(Offset(0)).is_none());
    }
}

#[test]
fn an_export_keeps_every_batch_and_waits_for_the_repair_of_a_marker() {
    let mut rig = log(SMALL);
    let fates = |rig: &Rig, from, accepts_loss| {
        let exported = rig.log.reader().export((Offset(from), Offset(21)), usize::MAX, accepts_loss).ok()?;
        Some((exported.batches.iter().map(|(_, fate)| *fate).collect::<Vec<_>>(), exported.lost))
    };
    assert_eq!(fates(&rig, 0, false).unwrap().0, [&[Fate::Aborted][..], &[Fate::Committed; 9]].concat());
    let mut frames = (1..=rig.log.segments_len() as u64)
        .flat_map(|it| rig.frames(it).into_iter().map(move |frame| (it, frame)));
    let (sequence, (position, marker)) =
        frames.find(|(_, (_, frame))| frame.base_offset == Offset(16)).unwrap();
    assert_eq!(rig.log.reader().frame_ending_at(Offset(17)).unwrap(), Some(Tip::of(&marker)));

    rig.damage(sequence, payload_at(position) + 69, |bytes| bytes[0] ^= 1);
    rig.remove_indexes();
    rig.restart();
    assert_eq!((fates(&rig, 0, true), fates(&rig, 16, true)), (None, None), "a repair may succeed");
    let lost = rig.log.reader().lose(Offset(16), Offset(17));
    assert_eq!((fates(&rig, 0, false), fates(&rig, 16, false)), (None, None), "a replica may return");
    assert_eq!((fates(&rig, 0, true), fates(&rig, 16, true)), (None, None), "the loss is not accepted");
    rig.accept(&[lost]);
    assert_eq!(fates(&rig, 0, true).unwrap().0[0], Fate::Unknown);
    assert_eq!(fates(&rig, 16, true), Some((vec![], Some(lost))));
}

fn uploaded_to(end: i64) -> Rig {
    let mut rig = log(SMALL);
    assert!(rig.log.set_head(Head { link: Link { end: Offset(end), ..Link::default() }, ..Head::default() }));
    rig
}

#[test]
fn eviction_stops_at_the_head_and_redirects_a_read_that_it_overtakes() {
    let mut rig = uploaded_to(21);
    rig.log.evict(Offset(END), rig.log.written());
    let reader = rig.log.reader();
    assert!((Offset(1)..=Offset(21)).contains(&rig.log.start().next_offset));
    // The read has its batch already. The marker may have been deleted with it.
    assert!(matches!(reader.outcome(1, Offset(0)), Err(ReadError::Remote { .. })));
    rig.settle();
    rig.restart();
    assert!(matches!(read(&rig, 0, Visibility::ALL), Err(ReadError::Remote { .. })));
    assert!(!rig.log.has_clean_range() && read(&rig, 21, Visibility::ALL).is_ok());
}

#[test]
fn uploaded_records_that_no_replica_can_repair_are_read_from_the_store() {
    let rig = uploaded_to(21);
    rig.damage(1, payload_at(rig.frames(1)[0].0) + 30, |bytes| bytes[0] ^= 1);
    assert!(matches!(read(&rig, 0, Visibility::ALL), Err(ReadError::Damaged { .. })));
    rig.log.reader().lose(Offset(0), Offset(2));
    assert!(matches!(read(&rig, 0, Visibility::ALL), Err(ReadError::Remote { .. })));
}
