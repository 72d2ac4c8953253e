//! A lagging replica has the first entries of a damaged range, and no replica has the rest. No chain value can verify them.

use caudal_broker::ids::Index;
use caudal_broker::log::{Kind, MetaChange, MetaField};

use super::scene::{Part, Scene};
use super::*;

/// Destroys two consecutive entries on two running brokers, and then starts those, and the one that lags if it is down.
fn destroy_two_entries(scene: &mut Scene, first: Index, lagging: usize) {
    for at in scene.hosts.into_iter().filter(|at| *at != lagging) {
        scene.kill(at);
        scene.damage(at, first, Part::Header);
        scene.damage(at, first.next(), Part::Header);
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start_if_down(at));
    scene.world.pulses(250);
}

/// Kills a leader after it has written batches that reach no follower, and has raised its durable mark.
fn leave_uncommitted(scene: &mut Scene, leader: usize, batches: usize) {
    scene.world.network.drops =
        Box::new(|letter| matches!(letter, Letter::Message(it) if !it.entries.is_empty()));
    for _ in 0..batches {
        assert!(!scene.world.is_acknowledged(scene.partition));
    }
    scene.world.pulses(15);
    scene.kill(leader);
    scene.world.network.drops = Box::new(|_| false);
}

fn kind_of(scene: &Scene, at: usize, index: Index) -> Option<Kind> {
    let entries = crate::agreement::entries(&scene.world.hosts[at], scene.partition, index, index.next());
    entries.first().map(|entry| entry.kind)
}

#[test]
fn the_uncommitted_tail_of_an_earlier_leader_does_not_replace_lost_records() {
    // The longer tail reaches the end of the damage, where the chain value rejects it.
    for tail in [1, 3] {
        let mut scene = Scene::new();
        let deposed = scene.hosts[0];
        let uncommitted = scene.write_old(1)[0].index.next();
        leave_uncommitted(&mut scene, deposed, tail);
        scene.world.pulses(100);

        // The next leader's empty entry has the index of the first uncommitted batch, and its first record has that offset.
        let receipts = scene.write_old(2);
        assert_eq!((receipts[0].index, receipts[0].base_offset.0), (uncommitted.next(), 1));
        destroy_two_entries(&mut scene, uncommitted, deposed);
        scene.give_up();

        for at in scene.hosts {
            assert_eq!(kind_of(&scene, at, uncommitted), Some(Kind::Loss), "host {at}, tail {tail}");
            assert!(scene.health(at).starts_with("offsets 1 to 1 were damaged"), "{}", scene.health(at));
            assert!(scene.has(at, &receipts[1]));
        }
        scene.write(1);
    }
}

#[test]
fn a_record_before_a_loss_is_kept_although_no_replica_that_has_it_knows_its_commit() {
    for has_new_term in [false, true] {
        let mut scene = Scene::new();
        let [_, follower, lagging] = scene.hosts;
        scene.write_old(1);
        let kept = scene.write(1);
        scene.kill(lagging);
        if has_new_term {
            scene.world.pulses(100);
            let leader = scene.world.leader(scene.partition);
            scene
                .world
                .elect(if leader == Some(follower) { scene.hosts[0] } else { follower }, scene.partition);
        }
        scene.write_old(2);
        destroy_two_entries(&mut scene, kept[0].index, lagging);
        scene.give_up();

        for at in scene.hosts {
            assert!(scene.has(at, &kept[0]), "host {at}, new term: {has_new_term}");
            assert_eq!(kind_of(&scene, at, kept[0].index.next()), Some(Kind::Loss));
        }
    }
}

/// Release 0.8.0 stores no terms. The earlier leader's entry then has a possible term, and nothing contradicts it.
#[test]
fn without_stored_terms_an_entry_before_a_loss_is_not_trusted() {
    let mut scene = Scene::new();
    let deposed = scene.hosts[0];
    let uncommitted = scene.write_old(1)[0].index.next();
    leave_uncommitted(&mut scene, deposed, 1);
    scene.world.pulses(100);
    let receipts = scene.write_old(2);

    for at in [scene.hosts[1], scene.hosts[2]] {
        scene.kill(at);
        let mut meta =
            MetaLog::open(scene.world.hosts[at].fs.clone(), Path::new("/data")).expect("a meta log");
        let change = MetaChange { partition: scene.partition, what: MetaField::Terms(Vec::new()) };
        meta.append(&[change]).and_then(|()| meta.sync()).expect("a disk that works");
        scene.damage(at, uncommitted, Part::Header);
        scene.damage(at, uncommitted.next(), Part::Header);
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(100);
    scene.give_up();

    for at in scene.hosts {
        assert_eq!(kind_of(&scene, at, uncommitted), Some(Kind::Loss), "host {at}");
        assert!(scene.has(at, &receipts[1]));
    }
}

/// Each of the two is replaced only if the other is intact.
#[test]
fn two_damaged_replicas_with_diverged_tails_wait_for_a_command_that_keeps_what_was_committed() {
    let mut scene = Scene::new();
    let first_leader = scene.hosts[0];
    let committed = scene.write_old(1);
    let first_tail = committed[0].index.next();
    leave_uncommitted(&mut scene, first_leader, 3);
    scene.world.pulses(100);
    let second_leader = scene.world.leader(scene.partition).expect("a leader");
    leave_uncommitted(&mut scene, second_leader, 2);

    scene.damage(first_leader, first_tail, Part::Payload);
    scene.damage(second_leader, first_tail.next(), Part::Payload);
    scene.world.start(first_leader);
    scene.world.start(second_leader);
    scene.world.pulses(250);

    assert_eq!(scene.world.leader(scene.partition), None);
    for at in [first_leader, second_leader] {
        assert!(scene.health(at).contains("caudal cluster "), "{}", scene.health(at));
    }

    scene.give_up();
    assert!(scene.hosts.into_iter().all(|at| scene.has(at, &committed[0])));
    scene.write(1);
}

#[test]
fn a_loss_entry_has_the_term_of_the_entry_that_it_replaces() {
    let mut scene = Scene::new();
    let noop = scene.write_old(1)[0].index.next();
    scene.world.elect(scene.hosts[1], scene.partition);
    let receipts = scene.write_old(3);
    assert_eq!(receipts[0].index, noop.next());

    for at in scene.hosts {
        scene.kill(at);
        scene.damage(at, noop, Part::Header);
        scene.damage(at, receipts[0].index, Part::Header);
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(100);
    scene.give_up();

    for host in &scene.world.hosts {
        let entries = crate::agreement::entries(host, scene.partition, noop, receipts[1].index);
        let found: Vec<_> = entries.iter().map(|entry| (entry.kind, entry.term)).collect();
        assert_eq!(found, [(Kind::Loss, receipts[0].term); 2]);
    }
}

/// Raft cannot truncate the follower's committed entry, and the uncommitted one after it prevents its repair.
#[test]
fn a_follower_whose_log_ends_in_a_loss_gets_the_same_entries_as_the_others() {
    let mut scene = Scene::new();
    let [_, leader, lagging] = scene.hosts;
    let noop = scene.write_old(1)[0].index.next();
    scene.world.elect(leader, scene.partition);
    scene.world.pulses(30);

    // It receives the first of three batches, but not its commit.
    let replica = scene.replica(lagging).0;
    scene.world.network.drops = Box::new(move |letter| match letter {
        Letter::Message(message) => message.to == replica && message.commit > noop.0,
        Letter::Beat(beat) => beat.to == replica && beat.commit > noop.0,
        _ => false,
    });
    scene.write_old(3);
    let probe = scene.world.probe(lagging, scene.partition).expect("a replica");
    assert_eq!((probe.commit, probe.last), (noop, noop.next()));

    scene.damage(lagging, noop, Part::Header);
    scene.damage(lagging, noop.next(), Part::Header);
    scene.world.note_damage(lagging, &[scene.partition]);
    destroy_two_entries(&mut scene, noop, lagging);
    scene.world.network.drops = Box::new(|_| false);
    scene.give_up();

    assert_eq!(kind_of(&scene, lagging, noop), Some(Kind::Loss));
    assert_eq!(scene.world.wrong, [""; 0]);
    scene.write(1);
}
