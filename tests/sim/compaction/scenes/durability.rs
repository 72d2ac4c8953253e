//! The power fails at every call of the file system while a log is cleaned.

use std::path::Path;

use caudal_broker::log::Fs;
use caudal_harness::lying_fs::ROOT;

use super::*;

/// A broker that is about to rewrite a clean file, with a key map that needs several runs.
fn before_cleaning() -> Cluster {
    let mut cluster = cluster(1, &[("delete.retention.ms", "0")]);
    cluster.produce(cluster.batch(&["deleted", "replaced", "kept"], Some(10)));
    cluster.until("it is cleaned", |cluster| !cluster.clean_files(0, partition()).is_empty());
    cluster.held.insert(0);
    cluster.delete("deleted");
    cluster.produce(cluster.batch(&["a", "replaced", "a", "b", "c"], Some(10)));
    cluster.until("a run is due", |cluster| cluster.has_task(0));
    cluster.key_map.bytes = 4 * 16;
    cluster.held.clear();
    cluster
}

#[test]
fn a_power_failure_at_any_call_of_a_cleaning_loses_and_revives_nothing() {
    const CLEANED: [i64; 5] = [2, 5, 6, 7, 8];
    let mut cluster = before_cleaning();
    let before = cluster.world.hosts[0].fs.operations();
    cluster.until("the tombstone is removed", |cluster| cluster.has(0, &CLEANED));
    let calls = cluster.world.hosts[0].fs.operations() - before;
    assert!(calls > 20 && cluster.counts.full_maps > 0, "{calls} calls, {:?}", cluster.counts);
    for cut in 0..=calls {
        let mut cluster = before_cleaning();
        let fs = cluster.world.hosts[0].fs.clone();
        fs.cut_after(cut);
        cluster.world.hosts[0].planned = true;
        cluster.until("the power fails", |cluster| {
            fs.list(Path::new(ROOT)).is_err()
                || cluster.world.hosts[0].broker.is_none()
                || cluster.has(0, &CLEANED)
        });
        cluster.world.crash_as(0, Crash::PowerDies);
        cluster.held.insert(0);
        cluster.world.start(0);
        cluster.leader();
        cluster.pulses(1);
        let records = cluster.read_all(0, partition()).unwrap_or_else(|error| panic!("call {cut}: {error}"));
        assert_eq!(cluster.models[&partition()].check(&records, (0, 9), false), Ok(()), "call {cut}");
        cluster.held.clear();
        cluster.until("cleaning goes on", |cluster| cluster.has(0, &CLEANED));
        assert_eq!((cluster.world.wrong, fs.violations()), (vec![], vec![]), "call {cut}");
    }
}
