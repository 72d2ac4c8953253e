//! Disks that lose or change what a broker promised: its records, a file in another one's place.

use std::fs::File;
use std::path::Path;

use caudal_harness::cluster_bin::Cluster;
use caudal_tests::load::pause;

use crate::recover::{TOPIC, document, done, healthy, home, lines, stage};

/// A broker stops in order.
fn stop(cluster: &mut Cluster, at: usize) {
    cluster.brokers[at].terminate().expect("it can be told to stop");
    assert!(cluster.brokers[at].wait().expect("it ends").success());
}

/// Cuts a file of the meta log after its first records.
fn cut(file: &Path) {
    let file = File::options().write(true).open(file).expect("it is there");
    file.set_len(900).expect("it can be cut");
}

/// The one of three brokers that was away lacks the newest records. Of the two that have them one loses the record of what
/// it promised, and the other one is away: the two that are there are a majority by number, and must not go on.
#[test]
fn a_broker_that_lost_its_records_is_whole_again_and_nothing_is_missing() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = stage(folder.path());
    stop(&mut cluster, 2);
    done(&cluster, &["produce", TOPIC], &lines(30..40));
    stop(&mut cluster, 1);
    stop(&mut cluster, 0);
    ["meta.a", "meta.b"].iter().for_each(|name| cut(&cluster.brokers[1].data().join(name)));
    std::thread::scope(|scope| {
        let [first, second, third] = &mut cluster.brokers[..] else { panic!("there are three") };
        scope.spawn(|| second.restart().expect("it starts again"));
        scope.spawn(|| third.restart().expect("it starts again"));
        // Long enough for an election, if somebody gives a vote that is not his to give.
        pause(4000);
        first.restart().expect("it starts again");
    });
    healthy(&cluster);
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..40));
    assert!(cluster.brokers[1].log().contains("will be replaced"), "{}", cluster.brokers[1].log());
    // It has all of it, and a vote: without another one the two go on.
    stop(&mut cluster, 0);
    done(&cluster, &["produce", TOPIC], &lines(40..50));
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..50));
    cluster.brokers[0].restart().expect("it starts again");
    healthy(&cluster);
    cluster.stop().expect("all stop in order");
}

/// An empty replica under the old id would vote as if it had never acknowledged anything.
#[test]
fn a_replica_that_is_lost_with_the_meta_log_is_not_created_again_under_its_id() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = stage(directory.path());
    stop(&mut cluster, 1);
    let data = cluster.brokers[1].data().to_owned();
    ["meta.a", "meta.b"].iter().for_each(|name| cut(&data.join(name)));
    std::fs::remove_dir_all(data.join("topics")).unwrap();
    cluster.brokers[1].restart().expect("it starts again");
    healthy(&cluster);
    let log = cluster.brokers[1].log();
    assert!(log.contains("lost its data, including all of this replica"), "{log}");
    stop(&mut cluster, 0);
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
}

#[test]
fn a_broker_alone_that_lost_its_records_goes_on_with_what_its_logs_hold() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 1).expect("a broker starts");
    done(&cluster, &["topic", "create", TOPIC, "-p", "3", "-c", "retention.ms=-1"], "");
    let mut end = 0;
    for ruin in ["cut", "gone", "zeros"] {
        done(&cluster, &["produce", TOPIC], &lines(end..end + 30));
        end += 30;
        done(&cluster, &["consume", TOPIC, "-e", "-g", "readers"], "");
        let topics = document(&cluster, &["topic", "list"]);
        cluster.brokers[0].kill().expect("it can be killed");
        let data = cluster.brokers[0].data().to_owned();
        for file in ["meta.a", "meta.b"].map(|name| data.join(name)) {
            match ruin {
                "cut" => cut(&file),
                "gone" => std::fs::remove_file(file).unwrap(),
                _ => std::fs::write(file, [0; 5000]).unwrap(),
            }
        }
        cluster.brokers[0].restart().expect("it starts again");
        healthy(&cluster);
        assert_eq!(document(&cluster, &["topic", "list"]), topics, "{ruin}");
        assert_eq!(sorted(&done(&cluster, &["consume", TOPIC, "-e"], "")), lines(0..end), "{ruin}");
        assert_eq!(
            done(&cluster, &["consume", TOPIC, "-e", "-g", "readers"], ""),
            "",
            "{ruin}: all is handled"
        );
    }
    cluster.stop().expect("all stop in order");
}

/// The names of the topics.
fn names(cluster: &Cluster) -> Vec<String> {
    let listed = document(cluster, &["topic", "list"]);
    let after = listed.split("\"name\":\"").skip(1);
    after.filter_map(|rest| rest.split('"').next()).map(str::to_owned).collect()
}

/// No other broker knows the topics of one that is alone: what its logs hold is there all the same.
#[test]
fn a_broker_alone_whose_control_partition_is_damaged_keeps_every_record() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 1).expect("a broker starts");
    done(&cluster, &["topic", "create", TOPIC, "-p", "3"], "");
    let control = cluster.brokers[0].data().join("topics/00000000-0000-0000-0000-000000000001/0");
    let mut end = 0;
    for ruin in ["written over", "gone"] {
        let before = names(&cluster);
        let topic =
            before.iter().find(|name| *name == TOPIC || name.starts_with("recovered-")).expect("it is there");
        done(&cluster, &["produce", topic], &lines(end..end + 30));
        end += 30;
        done(&cluster, &["consume", topic, "-e", "-g", "readers"], "");
        cluster.brokers[0].kill().expect("it can be killed");
        match ruin {
            "gone" => std::fs::remove_dir_all(&control).unwrap(),
            // The command that made the topic is among the first ones.
            _ => {
                let segment = control.join("1/0000000001.log");
                let mut bytes = std::fs::read(&segment).unwrap();
                bytes[4096..4096 + 3000].fill(0xA5);
                std::fs::write(&segment, bytes).unwrap();
                std::fs::remove_file(segment.with_extension("idx")).unwrap_or_default();
            }
        }
        cluster.brokers[0].restart().expect("it starts again");
        healthy(&cluster);
        assert!(cluster.brokers[0].log().contains("the control partition's log is damaged"), "{ruin}");
        let after = names(&cluster);
        let [topic] = &after[..] else { panic!("{ruin}: {after:?}") };
        assert!(topic.starts_with("recovered-"), "{ruin}: {topic}");
        assert_eq!(sorted(&done(&cluster, &["consume", topic, "-e"], "")), lines(0..end), "{ruin}");
        let again = done(&cluster, &["consume", topic, "-e", "-g", "readers"], "");
        assert_eq!(again, "", "{ruin}: the group has its offsets");
        let described = document(&cluster, &["topic", "describe", topic]);
        assert!(described.contains("\"key\":\"retention.ms\",\"value\":\"-1\""), "{described}");
        let health = document(&cluster, &["cluster", "health"]);
        assert!(health.contains("\"control-rebuilt\""), "{health}");
        // It makes topics as before.
        done(&cluster, &["topic", "create", "another"], "");
        done(&cluster, &["produce", "another"], &lines(0..3));
        done(&cluster, &["topic", "delete", "another", "--yes"], "");
    }
    cluster.stop().expect("all stop in order");
}

fn sorted(text: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines.into_iter().map(|line| format!("{line}\n")).collect()
}

/// Somebody copies files back and mixes them up.
#[test]
fn segment_files_that_changed_places_cost_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 1).expect("a broker starts");
    let small = ["-c", "segment.bytes=1048576", "-c", "max.message.bytes=131072"];
    done(&cluster, &[&["topic", "create", TOPIC][..], &small].concat(), "");
    // Long lines fill segments.
    let long = |number: u32| format!("{number:04} {}\n", "x".repeat(50_000));
    let all: String = (0..60).map(long).collect();
    done(&cluster, &["produce", TOPIC, "--compression", "none"], &all);
    cluster.brokers[0].kill().expect("it can be killed");
    let home = home(cluster.brokers[0].data(), "0007 xxx");
    let segment = |number: u32| home.join("1").join(format!("{number:010}.log"));
    std::fs::rename(segment(1), home.join("between")).unwrap();
    std::fs::rename(segment(2), segment(1)).unwrap();
    std::fs::rename(home.join("between"), segment(2)).unwrap();
    cluster.brokers[0].restart().expect("it starts again");
    healthy(&cluster);
    assert!(done(&cluster, &["consume", TOPIC, "-e"], "") == all, "byte for byte");
    cluster.stop().expect("all stop in order");
}
