//! A lagging replica has the first entries of a damaged range, and no replica has the rest. No chain value can verify them.

use caudal_broker::ids::Index;
use caudal_broker::log::Kind;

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

        for at in scene.hosts {
            assert_eq!(kind_of(&scene, at, uncommitted), Some(Kind::Loss), "host {at}, tail {tail}");
            assert!(scene.health(at).starts_with("offsets 1 to 1 were damaged"), "{}", scene.health(at));
            assert!(scene.has(at, &receipts[1]) && !scene.is_replaced(at));
        }
        scene.write(1);
    }
}

#[test]
fn a_record_before_a_loss_is_kept_if_its_term_or_its_commit_proves_it() {
    for has_new_term in [false, true] {
        let mut scene = Scene::new();
        let [_, follower, lagging] = scene.hosts;
        scene.write_old(1);
        let kept = if has_new_term { scene.write_old(1) } else { scene.write(1) };
        scene.kill(lagging);
        if has_new_term {
            scene.world.elect(follower, scene.partition);
        }
        scene.write_old(2);
        destroy_two_entries(&mut scene, kept[0].index, lagging);

        for at in scene.hosts {
            assert!(scene.has(at, &kept[0]), "host {at}, new term: {has_new_term}");
            assert_eq!(kind_of(&scene, at, kept[0].index.next()), Some(Kind::Loss));
        }
    }
}

/// Each of the two is replaced only if the other is intact.
#[test]
fn two_damaged_replicas_with_diverged_tails_refer_to_the_runbook() {
    let mut scene = Scene::new();
    let first_leader = scene.hosts[0];
    let first_tail = scene.write_old(1)[0].index.next();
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
        assert!(scene.health(at).contains("see the runbook"), "{}", scene.health(at));
    }
}

/// A replica that starts with damage assumes the lowest possible terms for its loss entries. A running one knows the real ones.
#[test]
fn loss_entries_with_a_lower_term_do_not_hide_the_intact_entries_after_them() {
    let mut scene = Scene::new();
    let [restarted, running, quarantined] = scene.hosts;
    let noop = scene.write_old(1)[0].index.next();
    scene.world.elect(running, scene.partition);
    let receipts = scene.write_old(3);
    assert_eq!(receipts[0].index, noop.next());

    scene.kill(restarted);
    scene.kill(quarantined);
    for at in scene.hosts {
        scene.damage(at, noop, Part::Header);
        scene.damage(at, receipts[0].index, Part::Header);
        if at != restarted {
            scene.damage(at, receipts[1].index, Part::Header);
        }
    }

    // Only the restarted replica gets responses, so it writes its loss entries first.
    let first = scene.replica(restarted).0;
    let only_to = |replica: u64| {
        Box::new(
            move |letter: &Letter| matches!(letter, Letter::Message(it) if it.wanted.is_some() && it.from != replica),
        )
    };
    scene.world.network.drops = only_to(first);
    scene.world.start(restarted);
    scene.world.start(quarantined);
    scene.world.pulses(100);
    assert_eq!(kind_of(&scene, restarted, noop), Some(Kind::Loss));

    scene.world.network.drops = only_to(scene.replica(running).0);
    scene.scrub(running);
    scene.world.pulses(250);
    assert_eq!(kind_of(&scene, running, noop), Some(Kind::Loss));
    assert!(scene.has(running, &receipts[1]));
}

/// Raft cannot truncate the follower's committed entry, and the uncommitted one after it prevents a repair.
#[test]
fn a_follower_whose_committed_entry_is_lost_with_another_term_is_closed_instead_of_lagging_for_ever() {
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
    destroy_two_entries(&mut scene, noop, lagging);
    assert_eq!(kind_of(&scene, leader, noop), Some(Kind::Loss));
    scene.world.network.drops = Box::new(|_| false);
    scene.world.pulses(100);

    let reports = std::mem::take(&mut scene.world.wrong);
    assert_eq!(reports.len(), 1, "{reports:?}");
    assert!(reports[0].starts_with(&format!("broker {lagging} closes")), "{reports:?}");
    assert!(reports[0].contains(&format!("the committed entry {noop} has the term")), "{reports:?}");
    scene.write(1);
}
