//! Replicas that lose what they had synced: one is replaced without a word, a partition that lost most of them goes on
//! from what is left when somebody says so, and every offset that is lost is named and never given again.

mod lookups;

use std::time::Duration;

use caudal_harness::{Cli, Cluster, Fixture, Output, wait};
use caudal_tests::disk::{TOPIC, flip, home, lines, wait_until_stored};
use caudal_tests::replicas::replica_on;
use caudal_tests::tiered::files;

/// Three brokers with a topic of three replicas that holds thirty records, each of them on every disk.
pub(crate) fn stage() -> Cluster {
    let cluster = Fixture::new().topic(format!("{TOPIC} -r 3")).cluster(3);
    store(&cluster, 0..30);
    cluster
}

/// Writes one batch, and waits until it is on every disk.
fn store(cluster: &Cluster, numbers: std::ops::Range<u32>) {
    let records = lines(numbers);
    cluster.input(&records).ok(["produce", TOPIC]);
    wait_until_stored(&cluster.brokers, None, records.lines().next_back().unwrap());
    cluster.wait_until_healthy();
}

/// Brokers stop in order, lose their logs of the topic, and start again.
fn lose(cluster: &mut Cluster, which: &[usize]) {
    for at in which {
        assert!(cluster.brokers[*at].stop().unwrap().success());
        std::fs::remove_dir_all(home(cluster.brokers[*at].data(), "value-0007")).expect("it can be removed");
    }
    for at in which {
        cluster.brokers[*at].restart().expect("it starts again");
    }
}

/// A broker that kept running would lead for a moment longer, and one of the lost replicas could be replaced meanwhile.
pub(crate) fn lose_while_all_are_stopped(cluster: &mut Cluster, which: &[usize]) {
    for (at, broker) in cluster.brokers.iter_mut().enumerate() {
        assert!(broker.stop().unwrap().success());
        if which.contains(&at) {
            std::fs::remove_dir_all(home(broker.data(), "value-0007")).expect("it can be removed");
        }
    }
    cluster.restart(&[0, 1, 2]);
}

#[test]
fn a_partition_that_lost_most_of_its_replicas_goes_on_when_somebody_says_so() {
    let mut cluster = stage();
    let place = format!("{TOPIC}:0");
    let recover = ["cluster", "recover", &place, "--accept-loss", "--yes"];
    let error = cluster.fails(recover, 1);
    assert!(error.contains("intact"), "{error}");

    lose_while_all_are_stopped(&mut cluster, &[1, 2]);
    // Without --accept-loss, it is a usage error.
    cluster.fails(["cluster", "recover", &place, "--yes"], 2);
    let dry = ["cluster", "recover", &place, "--accept-loss", "--dry-run"];
    let planned = wait::until("the plan has both lost logs", || {
        let planned = cluster.run((dry, "--json")).success()?.replace(char::is_whitespace, "");
        wait::that(planned, |planned| planned.matches("\"lost-log\"").count() == 2)
    });
    assert!(planned.contains("\"lost_from\":30") && planned.contains("\"log_start\":0"), "{planned}");
    assert!(planned.contains("\"whole\""), "{planned}");
    // A dry run changes nothing.
    cluster.fails("cluster health", 1);

    let said = cluster.ok(recover);
    assert!(said.contains("offsets 0 to 29"), "{said}");
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
    let printed = cluster.input(lines(30..40)).ok(["produce", TOPIC, "--print", r"%o\n"]);
    let offsets: Vec<i64> = printed.lines().map(|line| line.parse().expect("an offset")).collect();
    assert!(offsets.iter().all(|offset| *offset >= 1_000_000), "no lost offset is given again: {offsets:?}");
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..40));

    let error = cluster.fails(recover, 1);
    assert!(error.contains("intact"), "{error}");
    for at in 0..cluster.brokers.len() {
        cluster.brokers[at].kill().expect("it can be killed");
        cluster.brokers[at].restart().expect("it starts again");
        cluster.wait_until_healthy();
        assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..40));
    }
    cluster.stop();
}

#[test]
fn a_recovery_says_which_records_are_damaged_of_those_that_stay() {
    let mut cluster = stage();
    store(&cluster, 30..40);
    lose_while_all_are_stopped(&mut cluster, &[1, 2]);
    hurt(&mut cluster, 0, false);
    let place = format!("{TOPIC}:0");
    let dry = ["cluster", "recover", &place, "--accept-loss", "--dry-run"];
    let planned =
        wait::until("the partition can be recovered", || Ok(cluster.run((dry, "--json")).success()?));
    let planned = planned.replace(char::is_whitespace, "");
    assert!(planned.contains("\"damaged\":[{\"first_offset\":0,\"last_offset\":29}]"), "{planned}");
    assert!(cluster.ok(dry).contains("offsets 0 to 29 (also lost)"));
    cluster.stop();
}

/// Nobody else has what is damaged there. New replicas get everything else, and their readers are told.
#[test]
fn a_recovery_from_a_damaged_log_ends_with_as_many_replicas_as_before() {
    let mut cluster = stage();
    store(&cluster, 30..40);
    lose_while_all_are_stopped(&mut cluster, &[1, 2]);
    hurt(&mut cluster, 0, false);
    let place = format!("{TOPIC}:0");
    let recover = ["cluster", "recover", &place, "--accept-loss", "--yes"];
    // The one that is left goes on leading until it misses the others.
    wait::until("the partition is recovered", || Ok(cluster.run(recover).success()?));
    wait::until("the loss is accepted", || {
        wait::contains(cluster.run(["cluster", "accept-loss", &place, "--yes"]).success()?, "offsets 0 to 29")
    });
    cluster.wait_until_healthy();
    for at in 0..cluster.brokers.len() {
        lead(&cluster, at);
        let output = cluster.run(["consume", TOPIC, "-e"]);
        assert_eq!((output.code, output.stdout), (4, lines(30..40)), "{}", output.stderr);
    }
    cluster.stop();
}

#[test]
fn a_replica_that_lost_its_log_is_replaced_by_itself() {
    let mut cluster = stage();
    let lost = cluster.brokers[1].node().to_string();
    let replica = |cli: &Cli| replica_on(&cli.ok(["cluster", "partitions", TOPIC, "--json"]), &lost);
    let before = replica(&cluster);
    lose(&mut cluster, &[1]);
    wait::until("the replica is replaced", || wait::that(replica(&cluster), |now| *now != before));
    cluster.wait_until_healthy();
    assert_ne!(replica(&cluster), before, "another replica is there");
    cluster.ok(["cluster", "transfer-leader", &format!("{TOPIC}:0"), "--to", &lost]);
    wait::until("the new replica leads", || wait::equal(cluster.leader(TOPIC, 0), 1));
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30), "it has everything");
    cluster.input(lines(30..40)).ok(["produce", TOPIC]);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..40));
    cluster.stop();
}

/// Stops a broker, changes a bit of a record on its disk, and starts it again; whether its index files stay, which speak
/// for what they cover.
fn hurt(cluster: &mut Cluster, at: usize, indexes_stay: bool) {
    assert!(cluster.brokers[at].stop().unwrap().success());
    let data = cluster.brokers[at].data().to_owned();
    flip(&data, "value-0007");
    for path in files(&home(&data, "value-0008")) {
        if !indexes_stay && path.extension().is_some_and(|name| name == "idx") {
            std::fs::remove_file(path).expect("it can be removed");
        }
    }
    assert_eq!(verify(cluster, at).code, 1, "it is damaged");
    cluster.brokers[at].restart().expect("it starts again");
}

/// Every checksum on a broker's disk.
fn verify(cluster: &Cluster, at: usize) -> Output {
    cluster.run(("log verify", [cluster.brokers[at].data()]))
}

/// Waits until a broker says that it repaired something.
fn repaired(cluster: &Cluster, at: usize) {
    wait::until("a segment is repaired", || {
        wait::contains(cluster.brokers[at].log(), "repaired a damaged segment")
    });
}

/// Lets a broker lead the partition.
pub(crate) fn lead(cluster: &Cluster, at: usize) {
    let node = cluster.brokers[at].node();
    wait::until(&format!("node {node} leads"), || {
        if cluster.leader(TOPIC, 0) == at {
            return Ok(());
        }
        Err(cluster.run(format!("cluster transfer-leader {TOPIC}:0 --to {node}")).into())
    });
}

#[test]
fn damaged_records_are_repaired_from_another_replica() {
    let mut cluster = stage();
    for at in 0..cluster.brokers.len() {
        hurt(&mut cluster, at, false);
        repaired(&cluster, at);
        cluster.wait_until_healthy();
        assert!(cluster.brokers[at].stop().unwrap().success());
        verify(&cluster, at).success().expect("it is intact again");
        cluster.brokers[at].restart().expect("it starts again");
        cluster.wait_until_healthy();
        assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
    }
    cluster.stop();
}

#[test]
fn damage_that_a_leader_meets_is_repaired_from_a_follower_before_any_reader_meets_it() {
    let mut cluster = stage();
    hurt(&mut cluster, 0, true);
    cluster.wait_until_healthy();
    lead(&cluster, 0);
    // One who asks first waits for the repair, and misses nothing.
    assert_eq!(cluster.ok(["consume", TOPIC, "-g", "readers", "-e"]), lines(0..30));
    repaired(&cluster, 0);
    // The same under the running broker, in what it has just written.
    cluster.input(lines(30..40)).ok(["produce", TOPIC]);
    flip(cluster.brokers[0].data(), "value-0033");
    assert_eq!(cluster.ok(["consume", TOPIC, "-g", "readers", "-e"]), lines(30..40));
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..40));
    cluster.stop();
}

#[test]
fn a_replica_is_made_anew_from_a_leader_with_damage_that_nobody_has_read() {
    let mut cluster = stage();
    hurt(&mut cluster, 0, true);
    cluster.wait_until_healthy();
    lead(&cluster, 0);
    lose(&mut cluster, &[1]);
    repaired(&cluster, 0);
    cluster.wait_until_healthy();
    home(cluster.brokers[1].data(), "value-0007");
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
    cluster.stop();
}

#[test]
fn damage_that_nobody_reads_is_found_and_repaired() {
    let mut cluster = stage();
    // A batch each: what is damaged on all disks cannot come back.
    for more in [30..60, 60..90] {
        store(&cluster, more);
    }
    for (at, text) in [(0, "value-0003"), (1, "value-0041"), (2, "value-0079")] {
        flip(cluster.brokers[at].data(), text);
    }
    let found = cluster.json("cluster scrub");
    assert_eq!(found.to_string().matches("\"damaged\":1").count(), 3, "{found}");
    assert_eq!(found["not_repaired"], 0, "{found}");
    for (at, text) in [(0, "value-0003"), (1, "value-0041"), (2, "value-0079")] {
        repaired(&cluster, at);
        // It is on the disk again.
        home(cluster.brokers[at].data(), text);
    }
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..90));
    cluster.stop();
}

#[test]
fn a_group_waits_for_records_that_only_a_broker_has_which_is_away() {
    let mut cluster = stage();
    assert!(cluster.brokers[2].stop().unwrap().success());
    for at in [0, 1] {
        flip(cluster.brokers[at].data(), "value-0007");
    }
    let reader = cluster.spawn(["consume", TOPIC, "-g", "readers", "-e"]);
    let cause = "no reachable replica has a copy";
    wait::until("the repair fails", || {
        wait::contains(cluster.brokers[0].log() + &cluster.brokers[1].log(), cause)
    });
    for line in ["cluster health", &format!("topic describe {TOPIC}")] {
        wait::until(&format!("`{line}` reports the damage"), || {
            wait::that(cluster.run(line), |output| {
                output.stdout.contains("damaged") && output.stdout.contains(cause)
            })
        });
    }
    cluster.brokers[2].restart().expect("it starts again");
    assert_eq!(reader.finish().success().unwrap(), lines(0..30));
    cluster.stop();
}

#[test]
fn a_scrub_ends_although_a_log_grows_faster_than_it_reads() {
    let topic = format!("{TOPIC} -p 1 -c segment.bytes=1048576 -c max.message.bytes=131072");
    let broker = Fixture::new().setting("scrub.bytes_per_second=1MiB").topic(topic).broker();
    let three_megabytes = format!("{}\n", "x".repeat(100_000)).repeat(30);
    let write = || broker.input(&three_megabytes).ok(["produce", TOPIC]);
    write();
    let scrub = broker.spawn("cluster scrub");
    wait::until("the scrub ends", || {
        wait::pause(Duration::from_secs(1));
        write();
        if scrub.is_running() { Err("it follows the end of the log".into()) } else { Ok(()) }
    });
    scrub.finish().success().unwrap();
}
