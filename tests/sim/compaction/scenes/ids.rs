//! Records with ids stay for the id window, and delay nothing but the removal of later tombstones.

use super::*;

const WINDOW: (&str, &str) = ("dedup.window.ms", "40000");

impl Cluster {
    fn put_with_ids(&mut self, keys: &[&str]) -> i64 {
        self.produce(batch::mark_ids(self.batch(keys, Some(10))))
    }

    fn all_have(&self, offsets: &[i64]) -> bool {
        self.replicas(partition()).into_iter().all(|at| self.has(at, offsets))
    }
}

#[test]
fn only_records_with_ids_stay_and_only_for_the_window() {
    let mut cluster = cluster(3, &[WINDOW]);
    let held = cluster.put_with_ids(&["key"]);
    cluster.put("key");
    let newest = cluster.put("key");
    cluster.await_cleaning();
    cluster.pulses(300);
    assert!(cluster.all_have(&[held, newest]));

    let younger = cluster.put_with_ids(&["other"]);
    let last = cluster.put("other");
    cluster.until("the older id expires", |cluster| cluster.all_have(&[newest, younger, last]));
    cluster.until("the younger id expires", |cluster| cluster.all_have(&[newest, last]));
    cluster.finish();
}

#[test]
fn a_tombstone_stays_for_its_retention_after_the_held_value_is_removed() {
    let mut cluster = cluster(3, &[WINDOW, ("delete.retention.ms", "10000")]);
    let held = cluster.put_with_ids(&["key"]);
    let tombstone = cluster.delete("key");
    let last = cluster.put("last");
    cluster.await_cleaning();
    cluster.pulses(300);
    assert!(cluster.all_have(&[held, tombstone, last]));

    cluster.until("the id expires", |cluster| cluster.all_have(&[tombstone, last]));
    cluster.pulses(70);
    assert!(cluster.all_have(&[tombstone, last]));
    cluster.until("the tombstone is removed", |cluster| cluster.all_have(&[last]));
}

#[test]
fn a_tombstone_stays_while_any_replica_holds_the_value() {
    let mut cluster = cluster(3, &[WINDOW]);
    let [leader, lagging, _] = cluster.roles();
    let held = cluster.put_with_ids(&["key"]);
    let tombstone = cluster.delete("key");
    let last = cluster.put("last");
    cluster.await_cleaning();

    cluster.held.insert(lagging);
    cluster.until("the id expires", |cluster| cluster.has(leader, &[tombstone, last]));
    cluster.pulses(100);
    assert!(cluster.has(leader, &[tombstone, last]) && cluster.has(lagging, &[held, tombstone, last]));
    cluster.finish();
}

#[test]
fn expired_records_are_removed_although_their_successors_do_not_fit_into_the_key_map() {
    let mut cluster = cluster(3, &[WINDOW]);
    let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
    cluster.put_with_ids(&keys);
    let newest = keys.map(|key| cluster.put(key));
    cluster.await_cleaning();

    cluster.key_map.bytes = 64;
    cluster.until("the ids expire", |cluster| cluster.all_have(&newest));
    assert!(cluster.counts.full_maps > 0);
    cluster.finish();
}
