//! Clusters that must repair and balance themselves. Unlike in the other simulations, a host may die for good or return with an
//! empty disk and a new node id, and nothing is revived or undrained before the result is checked.

mod balancing;
mod chaos;
mod cluster;
mod convergence;
mod disks;
mod host;
mod invariants;
mod links;
mod load;
mod operator;
mod repairs;
mod resizing;
mod retargeting;
mod scale;

use std::panic::{AssertUnwindSafe, catch_unwind};

const TWO_HOURS: u64 = 7200;

/// Runs the seeds of `CAUDAL_SEEDS`, or so many in the short and in the full form. Returns their number.
pub(crate) fn for_each_seed(counts: (u64, u64), mut run: impl FnMut(u64)) -> usize {
    let seeds = match std::env::var("CAUDAL_SEEDS") {
        Ok(text) => {
            let (first, last) = text.split_once("..").expect("CAUDAL_SEEDS=FIRST..LAST");
            first.parse().expect("a number")..last.parse().expect("a number")
        }
        Err(_) => 0..caudal_harness::suite::size(counts.0, counts.1),
    };
    let failed: Vec<u64> =
        seeds.clone().filter(|seed| catch_unwind(AssertUnwindSafe(|| run(*seed))).is_err()).collect();
    assert!(
        failed.is_empty(),
        "seeds {failed:?} failed; repeat one with CAUDAL_SEEDS={}..{}",
        failed[0],
        failed[0] + 1
    );
    seeds.count()
}
