//! The number of sequential round trips may grow with the bytes, but not with the number of resources.

mod commands;
mod sdk;
mod transfer;

use caudal_harness::Fixture;
use caudal_tests::round_trips::{Distant, is_flat, sizes};

/// A busy machine can split rounds, but cannot merge them. So the lowest of several counts is still an upper bound.
const COUNTS_MAX: usize = 3;

/// Each name with its rounds.
type Counts = Vec<(String, usize)>;

/// Runs `count` with few and with many resources, and reports everything whose rounds have grown.
#[track_caller]
fn assert_all_flat(count: impl Fn(usize) -> Counts + Sync) {
    let count = &count;
    let [few, mut many] = std::thread::scope(|scope| {
        sizes().map(|size| scope.spawn(move || count(size))).map(|thread| thread.join().unwrap())
    });

    for _ in 1..COUNTS_MAX {
        if few.iter().zip(&many).all(|((_, few), (_, many))| is_flat(*few, *many)) {
            break;
        }
        for ((_, lowest), (_, again)) in many.iter_mut().zip(count(sizes()[1])) {
            *lowest = again.min(*lowest);
        }
    }

    let mut grown = Vec::new();
    for ((name, few), (_, many)) in few.into_iter().zip(many) {
        let line = format!("{few} and {many} round trips: {name}");
        eprintln!("{line}");
        if few == 0 || !is_flat(few, many) {
            grown.push(line);
        }
    }
    assert!(grown.is_empty(), "with {:?} resources: {grown:#?}", sizes());
}

fn names(prefix: &str, size: usize) -> Vec<String> {
    (0..size).map(|number| format!("{prefix}{number}")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_relay_counts_each_request_of_a_loop() {
    for fixture in [Fixture::new(), Fixture::new().secured()] {
        let distant = Distant::start(fixture);
        let admin = caudal_tests::sdk::connect(&distant).await.admin();

        distant.begin();
        for _ in 0..10 {
            admin.broker_addresses().await.unwrap();
        }
        assert!(distant.finish() >= 10);
    }

    let [few, many] = sizes();
    assert!(!is_flat(few, many));
}
