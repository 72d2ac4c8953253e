//! A broker of a cluster whose disk loses what it promised.

use caudal_harness::port::Port;
use caudal_harness::{Cluster, wait};
use caudal_tests::disk::{TOPIC, cut, lines};
use caudal_tests::http::{get, samples};

use crate::recover::stage;

/// A broker stops in order.
fn stop(cluster: &mut Cluster, at: usize) {
    assert!(cluster.brokers[at].stop().unwrap().success());
}

/// The one of three brokers that was away lacks the newest records. Of the two that have them one loses the record of what
/// it promised, and the other one is away: the two that are there are a majority by number, and must not go on.
#[test]
fn a_broker_that_lost_its_records_is_whole_again_and_nothing_is_missing() {
    let mut cluster = stage();
    stop(&mut cluster, 2);
    cluster.input(lines(30..40)).ok(["produce", TOPIC]);
    stop(&mut cluster, 1);
    stop(&mut cluster, 0);
    ["meta.a", "meta.b"].iter().for_each(|name| cut(&cluster.brokers[1].data().join(name)));
    let [first, second, third] = &mut cluster.brokers[..] else { panic!("there are three") };
    let http = Port::reserve().unwrap();
    let rejection = format!("{}: this broker is not the controller", third.ready("peer").unwrap());
    second.respawn().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| third.restart_with(&[&format!("http.listen={}", http.address())]).unwrap());
        wait::until("the second broker has reached the third", || wait::contains(second.log(), &rejection));
        // It stands for the control partition, the topic and all of `__groups`. The second broker's vote would elect it.
        let metrics = wait::until("the third broker asks for votes", || {
            let (_, page) = wait::that(get(&http.address(), "/metrics"), |(status, _)| *status == 200)?;
            wait::that(samples(&page), |metrics| metrics["caudal_elections_begun_total"] >= 2.0 + 16.0)
        });
        assert_eq!(metrics["caudal_elections_won_total"], 0.0);
        first.restart().unwrap();
    });
    second.wait_until_ready().unwrap();
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..40));
    assert!(cluster.brokers[1].log().contains("will be replaced"), "{}", cluster.brokers[1].log());
    // It has all of it, and a vote: without another one the two go on.
    stop(&mut cluster, 0);
    cluster.input(lines(40..50)).ok(["produce", TOPIC]);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..50));
    cluster.brokers[0].restart().expect("it starts again");
    cluster.wait_until_healthy();
    cluster.stop();
}

/// An empty replica under the old id would vote as if it had never acknowledged anything.
#[test]
fn a_replica_that_is_lost_with_the_meta_log_is_not_created_again_under_its_id() {
    let mut cluster = stage();
    stop(&mut cluster, 1);
    let data = cluster.brokers[1].data().to_owned();
    ["meta.a", "meta.b"].iter().for_each(|name| cut(&data.join(name)));
    std::fs::remove_dir_all(data.join("topics")).unwrap();
    cluster.brokers[1].restart().expect("it starts again");
    cluster.wait_until_healthy();
    let log = cluster.brokers[1].log();
    assert!(log.contains("lost its data, including all of this replica"), "{log}");
    stop(&mut cluster, 0);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
}
