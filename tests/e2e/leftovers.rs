//! A broker that has lost its meta log deletes the files of deleted topics and moved replicas, and no others.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;

use crate::deleted_files::run;

fn topic_directories(data: &Path) -> BTreeSet<PathBuf> {
    fs::read_dir(data.join("topics")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let held = polls().any(|()| holds());
    assert!(held, "{what}");
}

#[test]
fn a_broker_that_lost_its_meta_log_deletes_only_what_the_cluster_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).unwrap();
    let (data, address) = (cluster.brokers[0].data().to_owned(), &cluster.brokers[1].address().to_owned());
    let other = cluster.brokers[1].ready("node").unwrap().to_owned();
    let create = |name: &str, partitions: &str, replicas: &str| {
        let before = topic_directories(&data);
        run(address, &["topic", "create", name, "-p", partitions, "-r", replicas], "");
        wait_until("the topic has a directory", || topic_directories(&data) != before);
        topic_directories(&data).difference(&before).next().unwrap().clone()
    };
    // Each broker gets one partition of a topic with three partitions and one replica.
    let (deleted, moved, kept) =
        (create("deleted", "1", "3"), create("moved", "3", "1"), create("kept", "3", "1"));
    for partition in ["0", "1", "2"] {
        run(address, &["produce", "kept", "-p", partition], "record\n");
    }
    // What a crash between the end of a move and the deletion of the old replica leaves.
    let partition = fs::read_dir(&moved).unwrap().next().unwrap().unwrap().file_name().into_string().unwrap();
    run(address, &["produce", "moved", "-p", &partition], "record\n");
    let copy = folder.path().join("copy");
    assert!(std::process::Command::new("cp").arg("-r").arg(&moved).arg(&copy).status().unwrap().success());
    run(address, &["cluster", "move", &format!("moved:{partition}"), "--to", &other, "--yes"], "");
    wait_until("the replica has moved", || !moved.exists());
    cluster.brokers[0].kill().unwrap();
    fs::rename(copy, &moved).unwrap();
    run(address, &["topic", "delete", "deleted", "--yes"], "");
    // A partition that has no entries, and a topic that this cluster has never heard of.
    let unknown = data.join("topics/11111111-1111-1111-1111-111111111111/0/1");
    [&deleted.join("7/1"), &unknown].into_iter().for_each(|directory| fs::create_dir_all(directory).unwrap());
    ["meta.a", "meta.b"].into_iter().for_each(|name| fs::remove_file(data.join(name)).unwrap());
    cluster.brokers[0].restart().unwrap();
    wait_until("the deleted topic's files are gone", || !deleted.exists());
    wait_until("the moved replica's files are gone", || !moved.exists());
    assert!(kept.exists() && unknown.exists());
    assert_eq!(run(address, &["consume", "kept", "-o", "start", "-n", "3"], ""), "record\n".repeat(3));
    assert_eq!(run(address, &["consume", "moved", "-o", "start", "-n", "1"], ""), "record\n");
}
