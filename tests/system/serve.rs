//! `caudal serve` with log files that it cannot open, that are deleted, or that reach the open file limit.

use std::net::TcpStream;

use caudal_harness::{Cli, Fixture, wait};

#[test]
fn a_partition_that_cannot_be_opened_does_not_look_empty() {
    let mut broker = Fixture::new().broker();
    let data = broker.data().to_owned();
    broker.ok("topic create t -p 2");
    for partition in ["0", "1"] {
        broker.input("a record\n").ok(("produce t -p", partition));
    }
    assert!(broker.stop().unwrap().success());
    let topics = std::fs::read_dir(data.join("topics")).unwrap().map(|entry| entry.unwrap().path());
    let log = topics
        .map(|topic| topic.join("0/1/0000000001.log"))
        .find(|log| log.exists() && !log.to_str().unwrap().contains("00000000-0000-0000-0000"));
    let log = log.expect("the log of the first partition");
    std::fs::remove_file(&log).unwrap();
    std::fs::create_dir(&log).unwrap();
    broker.restart().unwrap();
    wait::until("a consumer names the file", || {
        let read = broker.run("consume t -e --timeout 3s");
        assert_ne!(read.code, 0, "{read:?}");
        wait::that(read, |read| read.stderr.contains("t:0: ") && read.stderr.contains("0000000001.log"))
    });
    // Members read the others, wherever they begin.
    for begin in ["start", "end"] {
        let reader = broker.spawn(["consume", "t", "-g", begin, "-o", begin, "-n", "1"]);
        wait::until("the member exits", || {
            broker.input("a record\n").ok("produce t -p 1");
            if reader.is_running() { Err(reader.stderr().into()) } else { Ok(()) }
        });
        assert_eq!(reader.finish().stdout, "a record\n", "from the {begin}");
    }
}

#[test]
fn partitions_leave_open_files_for_clients() {
    let mut broker = Fixture::new().launcher(Cli::offline().with_ulimit("-n 700")).broker();
    let refused = broker.fails("topic create large -p 1000", 1);
    assert!(refused.contains("the open file limit is 700 (ulimit -n, LimitNOFILE)"), "{refused}");
    // As many as there may be, each with its file open.
    let made =
        (0..100).take_while(|number| broker.run(format!("topic create t{number} -p 10")).code == 0).count();
    assert!((1..99).contains(&made), "{made} topics");
    let held: Vec<_> = (0..20).map(|_| TcpStream::connect(broker.address()).unwrap()).collect();
    broker.input("x\n").ok("produce t0");
    drop(held);
    assert!(broker.stop().unwrap().success());
}

#[test]
fn a_segment_that_is_deleted_under_a_broker_is_reported() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("x\n").ok("produce t");
    for segment in caudal_tests::compaction::files(broker.data(), "log") {
        std::fs::remove_file(segment).unwrap();
    }
    wait::until("health reports the file", || {
        wait::that(broker.run("cluster health").stdout, |health| {
            health.lines().any(|line| line.starts_with("file-deleted") && line.contains("t:0"))
        })
    });
    assert_eq!(broker.ok("consume t -e"), "x\n", "its records can still be saved");
}
