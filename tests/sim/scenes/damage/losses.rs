//! Records that no replica has are reported until an operator accepts their loss.

use caudal_broker::ids::Offset;
use caudal_broker::state::{Request, accepted_losses};

use super::scene::{Part, Scene};
use super::*;

impl Scene {
    /// Does what `caudal cluster accept-loss` does.
    fn accept_loss(&mut self) {
        let mut lost = Vec::new();
        for at in self.hosts {
            lost.extend(self.world.reader_at(at, self.partition).expect("a log").losses().current);
        }
        let catalog =
            self.world.hosts[0].broker.as_ref().expect("a broker").catalog.clone().expect("a catalog");
        let topic = catalog.topic_by_id(self.partition.topic).expect("a topic");
        let change = accepted_losses::change(topic, self.partition.partition, &lost, Offset(0));
        self.world.ask_control(Waiting::Other, Request::Annotate(Box::new(change)));
        self.world.pulses(40);
    }

    /// Damages a batch on every replica, and waits for the repairs.
    fn lose(&mut self, receipt: &Receipt) {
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
    scene.assert_repaired(&[receipts[0].clone(), receipts[3].clone()]);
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
