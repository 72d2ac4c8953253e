//! When tombstones are removed, and when they must stay.

use std::cell::Cell;
use std::rc::Rc;

use super::*;

impl Cluster {
    fn has_offset(&self, at: usize, offset: i64) -> bool {
        self.offsets(at).expect("records").contains(&offset)
    }
}

#[test]
fn a_tombstone_stays_while_any_replica_has_the_value() {
    for is_down in [false, true] {
        let mut cluster = cluster(3, &[]);
        let [leader, lagging, _] = cluster.roles();
        let value = cluster.put("key");
        cluster.await_cleaning();
        match is_down {
            true => cluster.stop(lagging),
            false => drop(cluster.held.insert(lagging)),
        }
        let tombstone = cluster.delete("key");
        cluster.clean_twice();
        cluster.pulses(60);
        assert!(cluster.has_offset(leader, tombstone) && !cluster.has_offset(leader, value));
        cluster.finish();
    }
}

#[test]
fn a_tombstone_stays_for_its_retention_after_it_was_cleaned() {
    let mut cluster = cluster(1, &[("delete.retention.ms", "20000")]);
    let tombstone = cluster.delete("key");
    let last = cluster.put("last");
    cluster.await_cleaning();
    cluster.pulses(150);
    assert!(cluster.has(0, &[tombstone, last]));
    cluster.until("it is removed", |cluster| cluster.has(0, &[last]));
}

/// A deposed leader is in this position: it has the reports of all replicas that it knows, and none hears its proposal.
#[test]
fn a_leader_removes_no_tombstone_before_all_replicas_have_repeated_its_proposal() {
    let mut cluster = cluster(3, &[]);
    let tombstone = cluster.delete("key");
    cluster.put("last");
    let was_proposed = Rc::new(Cell::new(false));
    let proposed = Rc::clone(&was_proposed);
    cluster.world.network.drops = Box::new(move |letter| {
        let fields = match letter {
            Letter::Message(message) => message.cleaning.as_deref(),
            Letter::Beat(beat) => beat.cleaning.as_deref(),
            Letter::Statuses(_) | Letter::Pulse => None,
        };
        let proposes = fields.is_some_and(|it| it.tombstones_proposed.max(it.tombstones_to) > tombstone);
        proposed.set(proposed.get() || proposes);
        proposes
    });
    cluster.until("the removal is proposed", |_| was_proposed.get());
    cluster.pulses(100);
    assert!((0..3).all(|at| cluster.has_offset(at, tombstone)));
    cluster.finish();
}

#[test]
fn a_batch_that_cannot_be_decoded_stays_and_so_do_the_tombstones_after_it() {
    let mut cluster = cluster(1, &[]);
    // Its attributes claim gzip. The checksum lies before them, and covers everything from them on.
    let mut bytes = cluster.batch(&["hidden"], Some(10)).to_vec();
    bytes[22] |= Codec::Gzip as u8;
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    cluster.delete("earlier");
    let kept = [cluster.produce(bytes.into()), cluster.delete("hidden"), cluster.put("last")];
    cluster.until("only the earlier tombstone is removed", |cluster| cluster.has(0, &kept));
    let next = cluster.put("next");
    cluster.await_cleaning();
    cluster.pulses(60);
    assert!(cluster.has(0, &[&kept[..], &[next]].concat()));
    assert!(!cluster.has_task(0), "the cleaner does not try again and again");
}

#[test]
fn skipped_offsets_at_the_end_of_an_idle_log_are_cleaned() {
    let mut world = World::new(SEED, 3);
    world.memory = true;
    let mut cluster = Cluster::new(world, &[&EAGER[..], &[("memory.sync", "paced")]].concat());
    let last = cluster.put("key");
    cluster.pulses(30);
    cluster.await_cleaning();
    (0..3).for_each(|at| cluster.world.crash_as(at, Crash::PowerDies));
    (0..3).for_each(|at| cluster.world.start(at));
    let leader = cluster.leader();
    // A follower's segment may have both records and skipped offsets. Its tombstones stay until all of it is cleaned.
    cluster.until("the clean end passes them", |cluster| {
        cluster.reader(leader).clean_status().clean_end.0 > last + 1
    });
    cluster.finish();
}
