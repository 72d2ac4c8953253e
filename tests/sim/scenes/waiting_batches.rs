//! More batches arrive than a partition may have uncommitted.

use caudal_broker::limits::{BATCH_WAIT_TICKS, QUORUM_WAIT_TICKS};
use caudal_broker::refusal::Refusal;

use super::*;
use crate::network::Letter;
use crate::replies::Slot;

/// Ten batches of this size fill a partition.
const LARGE: usize = 10_000;

/// Also returns the leader of the first partition.
fn with_little_memory() -> (World, usize) {
    let mut world = World::new(7, 3);
    world.shard_memory.uncommitted_bytes = 210_000;
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    let leader = world.leader(partition_id(0)).expect("a leader");
    (world, leader)
}

fn send(world: &mut World, at: usize, sizes: &[usize]) -> Vec<Slot> {
    let partition = partition_id(0);
    let mut slots = Vec::new();
    for bytes in sizes {
        world.records += 1;
        let mut writer = Writer::new(99, 0, false, Acks::All);
        let batch = writer.make(vec![world.records], world.now.wall_ms, *bytes).batch;
        let slot = Slot::default();
        let ticket = world.ticket(at, Waiting::Slot(slot.clone()));
        let call = Call::Produce { partition, batch, acks: Acks::All };
        world.input(at, partition, ShardInput::Machine(Input::Call(ticket, call)));
        slots.push(slot);
    }
    slots
}

fn offsets(slots: &[Slot]) -> Vec<i64> {
    let offset = |slot: &Slot| match &*slot.borrow() {
        Some(Reply::Produced(Ok(receipt))) => receipt.base_offset.0,
        reply => panic!("{reply:?}"),
    };
    slots.iter().map(offset).collect()
}

fn throttled(slots: &[Slot]) -> usize {
    slots
        .iter()
        .filter(|slot| matches!(*slot.borrow(), Some(Reply::Produced(Err(Refusal::Throttled { .. })))))
        .count()
}

fn waiting_bytes(world: &World, at: usize) -> usize {
    let shards = &world.hosts[at].broker.as_ref().expect("a broker").shards;
    shards.iter().map(|shard| shard.waiting_bytes()).sum()
}

fn stop_replication(world: &mut World) {
    world.network.drops = Box::new(|letter| {
        let Letter::Message(message) = letter else { return false };
        !message.entries.is_empty()
            && PartitionId::of_fields(&message.topic_id, message.partition) == Some(partition_id(0))
    });
}

#[test]
fn batches_wait_in_order_although_a_later_one_would_fit() {
    let (mut world, leader) = with_little_memory();
    let slots = send(&mut world, leader, &[LARGE, 0].repeat(40));
    assert!(waiting_bytes(&world, leader) > 30 * LARGE);
    world.pulses(10);
    assert_eq!(offsets(&slots), Vec::from_iter(0..80));
    assert_eq!(waiting_bytes(&world, leader), 0);
}

#[test]
fn a_partition_without_a_quorum_rejects_all_that_waits_until_it_commits() {
    let (mut world, leader) = with_little_memory();
    stop_replication(&mut world);
    let slots = send(&mut world, leader, &[LARGE; 30]);
    assert!(world.is_acknowledged(partition_id(1)) && world.is_acknowledged(partition_id(2)));
    world.pulses(QUORUM_WAIT_TICKS as usize - 4);
    assert_eq!((throttled(&slots[10..]), waiting_bytes(&world, leader)), (20, 0));

    let small = send(&mut world, leader, &[0]);
    world.pass_unsynced(leader);
    assert_eq!(throttled(&small), 1, "it would overtake the rejected ones");

    world.network.drops = Box::new(|_| false);
    world.pulses(30);
    assert_eq!(offsets(&slots[..10]), Vec::from_iter(0..10));
    assert!(world.is_acknowledged(partition_id(0)));
}

#[test]
fn batches_wait_longer_for_the_disk_of_a_single_broker() {
    let mut world = World::new(7, 1);
    world.shard_memory.uncommitted_bytes = 210_000;
    world.found();
    world.pulses(30);
    let slots = send(&mut world, 0, &[LARGE; 30]);
    for _ in 0..BATCH_WAIT_TICKS {
        assert_eq!(throttled(&slots), 0);
        world.tick(0);
        world.pass_unsynced(0);
    }
    assert_eq!(throttled(&slots[10..]), 20);
}

#[test]
fn no_batch_waits_while_the_broker_is_full() {
    let (mut world, leader) = with_little_memory();
    for shard in &mut world.hosts[leader].broker.as_mut().expect("a broker").shards {
        shard.allow_waiting(false);
    }
    let slots = send(&mut world, leader, &[LARGE; 30]);
    world.pulses(3);
    assert_eq!(throttled(&slots[10..]), 20);
}

#[test]
fn entries_that_another_leader_has_replaced_free_the_budget() {
    let (mut world, first) = with_little_memory();
    let partition = partition_id(0);
    stop_replication(&mut world);
    send(&mut world, first, &[LARGE / 10; 100]);
    world.pulses(2);
    world.hosts[first].paused = true;
    world.network.drops = Box::new(|_| false);
    for _ in 0..60 {
        world.pulse_unpaused(4);
    }
    world.hosts[first].paused = false;
    world.pulses(100);
    let second = world.leader(partition).expect("a leader");
    let ticket = world.ticket(second, Waiting::Other);
    let transfer = Call::Transfer { partition, to: node(first) };
    world.input(second, partition, ShardInput::Machine(Input::Call(ticket, transfer)));
    world.pulses(10);
    let slots = send(&mut world, first, &[4 * LARGE]);
    world.pulses(3);
    assert_eq!(offsets(&slots), [0]);
}
