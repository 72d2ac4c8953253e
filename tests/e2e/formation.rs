//! A broker whose seeds are wrong. The system suite tests how clusters form.

use caudal_harness::broker_bin::serve;
use caudal_harness::port::Port;
use caudal_harness::{Cli, Fixture, wait};

#[test]
fn a_folder_of_one_cluster_does_not_start_with_the_seeds_of_another() {
    let mut other = Fixture::new().broker();
    let mut broker = Fixture::new().without_waiting().broker();
    assert!(broker.stop().unwrap().success(), "once it was alone");
    let seed = other.ready("peer").unwrap().to_owned();
    let seeds = format!("cluster.seeds={seed}");
    // It waits only a second for the seed's response, and starts without one.
    let said = wait::until("the broker exits", || {
        let process = Cli::offline().spawn(serve(broker.data(), &[&seeds]));
        wait::equal(process.lines().next(), None)?;
        let output = process.finish();
        assert_eq!(output.code, 1, "{output:?}");
        Ok(output.stderr)
    });
    assert!(said.contains(&seed) && said.contains(other.ready("cluster").unwrap()), "{said}");
    assert!(other.stop().unwrap().success());
    // A seed that is silent stops nobody.
    broker.restart_with(&[&seeds]).unwrap();
    assert!(broker.stop().unwrap().success());
}

#[test]
fn a_seed_with_the_port_for_clients_is_told_from_one_that_is_away() {
    let first = Fixture::new().broker();
    let port = Port::reserve().unwrap();
    let address = port.address();
    let settings = [format!("grpc.listen={address}"), format!("cluster.seeds={}", first.address())];
    let _waiting = Cli::offline().spawn(serve(&first.path("waiting"), &[&settings[0], &settings[1]]));
    wait::until("the broker explains the mistake", || {
        let output = Cli::offline().at(&address).run("cluster health --timeout 500ms");
        wait::contains(output.stderr, "must be the peer.listen address of a broker")
    });
}
