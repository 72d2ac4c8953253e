//! Three brokers as one: killed, stopped and started again at random under load, nothing acknowledged is lost, doubled,
//! changed or out of order, and no producer gives up.
//!
//! The short form has one round of each kind. The full form has ten rounds of kills, and six in which a broker is paused;
//! `CAUDAL_KILL_ROUNDS`, `CAUDAL_PAUSE_ROUNDS` and `CAUDAL_PAUSE_SECONDS` ask for more.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use caudal_harness::seeded::{self, Seeded};
use caudal_harness::suite::size;
use caudal_harness::{Cluster, Fixture, wait};
use caudal_tests::load::{
    PARTITIONS, TOPIC, is_scanned, judge, more_acked, pause_below, pauses, rounds, scan, standstill, writers,
};

fn create(cluster: &Cluster, name: &str, partitions: u32) {
    create_with(cluster, name, partitions, "synced");
}

fn create_with(cluster: &Cluster, name: &str, partitions: u32, durability: &str) {
    let small = "-c segment.bytes=1048576 -c max.message.bytes=65536";
    cluster.create_topic(&format!("{name} -p {partitions} -r 3 {small} -c durability={durability}"));
}

fn under_load(durability: &str, rounds: u64, mut hurt: impl FnMut(&mut Cluster, &mut Seeded)) {
    let mut cluster = Fixture::new().cluster(3);
    create_with(&cluster, TOPIC, PARTITIONS, durability);
    let mut random = Seeded::new(seeded::seed());
    let history = Arc::new(Mutex::new(Vec::new()));
    let mut writers = writers(&cluster, &history);
    for round in 1..=rounds {
        more_acked(&mut writers, 50);
        pause_below(&mut random, 300);
        hurt(&mut cluster, &mut random);
        if is_scanned(round) {
            scan(&cluster, &history);
        }
    }
    more_acked(&mut writers, 50);
    for writer in writers {
        writer.finish();
    }
    scan(&cluster, &history);
    judge(&history);
    cluster.stop();
}

/// The node that leads each partition.
fn leaders(cluster: &Cluster) -> Vec<String> {
    let listed = cluster.json(["cluster", "partitions", TOPIC]);
    let partitions = listed["partitions"].as_array().expect("a list");
    assert_eq!(partitions.len(), PARTITIONS as usize, "{listed}");
    partitions.iter().map(|partition| partition["leader_node"].to_string()).collect()
}

/// Kills so many brokers at once, and after a while starts them again side by side.
fn kill_and_start(cluster: &mut Cluster, random: &mut Seeded, many: usize) {
    let first = random.below(3) as usize;
    let dead: Vec<usize> = (0..many).map(|more| (first + more) % 3).collect();
    for at in &dead {
        cluster.brokers[*at].kill().expect("a broker can be killed");
    }
    pause_below(random, 2000);
    cluster.restart(&dead);
}

#[test]
fn brokers_that_are_killed_cost_nothing_that_was_acknowledged() {
    let mut each_kind = [1, 2, 3].into_iter();
    under_load("synced", rounds(size(3, 10)), |cluster, random| {
        let many = each_kind.next().unwrap_or_else(|| [1, 1, 1, 1, 2, 3][random.below(6) as usize]);
        kill_and_start(cluster, random, many);
    });
}

#[test]
fn a_broker_that_is_stopped_and_goes_on_costs_nothing_that_was_acknowledged() {
    under_load("synced", pauses(size(1, 6)), |cluster, random| {
        let at = random.below(3) as usize;
        cluster.brokers[at].pause().expect("a broker can be stopped");
        wait::pause(Duration::from_millis(standstill(random)));
        cluster.brokers[at].go_on().expect("it goes on");
    });
}

#[test]
fn what_a_majority_has_written_outlives_the_processes_of_all_brokers() {
    under_load("memory", rounds(size(1, 6)), |cluster, random| {
        for broker in &mut cluster.brokers {
            broker.kill().expect("a broker can be killed");
        }
        pause_below(random, 500);
        cluster.restart(&[0, 1, 2]);
    });
}

#[test]
fn replicas_move_and_a_broker_is_drained_and_taken_out_under_load() {
    let mut cluster = Fixture::new().cluster(3);
    cluster.join(1);
    cluster.wait_until_usable();
    create(&cluster, TOPIC, PARTITIONS);
    // Some of these are led where nobody can take over before the replica has moved.
    cluster.create_topic("single -p 8 -r 1");
    let kept: String = (0..100).map(|number| format!("{number:02}\n")).collect();
    cluster.input(&kept).ok("produce single");
    let history = Arc::new(Mutex::new(Vec::new()));
    let mut writers = writers(&cluster, &history);
    more_acked(&mut writers, 50);
    let new = cluster.brokers[3].ready("node").unwrap().to_owned();
    for partition in 0..PARTITIONS {
        let place = format!("{TOPIC}:{partition}");
        let to = format!("{new},2,1");
        let output = cluster.run(["cluster", "move", &place, "--to", &to, "--yes"]);
        // One of them may lie there already, in this order.
        assert!(output.code == 0 || output.stderr.contains("are already on these brokers"), "{output:?}");
    }
    cluster.wait_until_healthy();
    wait::until("the partitions have moved", || {
        wait::that(cluster.ok(["cluster", "partitions", TOPIC]), |table| {
            table.lines().skip(1).all(|line| line.contains(&format!("{new},2,1")))
        })
    });
    more_acked(&mut writers, 50);
    cluster.ok(["cluster", "drain", &new]);
    wait::until("the drained broker leads nothing", || {
        wait::that(leaders(&cluster), |now| !now.contains(&new))
    });
    more_acked(&mut writers, 50);
    cluster.ok(["cluster", "undrain", &new]);
    cluster.ok("cluster remove 3 --yes");
    wait::until("node 3 has left", || {
        wait::that(cluster.json("cluster nodes")["nodes"].take(), |nodes| {
            nodes.as_array().unwrap().iter().all(|node| node["node_id"] != 3)
        })
    });
    let single = cluster.ok("consume single -e");
    let mut lines: Vec<&str> = single.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, kept.lines().collect::<Vec<_>>());
    more_acked(&mut writers, 50);
    for writer in writers {
        writer.finish();
    }
    scan(&cluster, &history);
    judge(&history);
}

/// The brokers of the only partition of `much`: who leads, and all that have a replica.
fn home_of_much(cluster: &Cluster) -> (String, Vec<String>) {
    let partition = cluster.json("cluster partitions much")["partitions"][0].take();
    let replicas = partition["replicas"].as_array().expect("a list");
    let nodes = replicas.iter().map(|replica| replica["node_id"].to_string()).collect();
    (partition["leader_node"].to_string(), nodes)
}

#[test]
fn a_move_of_much_goes_on_after_a_crash_of_either_side() {
    let slow = "cluster.move_bytes_per_second=4194304";
    let mut cluster = Fixture::new().setting(slow).cluster(4);
    create(&cluster, "much", 1);
    let line = |number| format!("{number:05}{}\n", "x".repeat(1000));
    let kept: String = (0..16 * 1024).map(line).collect();
    cluster.input(&kept).ok("produce much");
    create(&cluster, TOPIC, PARTITIONS);
    let history = Arc::new(Mutex::new(Vec::new()));
    let mut writers = writers(&cluster, &history);
    more_acked(&mut writers, 50);
    let (leader, nodes) = home_of_much(&cluster);
    let at = |node: &str| cluster.brokers.iter().position(|broker| broker.ready("node") == Some(node));
    let new = (1..=4).map(|node| node.to_string()).find(|node| !nodes.contains(node)).expect("a fourth");
    let stays = nodes.iter().find(|node| **node != leader).expect("followers");
    let sides = [&new, &leader].map(|node| at(node).expect("a broker"));
    let to = format!("{leader},{stays},{new}");
    cluster.ok(["cluster", "move", "much:0", "--to", &to, "--yes"]);
    for side in sides {
        wait::pause(Duration::from_secs(1));
        cluster.brokers[side].kill().expect("a broker can be killed");
        more_acked(&mut writers, 50);
        cluster.brokers[side].restart().expect("it starts again");
    }
    cluster.wait_until_healthy();
    // The next command may reach a broker that has not applied the end of the move yet.
    let mut nodes = wait::until("the old replica is removed", || {
        wait::that(home_of_much(&cluster).1, |nodes| nodes.len() == 3)
    });
    nodes.sort_unstable();
    let mut wanted = [leader, stays.clone(), new];
    wanted.sort_unstable();
    assert_eq!(nodes, wanted);
    assert!(cluster.ok("consume much -e") == kept, "what was moved is what was written");
    more_acked(&mut writers, 50);
    for writer in writers {
        writer.finish();
    }
    scan(&cluster, &history);
    judge(&history);
}

#[test]
fn a_rolling_restart_is_no_error_to_anybody() {
    under_load("synced", size(1, 2), |cluster, _| {
        for at in 0..3 {
            let broker = &mut cluster.brokers[at];
            assert!(broker.stop().unwrap().success(), "{}", broker.log());
            broker.restart().expect("it starts again");
            cluster.wait_until_healthy();
        }
    });
}

#[test]
fn three_brokers_are_one_cluster_and_each_knows_all_topics() {
    let cluster = Fixture::new().cluster(3);
    let ids: std::collections::BTreeSet<_> =
        cluster.brokers.iter().map(|broker| broker.ready("cluster").unwrap().to_owned()).collect();
    assert_eq!(ids.len(), 1, "one cluster");
    let nodes: std::collections::BTreeSet<_> =
        cluster.brokers.iter().map(|broker| broker.ready("node").unwrap().to_owned()).collect();
    assert_eq!(nodes.len(), 3, "three numbers");
    create(&cluster, "everywhere", 3);
    cluster.input("a\nb\nc\n").ok("produce everywhere");
    for broker in &cluster.brokers {
        let consumed = broker.ok("consume everywhere -e");
        let mut lines: Vec<&str> = consumed.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, ["a", "b", "c"]);
    }
}

#[test]
fn a_broker_alone_is_joined_by_others_and_keeps_its_data() {
    let mut cluster = Fixture::new().cluster(1);
    cluster.ok("topic create old");
    cluster.input("kept\n").ok("produce old");
    cluster.join(2);
    cluster.wait_until_usable();
    let one: std::collections::BTreeSet<_> =
        cluster.brokers.iter().map(|broker| broker.ready("cluster").unwrap().to_owned()).collect();
    assert_eq!(one.len(), 1);
    create(&cluster, "new", 1);
    for broker in &cluster.brokers {
        assert_eq!(broker.ok("consume old -e"), "kept\n");
    }
    cluster.stop();
}
