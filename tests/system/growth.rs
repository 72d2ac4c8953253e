//! A single broker without seeds that grows into a cluster, and then starts without its disk.

use std::fs;

use caudal_harness::{Cli, Fixture, wait};
use caudal_tests::http::{get, window};

/// Waits until the cluster is healthy with exactly these warnings about its membership, and returns all warnings.
#[track_caller]
fn wait_for_warnings(cli: &Cli, expected: &[&str]) -> String {
    wait::until(&format!("health warns of {expected:?}"), || {
        let output = wait::that(cli.run("cluster health"), |output| output.code == 0)?;
        let is_as_expected = |text: &String| {
            let mut kinds = ["no-seeds", "single-voter", "other-cluster"].into_iter();
            kinds.all(|kind| text.contains(&format!("warning: {kind}: ")) == expected.contains(&kind))
        };
        wait::that(output.stderr, is_as_expected)
    })
}

#[test]
fn a_first_broker_that_starts_without_its_disk_exits_instead_of_serving_a_second_cluster() {
    let mut cluster = Fixture::new().secured().cluster(1);
    cluster.join(2);
    assert!(wait_for_warnings(&cluster, &["no-seeds"]).contains("no-seeds: node 1: "));
    cluster.create_topic("t -r 3");
    cluster.input("a\n").ok("produce t");
    let (disk, id) = (cluster.path("disk"), cluster.brokers[0].ready("cluster").unwrap().to_owned());
    let [first, second, third] = &mut cluster.brokers[..] else { unreachable!() };
    first.kill().unwrap();
    fs::rename(first.data(), &disk).unwrap();
    for starts in 1..=2 {
        first.respawn().unwrap();
        assert_eq!(first.wait().unwrap().code(), Some(1));
        assert_eq!(first.log().matches(&format!("expects a member of cluster {id} at its")).count(), starts);
    }

    // While the others are away, nothing reveals the mistake. The audit trail that it writes then is no data of a user.
    let others = [&*second, &*third];
    others.iter().for_each(|other| other.pause().unwrap());
    first.restart().unwrap();
    first.ok("topic create scratch");
    first.ok("topic delete scratch --yes");
    wait::until("the audit topic exists", || {
        wait::contains(first.ok("cluster partitions --internal"), "__audit")
    });
    others.iter().for_each(|other| other.go_on().unwrap());
    assert_eq!(first.wait().unwrap().code(), Some(1));

    // With a topic, it keeps running and warns. A real member that restarts is not advised to give up its data.
    others.iter().for_each(|other| other.pause().unwrap());
    first.restart().unwrap();
    first.ok("topic create kept");
    others.iter().for_each(|other| other.go_on().unwrap());
    assert!(wait_for_warnings(first, &["other-cluster"]).contains(&id));
    wait::until("the member exits", || {
        // It waits only a second for the seed's response, and starts without one.
        second.kill()?;
        let error = second.restart().err().ok_or("it has started")?;
        wait::contains(error.to_string(), "stop the seed and keep this data directory")
    });

    first.kill().unwrap();
    fs::remove_dir_all(first.data()).unwrap();
    fs::rename(&disk, first.data()).unwrap();
    second.respawn().unwrap();
    first.restart_with(&[&format!("cluster.seeds={}", third.ready("peer").unwrap())]).unwrap();
    second.wait_until_ready().unwrap();
    wait_for_warnings(&cluster, &[]);
    assert_eq!(cluster.ok("consume t -e"), "a\n");
}

#[test]
fn the_first_of_two_brokers_carries_on_without_the_second() {
    let mut cluster = Fixture::new().topic("t").cluster(1);
    cluster.join(1);
    assert!(wait_for_warnings(&cluster, &["no-seeds", "single-voter"]).contains("depends on node 1"));
    let [first, second] = &mut cluster.brokers[..] else { unreachable!() };
    second.kill().unwrap();
    first.kill().unwrap();
    first.restart().unwrap();
    first.input("a\n").ok("produce t");
    first.ok("cluster remove 2 --yes");
    wait_for_warnings(first, &[]);
    wait::until("it is ready", || wait::equal(get(window(first), "/readyz").0, 200));
}

#[test]
fn a_consumer_that_started_with_one_broker_looks_up_new_schemas_without_that_broker() {
    let mut cluster = Fixture::new().topic("t").cluster(1);
    let register = |cli: &Cli, schema: &str| cli.input(schema).ok("schema register t-value - --type avro");
    register(&cluster, r#""int""#);
    cluster.input("1\n").ok("produce t --encode");
    let consumer = cluster.spawn("consume t --decode");
    let mut lines = consumer.lines();
    assert_eq!(lines.next().unwrap(), "1");

    // The consumer learns of the new brokers when its partition gets another leader.
    cluster.join(2);
    cluster.wait_until_healthy();
    cluster.ok("topic replicate --all --yes");
    wait::until("the schemas and the metadata have three replicas too", || {
        wait::that(cluster.json("cluster partitions --internal"), |state| {
            let mut partitions = state["partitions"].as_array().unwrap().iter();
            partitions.all(|partition| partition["replicas"].as_array().unwrap().len() == 3)
        })
    });
    cluster.wait_until_healthy();
    cluster.ok("cluster drain 1");
    wait::until("a new broker leads", || wait::that(cluster.leader("t", 0), |leader| *leader != 0));
    cluster.input("2\n").ok("produce t --encode");
    assert_eq!(lines.next().unwrap(), "2");

    cluster.brokers[0].kill().unwrap();
    cluster.wait_until_usable();
    register(&cluster, r#""long""#);
    cluster.input("3\n").ok("produce t --encode");
    assert_eq!(lines.next().as_deref(), Some("3"), "{}", consumer.stderr());
}

#[test]
fn a_replication_factor_that_nobody_chose_follows_the_cluster_and_is_not_exported() {
    let mut cluster = Fixture::new().cluster(1);
    cluster.create_topic("plain -p 2");
    cluster.create_topic("single -r 1");
    cluster.input("a\n").ok("produce plain");
    let export = cluster.ok("topic export");
    assert!(export.matches("replicas").count() == 1 && export.ends_with("replicas = 1\n"), "{export}");

    cluster.join(2);
    let factors = || {
        let list = cluster.json("topic list");
        [0, 1].map(|at| list["topics"][at]["replicas"].as_i64().unwrap())
    };
    wait::until("the topic has three replicas", || wait::equal(factors(), [3, 1]));
    cluster.wait_until_healthy();
    let notes = cluster.json("cluster health")["notes"].take();
    assert!(notes.as_array().unwrap().len() == 1 && notes[0]["subject"] == "single", "{notes}");
    assert_eq!(cluster.ok("consume plain -e"), "a\n");

    // A factor that is lowered has been chosen.
    cluster.ok("cluster move plain:0 --to 2 --yes");
    wait::until("the export has the factor", || {
        wait::equal(cluster.ok("topic export plain").contains("replicas"), true)
    });
}

#[test]
fn a_topic_has_the_same_size_through_every_broker() {
    let cluster = Fixture::new().cluster(3);
    cluster.create_topic("t -p 3 -r 1");
    for partition in ["0", "1", "2"] {
        cluster.input("a\n").ok(["produce", "t", "-p", partition]);
    }
    for broker in &cluster.brokers {
        let topic = broker.json("topic describe t")["topics"][0].take();
        assert!(
            topic["partitions"].as_array().unwrap().iter().all(|it| it["bytes"].as_u64() > Some(0)),
            "{topic}"
        );
    }
}
