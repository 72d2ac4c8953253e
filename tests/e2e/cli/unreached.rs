//! No broker can be reached.

use std::net::TcpListener;

use caudal_harness::{Cli, Fixture, Process};

#[test]
fn where_no_broker_is_reached_every_command_ends_by_its_timeout_and_names_the_addresses() {
    // They accept connections but never answer; port 0 has no listener.
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let silent = listeners.each_ref().map(|listener| listener.local_addr().unwrap().to_string());
    let nobody = "127.0.0.1:0".to_owned();
    for brokers in [vec![&silent[0]], vec![&nobody], vec![&silent[0], &nobody, &silent[1]]] {
        let list = brokers.iter().map(|address| address.as_str()).collect::<Vec<_>>().join(",");
        let cli = Cli::offline().input("t:a\n");
        let verbs = ["produce t", r"produce t -f %t:%v\n", "consume t", "topic list"];
        for (verb, process) in
            verbs.map(|verb| (verb, cli.spawn((verb, ["-b", &list, "--timeout", "600ms"]))))
        {
            let ran = process.finish();
            assert_eq!(ran.code, 3, "{verb:?} {list}: {}", ran.stderr);
            for address in &brokers {
                assert!(ran.stderr.contains(address.as_str()), "{verb:?} {list}: {}", ran.stderr);
            }
        }
    }
}

#[test]
fn another_port_of_a_broker_is_taken_for_what_it_is() {
    let broker = Fixture::new().broker();
    let error = broker.fails(["topic", "list", "-b", broker.ready("http").unwrap(), "--timeout", "10s"], 3);
    assert!(error.contains("grpc.listen"), "{error}");
}

#[test]
fn whoever_reads_no_errors_changes_no_exit_code() {
    for (arguments, expected) in [("nothing", 2), ("log dump /nowhere", 1)] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = Process::spawn(Cli::offline().command(arguments).stderr(writer)).finish();
        assert_eq!(output.code, expected, "{arguments:?}");
    }
}
