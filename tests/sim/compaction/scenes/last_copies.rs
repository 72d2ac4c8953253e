//! A record is damaged in the clean files of two brokers. The third has missed the cleaning, and still has it in a segment.

use super::*;

#[test]
fn a_replica_that_gets_a_snapshot_keeps_the_record_that_is_damaged_on_the_others() {
    let mut cluster = cluster(3, &[]);
    let [leader, second, returning] = cluster.roles();
    cluster.held.insert(returning);
    let offset = cluster.produce(cluster.batch(&["kept"], Some(LARGE)));
    cluster.pulses(5);
    cluster.world.check_replicas();
    assert!(cluster.world.write_back(returning));
    cluster.stop(returning);
    cluster.held.clear();
    // This one begins another block, so that the damage costs no record that the third broker lacks.
    cluster.put_large(1);
    cluster.clean_twice();
    cluster.world.check_replicas();

    for at in [leader, second] {
        let file = cluster.clean_files(at, partition()).remove(0);
        cluster.world.hosts[at].fs.flip(&file, LARGE as u64 / 2, 1).expect("a clean file");
        cluster.scrub(at, partition());
        assert!(cluster.is_damaged(at));
    }
    cluster.pulses(100);

    cluster.world.start(returning);
    cluster.world.reconnect();
    for _ in 0..400 {
        cluster.pulses(1);
        cluster.world.check_replicas();
        assert_eq!(cluster.world.wrong, [""; 0]);
    }
    for at in 0..3 {
        assert_eq!(cluster.offsets(at).expect("a repair").first(), Some(&offset), "host {at}");
    }
    cluster.finish();
}
