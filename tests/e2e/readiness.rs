//! The readiness probe for rolling restarts, on a single broker.

use caudal_harness::{Fixture, wait};
use caudal_tests::http::{get, window};

#[test]
fn a_single_broker_is_in_sync() {
    let broker = Fixture::new().broker();
    wait::until("the broker is in sync", || {
        wait::equal(get(window(&broker), "/readyz?replicas=in-sync"), (200, "ready\n".to_owned()))
    });
}
