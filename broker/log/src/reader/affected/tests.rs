//! Every small history of two transactional producers, with every single entry lost.

use caudal_proto::batch::{Builder, Codec, Producer};

use super::*;
use crate::frame::NEEDS_ACCEPTANCE;
use crate::limits::TRANSACTIONAL_PRODUCER_IDS;
use crate::losses::tests::{consume, range, replaced};
use crate::rig::{BIG, Rig, SMALL, Script, stored};
use crate::{Acceptance, Entry, Fate, LogConfig, Visibility};

/// A log that is written as `a` and `b` for the batches of two producers, `A` and `B` for their commits, `x` and `y` for their
/// aborts, and `p` for a plain batch. Each entry has one offset.
struct History {
    entries: Vec<Entry>,
    /// The offsets of each transaction's batches, and whether it is committed.
    transactions: Vec<(Vec<i64>, bool)>,
}

impl History {
    /// With `bumps`, each end raises the epoch. `step` is the distance between the numbers of a producer's markers.
    fn new(text: &str, bumps: bool, step: i32) -> History {
        let mut script = Script::start();
        let mut history = History { entries: Vec::new(), transactions: Vec::new() };
        let mut states = [1, 2].map(|id| {
            (Producer { id: TRANSACTIONAL_PRODUCER_IDS + id, epoch: 0, sequence: 0 }, 0, Vec::new())
        });
        for (offset, letter) in (0..).zip(text.chars()) {
            let (producer, number, open) = &mut states[usize::from("bBy".contains(letter))];
            let mut builder = Builder::new();
            builder.push(5, None, Some(&[b'v'; 150][..]), []).unwrap();
            let payload = match letter {
                'p' => builder.finish(Codec::None, None).unwrap(),
                'a' | 'b' => {
                    let batch = builder.finish_transactional(Codec::None, *producer).unwrap();
                    producer.sequence += 1;
                    open.push(offset);
                    batch
                }
                _ => {
                    let commit = letter.is_uppercase();
                    history.transactions.push((std::mem::take(open), commit));
                    *number += step;
                    if bumps {
                        *producer = Producer { epoch: producer.epoch + 1, sequence: 0, ..*producer };
                    }
                    Marker { producer_id: producer.id, epoch: producer.epoch, number: *number, commit }
                        .to_batch(5)
                }
            };
            history.entries.push(script.entry(Kind::Batch, 1, 5, payload));
        }
        history
    }

    /// A log in which a loss entry has replaced one entry, after the acceptance.
    fn lose(&self, config: LogConfig, lost: usize, has_remains: bool) -> (Rig, Vec<Decision>) {
        let mut entries = self.entries.clone();
        let entry = stored(&entries[lost]);
        let remains = if has_remains {
            Remains::of(&FrameHeader::of(&entry, 0), &entry.payload)
        } else {
            Remains::Unknown
        };
        entries[lost] = replaced(&entry, NEEDS_ACCEPTANCE | remains.to_bits());
        let mut rig = Rig::new(config);
        rig.append(&entries);
        rig.mark();
        rig.restart();

        // A consumer has met the loss before the operator.
        consume(&rig, Visibility::COMMITTED_RECORDS);
        let reader = rig.log.reader();
        let decisions = reader.affected_transactions(rig.log.partition, reader.written_end()).unwrap();
        let ranges = vec![range(lost as i64, lost as i64)];
        rig.log.set_acceptance(&Acceptance { ranges, decisions: decisions.clone().into() });
        (rig, decisions)
    }
}

fn received(rig: &Rig) -> Vec<i64> {
    let (received, end) = consume(rig, Visibility::COMMITTED_RECORDS);
    assert_eq!(Offset(end), rig.log.reader().written_end());
    received
}

/// The records that an upload marks as committed.
fn uploaded(rig: &Rig) -> Vec<i64> {
    let reader = rig.log.reader();
    let mut committed = Vec::new();
    let mut from = Offset(0);
    while from < reader.written_end() {
        let exported = reader.export((from, reader.written_end()), usize::MAX, true).unwrap();
        for (batch, fate) in exported.batches {
            assert_ne!(fate, Fate::Unknown);
            committed
                .extend((fate == Fate::Committed && !batch.header.is_control()).then(|| batch.first().0));
        }
        from = exported.next;
    }
    committed
}

#[test]
fn a_transaction_is_served_in_full_or_hidden_and_listed() {
    for (text, config) in [("aAaapaAaA", BIG), ("aaxaaAaxaA", SMALL), ("abaBbaxbpaAybB", SMALL)] {
        for (bumps, step, has_remains) in
            [(false, 1, false), (false, 2, false), (false, 2, true), (true, 2, false)]
        {
            let history = History::new(text, bumps, step);
            for lost in 0..text.len() {
                let (rig, decisions) = history.lose(config, lost, has_remains);
                let received = received(&rig);
                let case = format!(
                    "{text} without {lost}, {bumps} {step} {has_remains}: {received:?} {decisions:?}"
                );
                assert_eq!(uploaded(&rig), received, "{case}");

                for (batches, is_committed) in &history.transactions {
                    let served = batches.iter().filter(|offset| received.contains(offset)).count();
                    assert!(served == 0 || (*is_committed && served == batches.len()), "{case}");
                    let is_listed = |offset: &i64| {
                        *offset == lost as i64
                            || decisions
                                .iter()
                                .any(|it| it.is_hidden && (it.first.0..=it.last.0).contains(offset))
                    };
                    assert!(served > 0 || !is_committed || batches.iter().all(is_listed), "{case}");
                }
            }
        }
    }
}

#[test]
fn a_transaction_is_served_if_remains_or_numbers_prove_it() {
    let served = |text, step, lost, has_remains| {
        received(&History::new(text, false, step).lose(BIG, lost, has_remains).0)
    };
    assert_eq!(served("aapaA", 2, 2, true), [0, 1, 3]);
    assert_eq!(served("aaapA", 2, 3, true), [0, 1, 2]);
    assert_eq!(served("aabABp", 2, 2, true), [0, 1, 5], "another producer's transaction has lost a batch");
    assert_eq!(served("aapaA", 1, 2, false), [0, 1, 3], "the sequence and the marker's number continue");
    assert_eq!(served("aapaA", 2, 2, false), [0; 0], "an abort may be lost");
    assert_eq!(served("aaapA", 1, 3, false), [0; 0], "the last batch may be lost");
    assert_eq!(served("axaA", 1, 1, true), [2], "the lost entry was the producer's marker");
}

#[test]
fn the_rest_of_a_hidden_transaction_that_was_open_is_hidden_too() {
    let mut history = History::new("aaaAaA", false, 1);
    let later = history.entries.split_off(2);
    let (mut rig, decisions) = history.lose(BIG, 1, true);
    assert!(matches!(decisions[..], [Decision { is_open: true, is_hidden: true, .. }]), "{decisions:?}");
    rig.append(&later);
    assert_eq!(received(&rig), [4]);
}

#[test]
fn the_next_commit_does_not_replace_the_lost_marker_of_a_surviving_transaction() {
    let history = History::new("apxaA", false, 1);
    let (_, decisions) = history.lose(BIG, 1, true);
    let mut entries = history.entries;
    for lost in [1, 2] {
        entries[lost] = replaced(&entries[lost], NEEDS_ACCEPTANCE);
    }
    let mut rig = Rig::new(BIG);
    rig.append(&entries);
    rig.log.set_acceptance(&Acceptance { ranges: vec![range(1, 1)], decisions: decisions.into() });
    assert!(!consume(&rig, Visibility::COMMITTED_RECORDS).0.contains(&0));
}
