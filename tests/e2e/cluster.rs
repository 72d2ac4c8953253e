//! Three brokers as one: killed, stopped and started again at random under load, nothing acknowledged is lost, doubled,
//! changed or out of order, and no producer gives up.
//!
//! The short form has one round of each kind. The full form has ten rounds of kills, and six in which a broker is paused;
//! `CAUDAL_KILL_ROUNDS`, `CAUDAL_PAUSE_ROUNDS` and `CAUDAL_PAUSE_SECONDS` ask for more.

use std::sync::{Arc, Mutex};

use caudal_harness::broker_bin::caudal;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::suite::size;
use caudal_harness::wait::polls;
use caudal_tests::load::{
    PARTITIONS, TOPIC, is_scanned, judge, more_acked, next, pause, pauses, rounds, scan, seed, standstill,
    writers,
};

fn create(cluster: &Cluster, name: &str, partitions: u32) {
    create_with(cluster, name, partitions, "synced");
}

fn create_with(cluster: &Cluster, name: &str, partitions: u32, durability: &str) {
    let (partitions, durability) = (partitions.to_string(), format!("durability={durability}"));
    let small = ["-c", "segment.bytes=1048576", "-c", "max.message.bytes=65536", "-c", &durability];
    let create = [&["topic", "create", name, "-p", &partitions, "-r", "3"], &small[..]].concat();
    let out = caudal(&cluster.addresses(), &create, b"").expect("it runs");
    assert!(out.status.success(), "create: {}", String::from_utf8_lossy(&out.stderr));
}

fn under_load(durability: &str, rounds: u64, mut hurt: impl FnMut(&mut Cluster, &mut u64)) {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    create_with(&cluster, TOPIC, PARTITIONS, durability);
    let mut random = seed();
    eprintln!("seed {random}");
    let history = Arc::new(Mutex::new(Vec::new()));
    let addresses = cluster.addresses();
    let mut writers = writers(&addresses, &history);
    for round in 1..=rounds {
        more_acked(&mut writers, 50);
        pause(next(&mut random) % 300);
        hurt(&mut cluster, &mut random);
        if is_scanned(round) {
            scan(&addresses, &history);
        }
    }
    more_acked(&mut writers, 50);
    for writer in writers {
        writer.finish();
    }
    scan(&addresses, &history);
    judge(&history);
    cluster.stop().expect("all stop in order");
}

/// The node that leads each partition.
fn leaders(cluster: &Cluster) -> Vec<String> {
    let out = done(cluster, &["cluster", "partitions", TOPIC, "--output", "json"]);
    let told: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
    let partitions = told["partitions"].as_array().expect("a list");
    assert_eq!(partitions.len(), PARTITIONS as usize, "{out}");
    partitions.iter().map(|partition| partition["leader_node"].to_string()).collect()
}

/// Kills so many brokers at once, and after a while starts them again side by side.
fn kill_and_start(cluster: &mut Cluster, random: &mut u64, many: usize) {
    let first = next(random) as usize % 3;
    let dead: Vec<usize> = (0..many).map(|more| (first + more) % 3).collect();
    for at in &dead {
        cluster.brokers[*at].kill().expect("a broker can be killed");
    }
    pause(next(random) % 2000);
    std::thread::scope(|scope| {
        for (at, broker) in cluster.brokers.iter_mut().enumerate() {
            if dead.contains(&at) {
                scope.spawn(move || broker.restart().expect("it starts again"));
            }
        }
    });
}

#[test]
fn brokers_that_are_killed_cost_nothing_that_was_acknowledged() {
    let mut each_kind = [1, 2, 3].into_iter();
    under_load("synced", rounds(size(3, 10)), |cluster, random| {
        let many = each_kind.next().unwrap_or_else(|| [1, 1, 1, 1, 2, 3][next(random) as usize % 6]);
        kill_and_start(cluster, random, many);
    });
}

#[test]
fn a_broker_that_is_stopped_and_goes_on_costs_nothing_that_was_acknowledged() {
    under_load("synced", pauses(size(1, 6)), |cluster, random| {
        let at = next(random) as usize % 3;
        cluster.brokers[at].pause().expect("a broker can be stopped");
        pause(standstill(random));
        cluster.brokers[at].go_on().expect("it goes on");
    });
}

#[test]
fn what_a_majority_has_written_outlives_the_processes_of_all_brokers() {
    under_load("memory", rounds(size(1, 6)), |cluster, random| {
        for broker in &mut cluster.brokers {
            broker.kill().expect("a broker can be killed");
        }
        pause(next(random) % 500);
        // None of them is ready before two are.
        std::thread::scope(|scope| {
            for broker in &mut cluster.brokers {
                scope.spawn(|| broker.restart().expect("it starts again"));
            }
        });
    });
}

/// Runs a command line that must succeed; its stdout.
pub(crate) fn done(cluster: &Cluster, words: &[&str]) -> String {
    let out = caudal(&cluster.addresses(), words, b"").expect("it runs");
    assert!(out.status.success(), "{words:?}: {}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).expect("text")
}

/// Waits until nothing is said to be wrong with the cluster, and nothing moves.
fn healthy(cluster: &Cluster) {
    for () in polls() {
        let out = caudal(&cluster.addresses(), &["cluster", "health"], b"").expect("it runs");
        if out.status.success() {
            return;
        }
    }
    panic!("{}", done(cluster, &["cluster", "partitions", "--internal"]));
}

#[test]
fn replicas_move_and_a_broker_is_drained_and_taken_out_under_load() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    cluster.join(folder.path(), 1).expect("a fourth joins");
    create(&cluster, TOPIC, PARTITIONS);
    // Some of these are led where nobody can take over before the replica has moved.
    done(&cluster, &["topic", "create", "single", "-p", "8", "-r", "1"]);
    let kept: String = (0..100).map(|number| format!("{number:02}\n")).collect();
    let out = caudal(&cluster.addresses(), &["produce", "single"], kept.as_bytes()).expect("it runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let history = Arc::new(Mutex::new(Vec::new()));
    let addresses = cluster.addresses();
    let mut writers = writers(&addresses, &history);
    more_acked(&mut writers, 50);
    let new = cluster.brokers[3].ready("node").unwrap().to_owned();
    for partition in 0..PARTITIONS {
        let place = format!("{TOPIC}:{partition}");
        let to = format!("{new},2,1");
        let words = ["cluster", "move", &place, "--to", &to, "--yes"];
        let out = caudal(&addresses, &words, b"").expect("it runs");
        // One of them may lie there already, in this order.
        assert!(
            out.status.success()
                || String::from_utf8_lossy(&out.stderr).contains("are already on these brokers")
        );
    }
    healthy(&cluster);
    let partitions = done(&cluster, &["cluster", "partitions", TOPIC]);
    assert!(partitions.lines().skip(1).all(|line| line.contains(&format!("{new},2,1"))), "{partitions}");
    more_acked(&mut writers, 50);
    done(&cluster, &["cluster", "drain", &new]);
    for () in polls() {
        if !leaders(&cluster).contains(&new) {
            break;
        }
    }
    assert!(!leaders(&cluster).contains(&new), "{:?}", leaders(&cluster));
    more_acked(&mut writers, 50);
    done(&cluster, &["cluster", "undrain", &new]);
    done(&cluster, &["cluster", "remove", "3", "--yes"]);
    let nodes = || done(&cluster, &["cluster", "nodes", "--output", "json"]);
    assert!(polls().any(|()| !nodes().contains("\"node_id\": 3,")), "{}", nodes());
    let single = done(&cluster, &["consume", "single", "-e"]);
    let mut lines: Vec<&str> = single.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, kept.lines().collect::<Vec<_>>());
    more_acked(&mut writers, 50);
    for writer in writers {
        writer.finish();
    }
    scan(&addresses, &history);
    judge(&history);
}

/// The brokers of the only partition of `much`: who leads, and all that have a replica.
fn home_of_much(cluster: &Cluster) -> (String, Vec<String>) {
    let out = done(cluster, &["cluster", "partitions", "much", "--output", "json"]);
    let told: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
    let partition = &told["partitions"][0];
    let replicas = partition["replicas"].as_array().expect("a list");
    let nodes = replicas.iter().map(|replica| replica["node_id"].to_string()).collect();
    (partition["leader_node"].to_string(), nodes)
}

#[test]
fn a_move_of_much_goes_on_after_a_crash_of_either_side() {
    let folder = tempfile::tempdir().unwrap();
    let slow = "cluster.move_bytes_per_second=4194304";
    let mut cluster = Cluster::start_with(folder.path(), 4, &[slow]).expect("four brokers start");
    create(&cluster, "much", 1);
    let line = |number| format!("{number:05}{}\n", "x".repeat(1000));
    let kept: String = (0..16 * 1024).map(line).collect();
    let out = caudal(&cluster.addresses(), &["produce", "much"], kept.as_bytes()).expect("it runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    create(&cluster, TOPIC, PARTITIONS);
    let history = Arc::new(Mutex::new(Vec::new()));
    let addresses = cluster.addresses();
    let mut writers = writers(&addresses, &history);
    more_acked(&mut writers, 50);
    let (leader, nodes) = home_of_much(&cluster);
    let at = |node: &str| cluster.brokers.iter().position(|broker| broker.ready("node") == Some(node));
    let new = (1..=4).map(|node| node.to_string()).find(|node| !nodes.contains(node)).expect("a fourth");
    let stays = nodes.iter().find(|node| **node != leader).expect("followers");
    let sides = [&new, &leader].map(|node| at(node).expect("a broker"));
    let to = format!("{leader},{stays},{new}");
    done(&cluster, &["cluster", "move", "much:0", "--to", &to, "--yes"]);
    for side in sides {
        pause(1000);
        cluster.brokers[side].kill().expect("a broker can be killed");
        more_acked(&mut writers, 50);
        cluster.brokers[side].restart().expect("it starts again");
    }
    healthy(&cluster);
    // The next command may reach a broker that has not applied the end of the move yet.
    let moved = polls().map(|()| home_of_much(&cluster).1).find(|nodes| nodes.len() == 3);
    let mut nodes = moved.expect("the old replica is removed");
    nodes.sort_unstable();
    let mut wanted = [leader, stays.clone(), new];
    wanted.sort_unstable();
    assert_eq!(nodes, wanted);
    assert!(done(&cluster, &["consume", "much", "-e"]) == kept, "what was moved is what was written");
    more_acked(&mut writers, 50);
    for writer in writers {
        writer.finish();
    }
    scan(&addresses, &history);
    judge(&history);
}

#[test]
fn a_rolling_restart_is_no_error_to_anybody() {
    under_load("synced", size(1, 2), |cluster, _| {
        for at in 0..3 {
            let broker = &mut cluster.brokers[at];
            broker.terminate().expect("it can be told to stop");
            assert!(broker.wait().expect("it ends").success(), "{}", broker.log());
            broker.restart().expect("it starts again");
            healthy(cluster);
        }
    });
}

#[test]
fn three_brokers_are_one_cluster_and_each_knows_all_topics() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    let ids: std::collections::BTreeSet<_> =
        cluster.brokers.iter().map(|broker| broker.ready("cluster").unwrap().to_owned()).collect();
    assert_eq!(ids.len(), 1, "one cluster");
    let nodes: std::collections::BTreeSet<_> =
        cluster.brokers.iter().map(|broker| broker.ready("node").unwrap().to_owned()).collect();
    assert_eq!(nodes.len(), 3, "three numbers");
    create(&cluster, "everywhere", 3);
    let out = caudal(&cluster.addresses(), &["produce", "everywhere"], b"a\nb\nc\n").expect("it runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    for broker in &cluster.brokers {
        let out = caudal(broker.address(), &["consume", "everywhere", "-e"], b"").expect("it runs");
        let mut lines: Vec<&str> = std::str::from_utf8(&out.stdout).unwrap().lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, ["a", "b", "c"], "{}", String::from_utf8_lossy(&out.stderr));
    }
}

#[test]
fn a_broker_alone_is_joined_by_others_and_keeps_its_data() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 1).expect("a broker starts");
    let out = caudal(&cluster.addresses(), &["topic", "create", "old"], b"").expect("it runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let out = caudal(&cluster.addresses(), &["produce", "old"], b"kept\n").expect("it runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    cluster.join(folder.path(), 2).expect("two more join");
    let one: std::collections::BTreeSet<_> =
        cluster.brokers.iter().map(|broker| broker.ready("cluster").unwrap().to_owned()).collect();
    assert_eq!(one.len(), 1);
    create(&cluster, "new", 1);
    for broker in &cluster.brokers {
        let out = caudal(broker.address(), &["consume", "old", "-e"], b"").expect("it runs");
        assert_eq!(out.stdout, b"kept\n", "{}", String::from_utf8_lossy(&out.stderr));
    }
    cluster.stop().expect("all stop in order");
}
