//! A broker that has lost its meta log deletes the files of deleted topics and moved replicas, and no others.

use std::fs;

use caudal_broker::ids::TopicId;
use caudal_broker::log::paths;
use caudal_harness::{Cli, Fixture, wait};
use caudal_tests::disk;

#[test]
fn a_broker_that_lost_its_meta_log_deletes_only_what_the_cluster_deleted() {
    let mut cluster = Fixture::new().cluster(3);
    let data = cluster.brokers[0].data().to_owned();
    let cli = Cli::clone(&cluster.brokers[1]);
    let other = cluster.brokers[1].node();
    let create = |arguments: &str| {
        let id = cli.json(("topic create", arguments))["topics"][0]["topic_id"].take();
        let directory = paths::topic_dir(&data, TopicId(id.as_str().unwrap().parse().unwrap()));
        cluster.wait_until_usable();
        wait::until("the topic has a directory", || Ok(fs::metadata(&directory)?));
        directory
    };
    // Each broker gets one partition of a topic with three partitions and one replica.
    let [deleted, moved, kept] = ["deleted -p 1 -r 3", "moved -p 3 -r 1", "kept -p 3 -r 1"].map(create);
    for partition in ["0", "1", "2"] {
        cli.input("record\n").ok(["produce", "kept", "-p", partition]);
    }
    // What a crash between the end of a move and the deletion of the old replica leaves.
    let partition = fs::read_dir(&moved).unwrap().next().unwrap().unwrap().file_name().into_string().unwrap();
    cli.input("record\n").ok(["produce", "moved", "-p", &partition]);
    let copy = cluster.path("copy");
    disk::copy(&moved, &copy);
    cli.ok(format!("cluster move moved:{partition} --to {other} --yes"));
    wait::until("the replica has moved", || wait::that(&moved, |directory| !directory.exists()));
    cluster.brokers[0].kill().unwrap();
    fs::rename(copy, &moved).unwrap();
    cli.ok("topic delete deleted --yes");
    // A partition that has no entries, and a topic that this cluster has never heard of.
    let unknown = data.join("topics/11111111-1111-1111-1111-111111111111/0/1");
    [&deleted.join("7/1"), &unknown].into_iter().for_each(|directory| fs::create_dir_all(directory).unwrap());
    ["meta.a", "meta.b"].into_iter().for_each(|name| fs::remove_file(data.join(name)).unwrap());
    cluster.brokers[0].restart().unwrap();
    wait::until("the deleted topic's files are gone", || {
        wait::that(&deleted, |directory| !directory.exists())
    });
    wait::until("the moved replica's files are gone", || wait::that(&moved, |directory| !directory.exists()));
    assert!(kept.exists() && unknown.exists());
    assert_eq!(cli.ok("consume kept -o start -n 3"), "record\n".repeat(3));
    assert_eq!(cli.ok("consume moved -o start -n 1"), "record\n");
}
