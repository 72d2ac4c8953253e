//! A segment file in another one's place. The system suite tests the loss of a broker's metadata.

use caudal_harness::Fixture;
use caudal_tests::disk::{TOPIC, home};

/// Somebody copies files back and mixes them up.
#[test]
fn segment_files_that_changed_places_cost_nothing() {
    let topic = format!("{TOPIC} -c segment.bytes=1048576 -c max.message.bytes=131072");
    let mut cluster = Fixture::new().topic(topic).cluster(1);
    // Long lines fill segments.
    let long = |number: u32| format!("{number:04} {}\n", "x".repeat(50_000));
    let all: String = (0..60).map(long).collect();
    cluster.input(&all).ok(["produce", TOPIC, "--compression", "none"]);
    cluster.brokers[0].kill().expect("it can be killed");
    let home = home(cluster.brokers[0].data(), "0007 xxx");
    let segment = |number: u32| home.join("1").join(format!("{number:010}.log"));
    std::fs::rename(segment(1), home.join("between")).unwrap();
    std::fs::rename(segment(2), segment(1)).unwrap();
    std::fs::rename(home.join("between"), segment(2)).unwrap();
    cluster.brokers[0].restart().expect("it starts again");
    cluster.wait_until_healthy();
    assert!(cluster.ok(["consume", TOPIC, "-e"]) == all, "byte for byte");
    cluster.stop();
}
