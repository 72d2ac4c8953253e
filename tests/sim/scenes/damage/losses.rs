//! Records that no replica has are reported until an operator accepts their loss.

use caudal_broker::ids::{Index, Offset};
use caudal_broker::refusal::Refusal;
use caudal_broker::state::{Request, accepted_losses};

use super::scene::{Part, Scene};
use super::*;

impl Scene {
    /// Does what `caudal cluster accept-loss` does.
    fn accept_loss(&mut self) {
        let mut lost = Vec::new();
        for reader in self.hosts.into_iter().filter_map(|at| self.world.reader_at(at, self.partition)) {
            lost.extend(reader.losses().current);
        }
        let catalog =
            self.world.hosts[0].broker.as_ref().expect("a broker").catalog.clone().expect("a catalog");
        let topic = catalog.topic_by_id(self.partition.topic).expect("a topic");
        let change = accepted_losses::change(
            topic,
            self.partition.partition,
            &self.world.acceptance(self.partition, lost),
            Offset(0),
        );
        self.world.ask_control(Waiting::Other, Request::Annotate(Box::new(change)));
        self.world.pulses(40);
    }

    /// Damages a batch on every replica, and gives it up.
    fn lose(&mut self, receipt: &Receipt) {
        self.damage_everywhere(receipt);
        self.give_up();
    }

    /// Damages a batch on every replica, and waits for the repairs.
    fn damage_everywhere(&mut self, receipt: &Receipt) {
        for at in self.hosts {
            self.damage(at, receipt.index, Part::Payload);
            self.scrub(at);
        }
        self.world.pulses(200);
    }

    fn restart_all(&mut self) {
        for at in self.hosts {
            self.kill(at);
        }
        for at in self.hosts {
            self.world.start(at);
        }
        self.world.pulses(100);
    }

    /// Checks that every replica reports exactly these offsets, or nothing.
    fn assert_reported(&self, offsets: Option<&str>) {
        for at in self.hosts {
            let health = self.health(at);
            match offsets {
                Some(offsets) => {
                    assert!(health.starts_with(&format!("offsets {offsets} were")), "host {at}: {health}");
                    assert!(health.contains("caudal cluster accept-loss"), "host {at}: {health}");
                }
                None => assert_eq!(health, "", "host {at}"),
            }
        }
    }
}

#[test]
fn a_loss_is_reported_across_restarts_until_exactly_that_loss_is_accepted() {
    let mut scene = Scene::new();
    let receipts = scene.write_old(4);
    scene.lose(&receipts[1]);
    scene.assert_reported(Some("1 to 1"));
    scene.restart_all();
    scene.assert_reported(Some("1 to 1"));

    scene.accept_loss();
    scene.assert_reported(None);
    scene.restart_all();
    scene.assert_reported(None);

    scene.lose(&receipts[2]);
    scene.assert_reported(Some("2 to 2"));
    scene.accept_loss();
    scene.assert_reported(None);
    assert!(scene.hosts.into_iter().all(|at| scene.readable(at, &receipts) == [0, 3]));
}

#[test]
fn a_running_partition_gives_nothing_up_without_the_command_and_then_skips_no_offset() {
    let mut scene = Scene::new();
    let mut receipts = scene.write_old(3);
    scene.damage_everywhere(&receipts[1]);
    scene.world.pulses(600);
    receipts.extend(scene.write_old(2));
    for at in scene.hosts {
        let reader = scene.world.reader_at(at, scene.partition).expect("a log");
        assert!(reader.awaits_recovery() && reader.lost_at(Offset(1)).is_none());
        assert!(
            scene.health(at).contains("give them up with `caudal cluster accept-loss t:0`"),
            "{}",
            scene.health(at)
        );
    }

    // A dry run stops nothing, and the first request only holds the replicas.
    assert_eq!(scene.request_recovery(true).expect("a plan").resume_at, Offset(5));
    receipts.extend(scene.write(1));
    assert!(matches!(scene.request_recovery(false), Err(Refusal::RecoveryWaits { .. })));
    assert!(scene.hosts.into_iter().all(|at| !scene.is_replaced(at)));

    scene.give_up();
    receipts.extend(scene.write_old(1));
    for at in scene.hosts {
        assert_eq!(scene.readable(at, &receipts), [0, 2, 3, 4, 5, 6], "host {at}");
    }
    scene.assert_reported(Some("1 to 1"));
}

/// `caudal cluster accept-loss` lists the offsets that every replica reports as damaged.
#[test]
fn replicas_that_find_damage_through_a_request_report_its_offsets_and_a_broker_that_goes_down() {
    let mut scene = Scene::new();
    let receipts = scene.write_old(3);
    scene.restart_all();
    for at in scene.hosts {
        scene.damage(at, receipts[1].index, Part::Payload);
    }
    scene.scrub(scene.hosts[0]);
    scene.world.pulses(100);
    for at in scene.hosts {
        assert!(scene.health(at).starts_with("offsets 1 to 1 on this disk"), "{}", scene.health(at));
    }

    scene.kill(scene.hosts[2]);
    scene.world.detect_stopped_brokers();
    scene.world.pulses(100);
    let health = scene.health(scene.hosts[0]);
    assert!(health.contains("if they are lost, run `caudal cluster recover t:0"), "{health}");
}

#[test]
fn a_healthy_partition_cannot_be_recovered_and_a_missing_record_that_is_trimmed_needs_no_command() {
    let mut scene = Scene::new();
    let receipts = scene.write_old(3);
    assert!(matches!(scene.request_recovery(false), Err(Refusal::MajorityIntact { .. })));

    scene.damage_everywhere(&receipts[1]);
    scene.trim(Offset(3));
    scene.world.pulses(100);
    scene.assert_repaired(&[]);
    assert!(matches!(scene.request_recovery(false), Err(Refusal::MajorityIntact { .. })));
}

#[test]
fn a_trim_past_a_loss_ends_its_report() {
    let mut scene = Scene::new();
    let receipts = scene.write_old(3);
    scene.lose(&receipts[1]);
    scene.assert_reported(Some("1 to 1"));
    scene.trim(receipts[2].base_offset);
    scene.assert_reported(None);
}

/// A leader may replace the next entry with one that has the time of the lost one. A log rejects a time that goes back.
#[test]
fn a_loss_entry_does_not_take_the_time_of_the_entry_after_it() {
    let mut scene = Scene::new();
    let index = scene.write_old(2)[1].index;
    scene.write_old(2);
    let stored = |scene: &Scene, at: usize| {
        let mut entries =
            crate::agreement::entries(&scene.world.hosts[at], scene.partition, index, index.next());
        entries.pop().expect("an entry")
    };
    let original = stored(&scene, scene.hosts[0]);

    for at in scene.hosts {
        scene.kill(at);
        scene.damage(at, index, Part::Header);
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(100);
    scene.give_up();

    for at in scene.hosts {
        let replacement = stored(&scene, at);
        assert_eq!(replacement.kind, caudal_broker::log::Kind::Loss);
        assert!(replacement.append_time <= original.append_time, "host {at}");
    }
}

/// The leader keeps entries in memory for a follower that lacks them, and sends them after all have reported them as missing.
#[test]
fn a_copy_that_arrives_before_the_command_is_kept() {
    let mut scene = Scene::new();
    let [leader, follower, behind] = scene.hosts;
    scene.write_old(1);
    let replica = scene.replica(behind).0;
    scene.world.network.drops = Box::new(
        move |letter| matches!(letter, Letter::Message(it) if it.to == replica && !it.entries.is_empty()),
    );
    let receipts = scene.write_old(3);
    for at in [leader, follower] {
        scene.damage(at, receipts[1].index, Part::Payload);
        scene.scrub(at);
    }
    scene.world.pulses(60);
    assert!(scene.health(leader).contains("missing on every replica"), "{}", scene.health(leader));

    scene.world.network.drops = Box::new(|_| false);
    scene.world.pulses(60);
    assert!(scene.has(behind, &receipts[1]));

    // The hold makes the repairs ask again, so that the recovery may not even be needed.
    drop(scene.recover());
    scene.world.pulses(500);
    scene.assert_reported(None);
    assert!(scene.hosts.into_iter().all(|at| scene.readable(at, &receipts).len() == 3));
    scene.write(1);
}

/// `caudal cluster accept-loss` skips what the leader lists as lost, and would succeed without any effect on an empty list.
#[test]
fn a_compacted_successor_keeps_listing_its_loss_while_the_others_copy_it() {
    let mut scene = Scene::new();
    let receipts = scene.write_old(3);
    scene.world.ask_to_alter("cleanup.policy", "compact");
    scene.world.pulses(30);
    scene.damage_everywhere(&receipts[1]);
    let kept = scene.recover().expect("a recovery").node.0 as usize - 1;

    let mut listed = Vec::new();
    for _ in 0..200 {
        scene.world.pulse();
        let reader = scene.world.reader_at(kept, scene.partition).expect("a log");
        listed.push((!reader.missing_offsets().is_empty(), !reader.damaged_and_lost().1.is_empty()));
    }
    listed.dedup();
    let first = listed.iter().position(|state| *state == (true, true));
    assert_eq!(first, Some(listed.len() - 1), "{listed:?}");
}

/// A sole replica keeps its damaged file, and cannot send those entries to new replicas.
#[test]
fn an_accepted_loss_stays_accepted_while_new_replicas_wait_for_the_command() {
    let mut scene = Scene::new();
    let (partition, sole) = (scene.partition, scene.hosts[0]);
    scene.world.move_to(partition, &[sole]);
    scene.world.pulses(100);
    let receipts = scene.write_old(3);
    scene.damage(sole, receipts[1].index, Part::Payload);
    scene.scrub(sole);
    scene.world.pulses(100);
    scene.accept_loss();
    assert_eq!(scene.health(sole), "");

    scene.world.move_to(partition, &scene.hosts);
    scene.world.pulses(100);
    scene.world.reconnect();
    scene.world.pulses(100);
    assert!(scene.health(sole).contains("caudal cluster accept-loss"), "{}", scene.health(sole));
    assert!(scene.world.reader_at(sole, partition).expect("a log").lost_at(Offset(1)).is_some());

    scene.give_up();
    scene.assert_reported(None);
    assert!(scene.hosts.into_iter().all(|at| scene.readable(at, &receipts) == [0, 2]));
}

/// Also returns the fourth host, which has no replica of the partition.
pub(super) fn scene_with_spare_broker() -> (Scene, usize) {
    let mut world = World::new(7, 4);
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    let partition = partition_id(scene::PARTITION);
    let spare = (0..4).find(|at| world.probe(*at, partition).is_none()).expect("a broker without a replica");
    world.elect((spare + 1) % 4, partition);
    (Scene::with_world(world), spare)
}

/// The new replica needs the damaged entry, and the one that leaves is not replaced.
#[test]
fn a_move_away_from_a_lost_log_ends_although_the_other_replicas_have_lost_an_entry() {
    let (mut scene, spare) = scene_with_spare_broker();
    let partition = scene.partition;
    let [leader, follower, lost] = scene.hosts;
    let receipts = scene.write_old(3);

    // A restart empties the memory, from which a leader could send the entry.
    scene.restart_all();
    scene.world.elect(leader, partition);
    scene.kill(lost);
    let home = paths::partition_home(Path::new("/data"), partition);
    scene.world.hosts[lost].fs.remove_dir_all(&home).expect("a log");
    for at in [leader, follower] {
        scene.damage(at, receipts[1].index, Part::Payload);
        scene.scrub(at);
    }
    scene.world.pulses(60);
    scene.world.move_to(partition, &[leader, follower, spare]);
    scene.world.pulses(60);
    assert!(scene.health(leader).contains("no reachable replica has a copy"), "{}", scene.health(leader));

    scene.world.start(lost);
    scene.world.pulses(300);
    assert!(scene.health(leader).contains("caudal cluster recover t:0"), "{}", scene.health(leader));
    scene.give_up();
    assert!(scene.health(leader).starts_with("offsets 1 to 1 were damaged"), "{}", scene.health(leader));
    assert!(scene.has(spare, &receipts[2]));
    assert!(scene.world.probe(lost, partition).is_none());
    scene.write(1);
}

/// The new replica will begin with a snapshot, which has the current voters.
#[test]
fn a_new_replica_without_a_log_does_not_delay_a_loss() {
    let (mut scene, spare) = scene_with_spare_broker();
    let partition = scene.partition;
    let [leader, follower, _] = scene.hosts;
    let receipts = scene.write_old(3);

    scene.world.network.drops =
        Box::new(|letter| matches!(letter, Letter::Message(message) if message.snapshot.is_some()));
    scene.world.move_to(partition, &[leader, follower, spare]);
    scene.world.pulses(30);
    for at in scene.hosts {
        scene.damage(at, receipts[1].index, Part::Payload);
        scene.scrub(at);
    }
    scene.world.pulses(100);
    assert_eq!(scene.world.probe(spare, partition).expect("a replica").last, Index(0));
    assert!(scene.health(leader).contains("missing on every replica"), "{}", scene.health(leader));

    scene.world.network.drops = Box::new(|_| false);
    scene.give_up();
    assert!(scene.has(spare, &receipts[2]));
    scene.write(1);
}
