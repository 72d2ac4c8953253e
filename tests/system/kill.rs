//! `kill -9` at random moments under load: nothing acknowledged is lost, doubled, changed or out of order.
//!
//! Three rounds, or ten in the full form; `CAUDAL_KILL_ROUNDS` asks for more. The page cache survives such a kill: what it says about syncs is
//! little, which is why there are real power cuts in `tests/faults/powercut.py`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use caudal_harness::Fixture;
use caudal_harness::seeded::{self, Seeded};
use caudal_harness::suite::size;
use caudal_tests::load::{
    PARTITIONS, TOPIC, is_scanned, judge, more_acked, pause_below, rounds, scan, writers,
};

fn kill_rounds(durability: &str) {
    // Small segments, so that kills meet rolls.
    let small = "-c segment.bytes=1048576 -c max.message.bytes=65536";
    let mut broker =
        Fixture::new().topic(format!("{TOPIC} -p {PARTITIONS} -c durability={durability} {small}")).broker();

    let mut random = Seeded::new(seeded::seed());
    let history = Arc::new(Mutex::new(Vec::new()));
    let mut writers = writers(&broker, &history);
    for round in 1..=rounds(size(3, 10)) {
        more_acked(&mut writers, 50);
        pause_below(&mut random, 300);
        broker.kill().expect("a broker can be killed");
        if random.chance(1, 4) {
            broker.restart_and_kill(Duration::from_millis(random.below(50))).expect("it can be started");
        }
        broker.restart().expect("the broker starts again");
        if is_scanned(round) {
            scan(&broker, &history);
        }
    }
    for writer in writers {
        writer.finish();
    }
    // What memory acknowledged becomes visible with the next sync. This kill comes before it, if it can.
    broker.kill().expect("a broker can be killed");
    broker.restart().expect("the broker starts again");
    scan(&broker, &history);
    assert!(broker.stop().expect("it stops").success());

    judge(&history);
}

#[test]
fn nothing_acknowledged_is_lost_by_kill_9() {
    kill_rounds("synced");
}

#[test]
fn a_memory_acknowledgement_survives_the_death_of_the_process() {
    kill_rounds("memory");
}
