//! The same records are damaged on two brokers, and the third is about to discard the only intact copy.
//!
//! `compaction/scenes/last_copies.rs` has the same situation in a compacted topic.

use caudal_broker::ids::Index;

use super::scene::{Part, Scene};
use super::*;
use crate::faults::stored_log::{StoredLog, intact_batches};

impl Scene {
    /// Lets time pass, in which no broker may remove a last copy.
    fn keep_last_copies(&mut self, pulses: usize) {
        for _ in 0..pulses {
            self.world.pulse();
            self.world.check_replicas();
            assert_eq!(self.world.wrong, [""; 0]);
        }
    }
}

#[test]
fn the_stored_terms_prove_acknowledged_records_whose_commit_is_not_stored() {
    let mut scene = Scene::new();
    let [deposed, second, third] = scene.hosts;
    let first = scene.write(1)[0].index.next();
    scene.world.answers.clear();
    (0..20).for_each(|_| scene.world.hand_over(deposed, scene.partition, Acks::All));
    scene.keep_last_copies(1);
    let mut receipts = Vec::new();
    for reply in std::mem::take(&mut scene.world.answers) {
        if let Reply::Produced(Ok(receipt)) = reply {
            receipts.push(receipt);
        }
    }
    assert_eq!(receipts.len(), 20);

    scene.kill(deposed);
    let stored = intact_batches(&scene.world.hosts[deposed], &[scene.partition]);
    assert!(stored.iter().all(|(_, _, frame)| frame.header.index < first || !frame.is_committed));
    scene.keep_last_copies(100);
    let later = scene.write_old(2);

    // The damage ends with the new leader's empty entry, which no other replica has.
    for at in [second, third] {
        scene.kill(at);
        (first.0..later[0].index.0).for_each(|index| scene.damage(at, Index(index), Part::Header));
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.keep_last_copies(600);
    scene.give_up();
    scene.keep_last_copies(1);

    receipts.extend(later);
    for at in scene.hosts {
        assert_eq!((scene.readable(at, &receipts).len(), scene.health(at).as_str()), (receipts.len(), ""));
    }
    scene.write(1);
}

#[test]
fn a_replica_that_is_replaced_keeps_the_record_that_is_damaged_on_the_others() {
    let mut scene = Scene::new();
    let [leader, second, shortened] = scene.hosts;
    let receipts = scene.write_old(6);
    scene.keep_last_copies(1);
    for at in [leader, second] {
        assert!(scene.world.write_back(at));
        scene.damage(at, receipts[1].index, Part::Payload);
    }

    scene.kill(shortened);
    let log = StoredLog::read(&scene.world.hosts[shortened].fs, scene.partition).expect("a log");
    let cut = log.durable().iter().find(|frame| frame.header.index == receipts[4].index).expect("a frame");
    scene.shorten_segment(shortened, 1, cut.bytes.start);
    scene.world.note_damage(shortened, &[scene.partition]);
    scene.world.start(shortened);
    scene.keep_last_copies(100);

    // The leader may have sent the record from its memory.
    scene.scrub(leader);
    scene.scrub(second);
    scene.keep_last_copies(300);
    assert!(scene.is_replaced(shortened));
    for at in scene.hosts {
        assert_eq!(scene.readable(at, &receipts).len(), receipts.len(), "host {at}: {}", scene.health(at));
    }
}

#[test]
fn a_move_keeps_the_record_that_is_damaged_on_the_replica_that_stays() {
    let mut scene = Scene::new();
    let staying = scene.hosts[0];
    let receipts = scene.write_old(3);
    assert!(scene.world.write_back(staying));
    scene.damage(staying, receipts[1].index, Part::Payload);
    scene.keep_last_copies(1);

    scene.world.move_to(scene.partition, &[staying]);
    scene.keep_last_copies(300);
    assert!(scene.hosts[1..].iter().all(|at| scene.is_replaced(*at)));
    assert_eq!(scene.readable(staying, &receipts).len(), receipts.len());
}
