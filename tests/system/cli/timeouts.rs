//! Commands that wait for a broker that cannot be reached, or whose disk is full.

use std::io::Write;
use std::net::TcpListener;

use caudal_harness::{Cli, Fixture, wait};

#[test]
fn a_broker_that_vanishes_while_records_are_produced_is_waited_for_as_long_as_was_asked() {
    let mut broker = Fixture::new().topic("t").broker();
    let producer = broker.spawn(r"produce t --delivery-timeout 5s --print %v\n");
    let mut stdin = producer.stdin();
    stdin.write_all(b"a\n").unwrap();
    assert_eq!(producer.lines().next().as_deref(), Some("a"));
    broker.kill().unwrap();
    stdin.write_all(b"b\n").unwrap();
    drop(stdin);
    let output = producer.finish();
    assert!(output.code == 4 && output.stderr.contains("input line 2"), "{output:?}");
}

#[test]
fn an_address_that_leads_nowhere_is_named_soon() {
    // It accepts connections but never answers.
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = nobody.local_addr().unwrap().to_string();
    // Without a cluster key, the other brokers use that address too, and so cannot pass calls on.
    let mut cluster = Fixture::new().topic("t -p 1 -r 1").cluster(3);
    let leader = cluster.leader("t", 0);
    cluster.brokers[leader].stop().unwrap();
    cluster.brokers[leader].restart_with(&[&format!("grpc.advertise={address}")]).unwrap();
    let broker = &cluster.brokers[(leader + 1) % 3];
    wait::until("the address is known", || wait::contains(broker.ok("cluster nodes"), &address));
    let ran = broker.input("x\n").run("produce t --delivery-timeout 4s");
    let line = ran.stderr.lines().next().unwrap_or_default();
    for part in ["warning: ", "node ", &address, "grpc.advertise"] {
        assert!(line.contains(part), "{}", ran.stderr);
    }
}

#[test]
fn records_that_wait_for_room_say_so_while_they_do() {
    // No file may be larger than 8 MiB, so the broker runs out of space as on a full disk.
    let broker = Fixture::new().launcher(Cli::offline().with_ulimit("-f 16384")).topic("t").broker();
    let writer = broker.input("0123456789abcde\n".repeat(900_000)).spawn("produce t");
    let said = wait::until("the producer prints a line", || wait::contains(writer.stderr(), "\n"));
    let said = said.lines().next().unwrap();
    assert!(
        said.starts_with("warning: retrying records") && said.contains("not enough space on the disk"),
        "{said}"
    );
}
