//! An operator recovers a partition whose running replicas have different damage, while its third broker is lost.

use caudal_broker::ids::Index;
use caudal_broker::refusal::Refusal;
use caudal_broker::state::{self, Recovery};

use super::scene::{Scene, offsets};
use super::*;

impl Scene {
    pub(super) fn request_recovery(&mut self, validate_only: bool) -> Result<Recovery, Refusal> {
        let controller = self.world.leader(PartitionId::CONTROL).expect("a controller");
        let call = Call::Recover { topic: "t".into(), partition: 0, validate_only, conflict: None };
        let ticket = self.world.ticket(controller, Waiting::Scene);
        self.world.answers.clear();
        self.world.input(controller, PartitionId::CONTROL, ShardInput::Machine(Input::Call(ticket, call)));
        self.world.pulses(3);

        // A leader that is held also fails the writes that wait for it.
        self.world.answers.retain(|reply| !matches!(reply, Reply::Produced(_)));
        match self.world.answers.pop() {
            Some(Reply::Control(Ok(state::Reply::Recovered(result)))) => result,
            reply => panic!("{reply:?}"),
        }
    }

    /// Repeats the request, as the SDK does, for at most 30 s.
    pub(super) fn recover(&mut self) -> Result<Recovery, Refusal> {
        for _ in 0..100 {
            match self.request_recovery(false) {
                Err(Refusal::RecoveryWaits { .. } | Refusal::Unheard { .. }) => {}
                result => return result,
            }
        }
        panic!("the recovery waits for ever");
    }

    /// Does the first step of `caudal cluster accept-loss`, and waits until all replicas have copied the result.
    pub(super) fn give_up(&mut self) -> Recovery {
        let recovery = self.recover().expect("a recovery");
        self.world.agreement.forget_from(self.partition, Index(0));
        self.world.agreement.superseded.extend(recovery.replicas.iter().map(|survivor| survivor.replica));
        self.world.pulses(200);
        assert_eq!(self.world.agreement.disagreement(&self.world.hosts), None);
        recovery
    }

    fn readable_on_leader(&mut self, receipts: &[Receipt]) -> Vec<i64> {
        self.world.pulses(100);
        self.readable(self.world.leader(self.partition).expect("a leader"), receipts)
    }
}

/// Both running replicas lack the first segment. One also lacks the second, and the other one the fourth.
fn stage(prepare: impl FnOnce(&Scene)) -> (Scene, Vec<Vec<Receipt>>) {
    let mut scene = Scene::new();
    let [first, second, _] = scene.hosts;
    let segments = scene.fill_segments(4);
    scene.hosts.into_iter().for_each(|at| scene.kill(at));
    for (at, sequence) in [(first, 1), (first, 2), (second, 1), (second, 4)] {
        scene.delete_segment(at, sequence);
    }
    prepare(&scene);
    scene.world.start(first);
    scene.world.start(second);
    scene.world.detect_stopped_brokers();
    scene.world.pulses(150);
    assert_eq!(scene.world.leader(scene.partition), None);
    (scene, segments)
}

#[test]
fn a_recovery_keeps_the_records_that_only_another_running_replica_has() {
    // The longer log is kept, and its replica runs on the controller's broker or on the other one.
    for shorter in [None, Some(0), Some(1)] {
        let (mut scene, segments) = stage(|scene| {
            shorter.into_iter().for_each(|host| scene.shorten_segment(scene.hosts[host], 5, 200_000));
        });
        let plan = scene.request_recovery(true).expect("a plan");
        assert_eq!(plan.sources.len(), 1);
        scene.world.pulses(50);
        assert_eq!(scene.request_recovery(true), Ok(plan), "a dry run changes nothing");

        scene.recover().expect("a recovery");
        assert_eq!(scene.readable_on_leader(&segments.concat()), offsets(&segments[1..]), "{shorter:?}");
        scene.write(1);
    }
}

#[test]
fn a_new_leader_whose_repair_keeps_waiting_does_not_prevent_a_recovery() {
    let mut scene = Scene::new();
    let [damaged, lost, behind] = scene.hosts;
    scene.kill(behind);
    let segments = scene.fill_segments(1);
    scene.stop(damaged);
    scene.kill(lost);
    let home = paths::partition_home(Path::new("/data"), scene.partition);
    scene.world.hosts[lost].fs.remove_dir_all(&home).expect("a log");

    // The damage appears after the start, so this replica wins the election. It cannot commit without the one that is behind.
    scene.world.start(damaged);
    scene.world.pulses(5);
    scene.flip_bit(damaged, 1);
    scene.world.start(behind);
    scene.world.start(lost);

    // The lost replica never says whether it has the entry, and each new connection ends the pause of the repair.
    for _ in 0..60 {
        scene.world.pulses(10);
        scene.world.reconnect();
    }

    scene.recover().expect("a recovery");
    let receipts = segments.concat();
    assert_eq!(scene.readable_on_leader(&receipts), offsets(&segments)[1..]);
    scene.write(1);
}

#[test]
fn a_log_that_has_lost_its_end_is_repaired_for_a_recovery_too() {
    let (mut scene, segments) = stage(|scene| {
        scene.shorten_segment(scene.hosts[0], 5, 200_000);
        scene.shorten_segment(scene.hosts[1], 5, 100_000);
    });
    let recovery = scene.recover().expect("a recovery");
    let mut kept = offsets(&segments[1..]);
    kept.retain(|offset| *offset < recovery.lost_from.0);
    assert_eq!(kept.len(), segments[1..4].concat().len() + 3);
    assert_eq!(scene.readable_on_leader(&segments.concat()), kept);
}

#[test]
fn a_successor_that_cannot_fetch_waits_instead_of_giving_up_more_than_planned() {
    for is_disk_full in [false, true] {
        let (mut scene, segments) = stage(|scene| scene.shorten_segment(scene.hosts[1], 5, 200_000));
        let kept = scene.hosts[0];
        if is_disk_full {
            scene.fill_disk(kept, 200_000);
        } else {
            scene.world.network.drops =
                Box::new(|letter| matches!(letter, Letter::Message(it) if it.wanted.is_some()));
        }
        scene.recover().expect("a recovery");
        scene.world.pulses(600);
        assert_eq!(scene.world.leader(scene.partition), None);
        let remedy = if is_disk_full { "add space to this broker" } else { "fix that broker, or stop it" };
        assert!(scene.health(kept).contains(remedy), "{}", scene.health(kept));
        assert!(matches!(scene.request_recovery(false), Err(Refusal::RecoveryWaits { .. })));

        scene.world.hosts[kept].fs.set_quota(None);
        scene.world.network.drops = Box::new(|_| false);
        scene.world.pulses(200);
        assert_eq!(scene.readable_on_leader(&segments.concat()), offsets(&segments[1..]));
    }
}

#[test]
fn a_second_recovery_ends_the_wait_for_a_broker_that_is_lost_after_the_first() {
    let (mut scene, segments) = stage(|scene| scene.shorten_segment(scene.hosts[1], 5, 200_000));
    let [kept, source, third] = scene.hosts;
    scene.world.network.drops =
        Box::new(|letter| matches!(letter, Letter::Message(it) if it.wanted.is_some()));
    scene.recover().expect("a recovery");

    // The third broker returns only for the quorum of the control partition. Its replica has been given up.
    scene.world.start(third);
    scene.world.reconnect();
    scene.world.pulses(50);
    scene.kill(source);
    scene.world.detect_stopped_brokers();
    scene.world.network.drops = Box::new(|_| false);
    scene.world.pulses(200);
    assert!(
        scene.health(kept).contains("if they are lost, run `caudal cluster recover t:0"),
        "{}",
        scene.health(kept)
    );

    scene.recover().expect("a recovery");
    assert_eq!(scene.readable_on_leader(&segments.concat()), offsets(&segments[2..]));
    scene.write(1);
}

#[test]
fn a_replica_returns_to_raft_if_no_recovery_follows_its_hold() {
    let (mut scene, segments) = stage(|_| {});
    let waiting = scene.request_recovery(false);
    assert!(matches!(waiting, Err(Refusal::RecoveryWaits { .. })), "{waiting:?}");
    scene.world.pulses(200);
    assert_eq!(scene.world.leader(scene.partition), None);

    scene.world.start(scene.hosts[2]);
    scene.world.pulses(300);
    for at in scene.hosts {
        assert!(scene.world.probe(at, scene.partition).is_some() && !scene.is_replaced(at), "host {at}");
        assert_eq!(scene.readable(at, &segments.concat()), offsets(&segments));
    }
}

#[test]
fn a_recovery_does_not_wait_for_a_learner_whose_leader_has_stepped_down() {
    let mut scene = Scene::new();
    let [leader, replaced, lost] = scene.hosts;
    let receipts = scene.write_old(3);
    scene.kill(replaced);
    scene.delete_segment(replaced, 1);
    scene.world.start(replaced);

    // The second voter is lost when the new replica knows its leader, but does not vote yet.
    let term = scene.world.probe(leader, scene.partition).expect("a replica").term;
    let is_following = (0..200).any(|_| {
        scene.world.pulse();
        scene.world.probe(replaced, scene.partition).is_some_and(|probe| probe.term == term)
    });
    assert!(is_following && scene.is_replaced(replaced));
    scene.kill(lost);
    scene.world.detect_stopped_brokers();
    scene.world.pulses(150);
    assert_eq!(scene.world.leader(scene.partition), None);

    scene.recover().expect("a recovery");
    assert_eq!(scene.readable_on_leader(&receipts).len(), receipts.len());
    scene.write(1);
}

#[test]
fn a_returning_broker_ends_the_pause_of_a_repair_so_that_no_recovery_is_needed() {
    // The pause lasts 10 s, so at least half of it remains in one of these cases.
    for delay in [0, 50] {
        let (mut scene, segments) = stage(|_| {});
        scene.world.pulses(delay);
        scene.world.start(scene.hosts[2]);
        scene.world.reconnect();
        scene.world.pulses(40);
        for at in scene.hosts {
            assert_eq!(scene.readable(at, &segments[0]), offsets(&segments[..1]), "host {at}, delay {delay}");
        }
    }
}

/// A reconnection outdates the source's response while the repair waits for the silent third replica.
#[test]
fn a_recovery_fetches_from_a_replica_whose_broker_keeps_reconnecting() {
    let (mut scene, segments) = stage(|scene| {
        let home = paths::partition_home(Path::new("/data"), scene.partition);
        scene.world.hosts[scene.hosts[2]].fs.remove_dir_all(&home).expect("a log");
    });
    let [first, second, third] = scene.hosts;
    let silent = scene.replica(third).0;
    scene.world.network.drops = Box::new(
        move |letter| matches!(letter, Letter::Message(message) if message.from == silent && message.lacks > 0),
    );
    scene.world.start(third);
    scene.world.pulses(50);

    let mut result = scene.request_recovery(false);
    for _ in 0..100 {
        if !matches!(result, Err(Refusal::RecoveryWaits { .. } | Refusal::Unheard { .. })) {
            break;
        }
        for (at, peer) in [(first, second), (second, first)] {
            scene.world.tell(at, &|| ShardInput::Machine(Input::PeerUp(node(peer))));
        }
        result = scene.request_recovery(false);
    }

    result.expect("a recovery");
    assert_eq!(scene.readable_on_leader(&segments.concat()), offsets(&segments[1..]));
}
