//! Reads and lookups equal a linear search, also after retention has deleted objects.

use caudal_broker_base::ids::Term;
use caudal_broker_log::{Epoch, ObjectId, OffsetRange};

use super::*;

#[test]
fn reads_and_lookups_equal_a_linear_search() {
    for seed in seeds() {
        let mut history = History::new(seed, 30);
        while history.log_start < history.head().link.end {
            let (head, start, records) = (history.head(), history.log_start, history.records());
            let max_bytes = history.below(900) as usize;
            for (limit, visibility) in [
                (ReadLimit::About(max_bytes), Visibility::ALL),
                (ReadLimit::FirstOrAtMost(max_bytes), Visibility::COMMITTED_RECORDS),
            ] {
                assert!(
                    history.consume(start, limit, visibility)
                        == (history.expected(start, visibility), vec![]),
                    "seed {seed}"
                );
            }
            let objects = history.objects();
            for time in (start.0..head.link.end.0 + 170).step_by(11) {
                let expected = records.iter().find(|record| record.1 >= time).copied();
                assert_eq!(objects.offset_for_time(&head, start, time).unwrap(), expected, "seed {seed}");
            }
            let newest = records.iter().rev().max_by_key(|record| record.1).copied();
            assert_eq!(objects.newest_record(&head, start).unwrap(), newest, "seed {seed}");
            for term in 1..=head.link.term.0 {
                let last =
                    history.batches.iter().rfind(|(batch, _)| batch.header.leader_epoch as u64 <= term);
                let expected = (term < head.link.term.0)
                    .then(|| last.map_or(start, |(batch, _)| batch.next().max(start)));
                assert_eq!(
                    objects.end_of_term(&head, start, Term(term)).unwrap().map(|end| end.next_offset),
                    expected,
                    "seed {seed}"
                );
            }
            history.log_start = Offset(start.0 + history.below(40)).min(head.link.end);
            history.commit();
            history.objects().delete(&history.objects().sweep(&history.head()).unwrap().garbage).unwrap();
        }
    }
}

#[test]
fn a_read_crosses_chunks_and_keeps_to_its_limit() {
    let mut history = History::default();
    (0..16).for_each(|_| history.append(100_000));
    history.commit();
    let (head, all) = (history.head(), history.expected(Offset(0), Visibility::ALL));
    let header = history.objects().open(head.link.object).unwrap();
    assert!(header.chunk_at(Offset(0)).len() < header.blocks.len() && header.head() == head);
    let read =
        |end, limit| history.objects().read(&head, (Offset(0), end), limit, Visibility::ALL).unwrap().batches;
    assert!(read(head.link.end, ReadLimit::About(usize::MAX)) == all);
    assert!(read(history.batches[2].0.next(), ReadLimit::About(usize::MAX)) == all[..3]);
    assert!(read(head.link.end, ReadLimit::AtMost(all[0].len() + all[1].len() - 1)) == all[..1]);
    assert!(read(head.link.end, ReadLimit::AtMost(10)).is_empty());
}

#[test]
fn lost_records_and_unknown_outcomes_are_errors_and_not_gaps() {
    let mut history = History::default();
    (0..3).for_each(|_| history.append(5));
    let [first, lost, last] = [0, 1, 2].map(|at| history.batches[at].0.clone());
    let mut draft = history.objects().draft(&Upload::default(), FAN_OUT).unwrap();
    draft.push(first.clone(), Fate::Unknown);
    draft.header.lost.push(OffsetRange { first: first.next(), last: Offset(lost.next().0 - 1) });
    draft.push(last.clone(), Fate::Committed);
    let object = draft.finish(PARTITION);
    history.objects().put(&object).unwrap();
    history.heads.push(object.head);
    let read = |committed_only| {
        history.consume(Offset(0), ReadLimit::About(9999), Visibility { committed_only, markers: true })
    };
    assert_eq!(read(true), (vec![last.bytes.clone()], (first.first().0..lost.next().0).collect()));
    assert_eq!(
        read(false),
        (vec![first.bytes.clone(), last.bytes], (first.next().0..lost.next().0).collect())
    );
}

#[test]
fn a_header_grows_with_the_logarithm_of_the_history() {
    let history = History::new(1, 81);
    let links = history.heads.iter().map(|head| history.objects().header(&head.link).unwrap().links.len());
    assert_eq!(links.max(), Some(8));
}

#[test]
fn the_format_does_not_change() {
    let history = History::new(1, 5);
    let objects = history.store.0.lock();
    let bytes: Vec<u8> = objects.iter().flat_map(|(name, bytes)| [name.as_bytes(), bytes].concat()).collect();
    assert_eq!(crc32fast::hash(&bytes), 678_523_409);
}

#[test]
fn names_sort_by_epoch_and_number() {
    let mut names = Vec::new();
    for (takeovers, suffix, revision) in [(0, 0, 9), (0, 0, 16), (1, u32::MAX, 0), (2, 0, 0)] {
        let epoch = Epoch { takeovers, suffix, revision };
        names.push(Name::Claim(epoch));
        names.extend(
            [1, 16, 4095, 4096, 1 << 63]
                .map(|number| Name::Object(ObjectId { epoch, number, random: !number })),
        );
        names.push(Name::Tombstone(epoch));
    }
    assert!(names.is_sorted_by_key(Name::to_string) && names.is_sorted_by_key(Name::rank));
    for name in names {
        assert_eq!((Name::parse(&name.to_string()), Name::parse(&format!("{name}.bak"))), (Some(name), None));
    }
}

#[test]
fn a_chunk_does_not_keep_the_buffer_of_its_response() {
    let mut history = History::default();
    history.append(5);
    history.commit();
    let (objects, head) = (history.objects(), history.head());
    let header = objects.header(&head.link).unwrap();
    let chunk = objects.download(&header, 0..header.blocks.len()).unwrap();
    assert!(chunk.bytes() > 0);
    // This store responds with slices of its objects.
    assert!(history.store.0.lock()[&history.path(&head)].is_unique());
}
