//! Replicas that lose what they had synced: one is replaced without a word, a partition that lost most of them goes on
//! from what is left when somebody says so, and every offset that is lost is named and never given again.

mod lookups;

use std::path::{Path, PathBuf};

use caudal_harness::broker_bin::caudal;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;
use caudal_tests::load::pause;
use caudal_tests::replicas::replica_on;

pub(crate) const TOPIC: &str = "precious";

/// Runs a command line; exit code, stdout, stderr.
pub(crate) fn run(cluster: &Cluster, words: &[&str], stdin: &str) -> (i32, String, String) {
    let out = caudal(&cluster.addresses(), words, stdin.as_bytes()).expect("it runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (out.status.code().unwrap_or(-1), text(&out.stdout), text(&out.stderr))
}

/// Runs a command line that must succeed; its stdout.
pub(crate) fn done(cluster: &Cluster, words: &[&str], stdin: &str) -> String {
    let (code, out, error) = run(cluster, words, stdin);
    assert_eq!(code, 0, "{words:?}: {out}{error}");
    out
}

/// The document that a command line prints, without white space.
pub(crate) fn document(cluster: &Cluster, words: &[&str]) -> String {
    let words = [words, &["--output", "json"]].concat();
    done(cluster, &words, "").split_whitespace().collect()
}

/// Waits until nothing is said to be wrong.
pub(crate) fn healthy(cluster: &Cluster) {
    for () in polls() {
        if run(cluster, &["cluster", "health"], "").0 == 0 {
            return;
        }
    }
    let partitions = done(cluster, &["cluster", "partitions", "--internal"], "");
    panic!("{}{partitions}", run(cluster, &["cluster", "health"], "").1);
}

pub(crate) fn lines(numbers: std::ops::Range<u32>) -> String {
    numbers.map(|number| format!("value-{number:04}\n")).collect()
}

/// The home of the partition whose segments hold a text, below a data folder.
pub(crate) fn home(data: &Path, text: &str) -> PathBuf {
    let mut folders = vec![data.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("a folder can be listed") {
            let path = entry.expect("a folder can be listed").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|name| name == "log") {
                let bytes = std::fs::read(&path).expect("a segment can be read");
                if bytes.windows(text.len()).any(|window| window == text.as_bytes()) {
                    let generation = path.parent().expect("it lies in a folder");
                    return generation.parent().expect("it lies in a folder").to_owned();
                }
            }
        }
    }
    panic!("{text:?} is nowhere in {}", data.display());
}

/// Three brokers with a topic of three replicas that holds thirty records, each of them on every disk.
pub(crate) fn stage(folder: &Path) -> Cluster {
    let cluster = Cluster::start(folder, 3).expect("three brokers start");
    done(&cluster, &["topic", "create", TOPIC, "-r", "3"], "");
    done(&cluster, &["produce", TOPIC], &lines(0..30));
    healthy(&cluster);
    cluster
}

/// Brokers stop in order, lose their logs of the topic, and start again.
fn lose(cluster: &mut Cluster, which: &[usize]) {
    for at in which {
        cluster.brokers[*at].terminate().expect("it can be told to stop");
        assert!(cluster.brokers[*at].wait().expect("it ends").success());
        std::fs::remove_dir_all(home(cluster.brokers[*at].data(), "value-0007")).expect("it can be removed");
    }
    for at in which {
        cluster.brokers[*at].restart().expect("it starts again");
    }
}

/// A broker that kept running would lead for a moment longer, and one of the lost replicas could be replaced meanwhile.
fn lose_while_all_are_stopped(cluster: &mut Cluster, which: &[usize]) {
    for (at, broker) in cluster.brokers.iter_mut().enumerate() {
        broker.terminate().expect("it can be told to stop");
        assert!(broker.wait().expect("it ends").success());
        if which.contains(&at) {
            std::fs::remove_dir_all(home(broker.data(), "value-0007")).expect("it can be removed");
        }
    }
    // A broker is ready only with a quorum.
    std::thread::scope(|scope| {
        for broker in &mut cluster.brokers {
            scope.spawn(|| broker.restart().expect("it starts again"));
        }
    });
}

#[test]
fn a_partition_that_lost_most_of_its_replicas_goes_on_when_somebody_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    let place = format!("{TOPIC}:0");
    let recover = ["cluster", "recover", &place, "--accept-loss", "--yes"];
    let (code, _, error) = run(&cluster, &recover, "");
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("intact"), "{error}");

    lose_while_all_are_stopped(&mut cluster, &[1, 2]);
    let (code, ..) = run(&cluster, &["cluster", "recover", &place, "--yes"], "");
    assert_eq!(code, 2, "without the word it is wrong usage");
    let dry = ["cluster", "recover", &place, "--accept-loss", "--dry-run"];
    for () in polls() {
        let (code, planned, _) = run(&cluster, &[&dry[..], &["--json"]].concat(), "");
        if code == 0 && planned.matches("\"lost-log\"").count() == 2 {
            break;
        }
    }
    let planned = document(&cluster, &dry);
    assert!(planned.contains("\"lost_from\":30") && planned.contains("\"log_start\":0"), "{planned}");
    assert_eq!(planned.matches("\"lost-log\"").count(), 2, "{planned}");
    assert!(planned.contains("\"whole\""), "{planned}");
    let (code, _, error) = run(&cluster, &["cluster", "health"], "");
    assert_eq!(code, 1, "nothing has changed: {error}");

    let said = done(&cluster, &recover, "");
    assert!(said.contains("offsets 0 to 29"), "{said}");
    healthy(&cluster);
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
    let printed = done(&cluster, &["produce", TOPIC, "--print", r"%o\n"], &lines(30..40));
    let offsets: Vec<i64> = printed.lines().map(|line| line.parse().expect("an offset")).collect();
    assert!(offsets.iter().all(|offset| *offset >= 1_000_000), "no lost offset is given again: {offsets:?}");
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..40));

    let (code, _, error) = run(&cluster, &recover, "");
    assert!(code == 1 && error.contains("intact"), "{error}");
    for at in 0..cluster.brokers.len() {
        cluster.brokers[at].kill().expect("it can be killed");
        cluster.brokers[at].restart().expect("it starts again");
        healthy(&cluster);
        assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..40));
    }
    cluster.stop().expect("all stop in order");
}

#[test]
fn a_recovery_says_which_records_are_damaged_of_those_that_stay() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    done(&cluster, &["produce", TOPIC], &lines(30..40));
    healthy(&cluster);
    lose(&mut cluster, &[1, 2]);
    hurt(&mut cluster, 0, false);
    let place = format!("{TOPIC}:0");
    let dry = ["cluster", "recover", &place, "--accept-loss", "--dry-run"];
    for () in polls() {
        if run(&cluster, &dry, "").0 == 0 {
            break;
        }
    }
    let planned = document(&cluster, &dry);
    assert!(planned.contains("\"damaged\":[{\"first_offset\":0,\"last_offset\":29}]"), "{planned}");
    assert!(done(&cluster, &dry, "").contains("offsets 0 to 29 (also lost)"));
    cluster.stop().expect("all stop in order");
}

/// Nobody else has what is damaged there. New replicas get everything else, and their readers are told.
#[test]
fn a_recovery_from_a_damaged_log_ends_with_as_many_replicas_as_before() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    done(&cluster, &["produce", TOPIC], &lines(30..40));
    healthy(&cluster);
    lose(&mut cluster, &[1, 2]);
    hurt(&mut cluster, 0, false);
    let place = format!("{TOPIC}:0");
    let recover = ["cluster", "recover", &place, "--accept-loss", "--yes"];
    for () in polls() {
        // The one that is left goes on leading until it misses the others.
        if run(&cluster, &recover, "").0 == 0 {
            break;
        }
    }
    healthy(&cluster);
    for at in 0..cluster.brokers.len() {
        lead(&cluster, at);
        let (code, out, error) = run(&cluster, &["consume", TOPIC, "-e"], "");
        assert_eq!((code, out), (4, lines(30..40)), "{error}");
    }
    cluster.stop().expect("all stop in order");
}

#[test]
fn a_replica_that_lost_its_log_is_replaced_by_itself() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    let partitions = ["cluster", "partitions", TOPIC];
    let before = document(&cluster, &partitions);
    lose(&mut cluster, &[1]);
    let lost = cluster.brokers[1].ready("node").expect("it told its number").to_owned();
    for () in polls() {
        if replica_on(&before, &lost) != replica_on(&document(&cluster, &partitions), &lost) {
            break;
        }
    }
    healthy(&cluster);
    let after = document(&cluster, &partitions);
    assert_ne!(replica_on(&before, &lost), replica_on(&after, &lost), "another replica is there");
    done(&cluster, &["cluster", "transfer-leader", &format!("{TOPIC}:0"), "--to", &lost], "");
    for () in polls() {
        if document(&cluster, &partitions).contains(&format!("\"leader_node\":{lost},")) {
            break;
        }
    }
    assert!(document(&cluster, &partitions).contains(&format!("\"leader_node\":{lost},")));
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30), "it has everything");
    done(&cluster, &["produce", TOPIC], &lines(30..40));
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..40));
    cluster.stop().expect("all stop in order");
}

/// Changes one bit of a text in a broker's segments.
fn flip(data: &Path, text: &str) {
    let home = home(data, text);
    for generation in std::fs::read_dir(home).expect("a folder can be listed") {
        let generation = generation.expect("a folder can be listed").path();
        for file in std::fs::read_dir(generation).expect("a folder can be listed") {
            let path = file.expect("a folder can be listed").path();
            let mut bytes = std::fs::read(&path).expect("a segment can be read");
            let found = bytes.windows(text.len()).position(|window| window == text.as_bytes());
            if let Some(at) = found.filter(|_| path.extension().is_some_and(|name| name == "log")) {
                bytes[at] ^= 0x20;
                std::fs::write(&path, bytes).expect("a segment can be written");
                return;
            }
        }
    }
    panic!("{text:?} is in no segment");
}

/// Stops a broker, changes a bit of a record on its disk, and starts it again; whether its index files stay, which speak
/// for what they cover.
fn hurt(cluster: &mut Cluster, at: usize, indexes_stay: bool) {
    cluster.brokers[at].terminate().expect("it can be told to stop");
    assert!(cluster.brokers[at].wait().expect("it ends").success());
    let data = cluster.brokers[at].data().to_owned();
    flip(&data, "value-0007");
    let home = home(&data, "value-0008");
    for generation in std::fs::read_dir(home).expect("a folder can be listed").filter(|_| !indexes_stay) {
        let generation = generation.expect("a folder can be listed").path();
        for file in std::fs::read_dir(generation).expect("a folder can be listed") {
            let path = file.expect("a folder can be listed").path();
            if path.extension().is_some_and(|name| name == "idx") {
                std::fs::remove_file(path).expect("it can be removed");
            }
        }
    }
    assert_eq!(verify(cluster, at).0, 1, "it is damaged");
    cluster.brokers[at].restart().expect("it starts again");
}

/// Every checksum on a broker's disk.
fn verify(cluster: &Cluster, at: usize) -> (i32, String, String) {
    let data = cluster.brokers[at].data().to_str().expect("a path of text").to_owned();
    run(cluster, &["log", "verify", &data], "")
}

/// Waits until a broker says that it repaired something.
fn repaired(cluster: &Cluster, at: usize) {
    for () in polls() {
        if cluster.brokers[at].log().contains("repaired a damaged segment") {
            return;
        }
    }
    panic!("nothing is repaired: {}", cluster.brokers[at].log());
}

/// Lets a broker lead the partition.
fn lead(cluster: &Cluster, at: usize) {
    let node = cluster.brokers[at].ready("node").expect("it told its number").to_owned();
    let transfer = ["cluster", "transfer-leader", &format!("{TOPIC}:0"), "--to", &node];
    for () in polls() {
        if document(cluster, &["cluster", "partitions", TOPIC]).contains(&format!("\"leader_node\":{node},"))
        {
            return;
        }
        run(cluster, &transfer, "");
    }
    panic!("node {node} does not come to lead");
}

#[test]
fn damaged_records_are_repaired_from_another_replica() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    for at in 0..cluster.brokers.len() {
        hurt(&mut cluster, at, false);
        repaired(&cluster, at);
        healthy(&cluster);
        cluster.brokers[at].terminate().expect("it can be told to stop");
        assert!(cluster.brokers[at].wait().expect("it ends").success());
        let (code, out, error) = verify(&cluster, at);
        assert_eq!(code, 0, "it is whole again: {out}{error}");
        cluster.brokers[at].restart().expect("it starts again");
        healthy(&cluster);
        assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
    }
    cluster.stop().expect("all stop in order");
}

#[test]
fn damage_that_a_leader_meets_is_repaired_from_a_follower_before_any_reader_meets_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    hurt(&mut cluster, 0, true);
    healthy(&cluster);
    lead(&cluster, 0);
    // One who asks first waits for the repair, and misses nothing.
    assert_eq!(done(&cluster, &["consume", TOPIC, "-g", "readers", "-e"], ""), lines(0..30));
    repaired(&cluster, 0);
    // The same under the running broker, in what it has just written.
    done(&cluster, &["produce", TOPIC], &lines(30..40));
    flip(cluster.brokers[0].data(), "value-0033");
    assert_eq!(done(&cluster, &["consume", TOPIC, "-g", "readers", "-e"], ""), lines(30..40));
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..40));
    cluster.stop().expect("all stop in order");
}

#[test]
fn a_replica_is_made_anew_from_a_leader_with_damage_that_nobody_has_read() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    hurt(&mut cluster, 0, true);
    healthy(&cluster);
    lead(&cluster, 0);
    lose(&mut cluster, &[1]);
    repaired(&cluster, 0);
    healthy(&cluster);
    home(cluster.brokers[1].data(), "value-0007");
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
    cluster.stop().expect("all stop in order");
}

#[test]
fn damage_that_nobody_reads_is_found_and_repaired() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = stage(folder.path());
    // A batch each: what is damaged on all disks cannot come back.
    for more in [30..60, 60..90] {
        done(&cluster, &["produce", TOPIC], &lines(more));
    }
    healthy(&cluster);
    for (at, text) in [(0, "value-0003"), (1, "value-0041"), (2, "value-0079")] {
        flip(cluster.brokers[at].data(), text);
    }
    let found = document(&cluster, &["cluster", "scrub"]);
    assert_eq!(found.matches("\"damaged\":1").count(), 3, "{found}");
    assert!(found.ends_with("\"not_repaired\":0}"), "{found}");
    for (at, text) in [(0, "value-0003"), (1, "value-0041"), (2, "value-0079")] {
        repaired(&cluster, at);
        // It is on the disk again.
        home(cluster.brokers[at].data(), text);
    }
    healthy(&cluster);
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..90));
    cluster.stop().expect("all stop in order");
}

#[test]
fn a_group_waits_for_records_that_only_a_broker_has_which_is_away() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    cluster.brokers[2].terminate().expect("it can be told to stop");
    assert!(cluster.brokers[2].wait().expect("it ends").success());
    for at in [0, 1] {
        flip(cluster.brokers[at].data(), "value-0007");
    }
    let addresses = cluster.addresses();
    let reader = std::thread::spawn(move || {
        caudal(&addresses, &["consume", TOPIC, "-g", "readers", "-e"], b"").expect("it runs")
    });
    let refused = |at: usize| cluster.brokers[at].log().contains("no reachable replica has a copy");
    for () in polls() {
        if refused(0) || refused(1) {
            break;
        }
    }
    assert!(refused(0) || refused(1), "nobody has them");
    let (_, health, _) = run(&cluster, &["cluster", "health"], "");
    let described = done(&cluster, &["topic", "describe", TOPIC], "");
    for said in [health, described] {
        assert!(said.contains("damaged") && said.contains("no reachable replica has a copy"), "{said}");
    }
    cluster.brokers[2].restart().expect("it starts again");
    let out = reader.join().expect("it ends");
    assert_eq!(
        String::from_utf8_lossy(&out.stdout),
        lines(0..30),
        "{}\n{}\n{}",
        String::from_utf8_lossy(&out.stderr),
        cluster.brokers[0].log(),
        cluster.brokers[1].log()
    );
    assert!(out.status.success());
    cluster.stop().expect("all stop in order");
}

#[test]
fn a_scrub_ends_although_a_log_grows_faster_than_it_reads() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(folder.path(), 1, &["scrub.bytes_per_second=1MiB"]).unwrap();
    let small = ["-c", "segment.bytes=1048576", "-c", "max.message.bytes=131072"];
    done(&cluster, &[&["topic", "create", TOPIC, "-p", "1"], &small[..]].concat(), "");
    let three_megabytes = format!("{}\n", "x".repeat(100_000)).repeat(30);
    let write = || done(&cluster, &["produce", TOPIC], &three_megabytes);
    write();
    let brokers = cluster.addresses();
    let scrub = std::thread::spawn(move || caudal(&brokers, &["cluster", "scrub"], b"").expect("it runs"));
    let ends = (0..90).any(|_| {
        pause(1000);
        write();
        scrub.is_finished()
    });
    assert!(ends, "the scrub follows the end of the log");
    assert!(scrub.join().unwrap().status.success());
}
