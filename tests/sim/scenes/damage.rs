//! Disks lose acknowledged entries: some that the durable mark does not cover yet, or a whole segment.

use std::path::Path;

use caudal_broker::log::segment::SEGMENT_HEADER_BYTES;
use caudal_broker::log::{Fs, MetaLog, OpenMode, paths};

use super::*;

#[test]
fn a_follower_that_lost_entries_above_its_durable_mark_is_replaced() {
    // A heartbeat comes together with those of other partitions, or as a message of its own.
    for as_message in [false, true] {
        let (mut world, partition, root) = (three(false), partition_id(0), Path::new("/data"));
        let leader = world.leader(partition).expect("a leader");
        let victim = (leader + 1) % 3;
        // The mark follows the first of these entries, and then waits for a second.
        assert!(world.is_acknowledged(partition) && world.is_acknowledged(partition));
        let before = world.probe(victim, partition).expect("a replica");
        let bytes = world.reader_at(victim, partition).expect("a log").bytes();
        // Otherwise the journal might restore the entry.
        world.hosts[victim].broker.as_mut().expect("a broker").settle().expect("a disk that works");
        world.crash_as(victim, Crash::ProcessDies);
        let fs = &*world.hosts[victim].fs;
        let meta = &MetaLog::peek(fs, root).expect("a meta log")[&partition];
        assert!(meta.durable_index < before.last.0);
        let path = paths::segment_path(&paths::partition_dir(root, partition, meta.generation), 1);
        let file = fs.open(&path, OpenMode::ReadWrite).expect("a segment");
        file.set_len(SEGMENT_HEADER_BYTES + bytes - 1).expect("a disk that works");
        drop(file);
        world.start(victim);
        if as_message {
            for _ in 0..5 {
                world.pass_unsynced(victim);
            }
            let word = world.word(leader, victim, partition);
            let message = peer::Message { written: 0, r#type: HEARTBEAT, commit: before.last.0, ..word };
            let (from, message) = (node(leader), Box::new(message));
            world.input(victim, partition, ShardInput::Machine(Input::Peer { from, message }));
            world.pass_unsynced(victim);
            assert!(world.probe(victim, partition).is_none(), "it takes no part any more");
        }
        world.pulses(300);
        let wrong = std::mem::take(&mut world.wrong);
        assert!(wrong.iter().all(|why| why.contains("missing from the disk")), "{wrong:?}");
        let after = world.probe(victim, partition).expect("a replica");
        assert!(after.replica > before.replica && after.last >= before.last);
        assert!(world.is_acknowledged(partition));
    }
}

#[test]
fn a_leader_feeds_a_new_replica_through_a_repaired_segment_in_which_a_term_began() {
    let (mut world, partition, root) = (three(false), partition_id(0), Path::new("/data"));
    world.write_segments(partition);
    let leader = world.leader(partition).expect("a leader");
    world.crash_as(leader, Crash::ProcessDies);
    world.start(leader);
    world.pulses(60);
    world.write_segments(partition);
    world.pulses(20);
    let leader = world.leader(partition).expect("a leader");
    let (repaired, replaced) = ((leader + 1) % 3, (leader + 2) % 3);

    world.crash_as(repaired, Crash::ProcessDies);
    let fs = &*world.hosts[repaired].fs;
    let generation = MetaLog::peek(fs, root).expect("a meta log")[&partition].generation;
    let dir = paths::partition_dir(root, partition, generation);
    fs.remove_file(&paths::segment_path(&dir, 3)).expect("a segment");
    world.start(repaired);
    world.pulses(60);
    let ticket = world.ticket(leader, Waiting::Scene);
    let transfer = Input::Call(ticket, Call::Transfer { partition, to: node(repaired) });
    world.input(leader, partition, ShardInput::Machine(transfer));
    world.pulses(20);
    assert_eq!(world.leader(partition), Some(repaired));

    let before = world.probe(replaced, partition).expect("a replica");
    world.crash_as(replaced, Crash::ProcessDies);
    world.hosts[replaced].fs.remove_dir_all(&paths::partition_home(root, partition)).expect("a log");
    world.start(replaced);
    // Less than until the leadership goes back by itself: another leader knows the terms.
    world.pulses(200);
    let after = world.probe(replaced, partition).expect("a replica");
    assert!(after.replica > before.replica && after.last >= before.last, "{:?}", after.last);
    assert_eq!(world.leader(partition), Some(repaired));
}
