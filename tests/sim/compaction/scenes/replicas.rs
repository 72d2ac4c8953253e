//! Replicas that clean later than others, or lack clean files.

use super::*;

#[test]
fn a_move_waits_until_the_new_replicas_have_the_clean_files() {
    let mut cluster = cluster(5, &[]);
    let old = cluster.replicas(partition());
    let kept = cluster.put("kept");
    cluster.await_cleaning();
    let mut new: Vec<usize> = (0..5).filter(|at| !old.contains(at)).chain([old[0]]).collect();
    cluster.block_fetches(true);
    cluster.move_to(&new);
    cluster.pulses(100);
    assert!(cluster.is_damaged(new[0]) && cluster.is_damaged(new[1]), "they have the log, and no records");
    assert!(old.iter().all(|at| cluster.has(*at, &[kept])), "no replica has left");
    cluster.block_fetches(false);
    new.sort_unstable();
    cluster.until("the move ends", |cluster| cluster.replicas(partition()) == new);
    assert!(new.iter().all(|at| cluster.has(*at, &[kept])));
    cluster.finish();
}

#[test]
fn segments_stay_until_a_majority_and_their_own_replica_have_cleaned_them() {
    let mut cluster = cluster(3, &[]);
    let [leader, early, late] = cluster.roles();
    let first = cluster.probe(leader).first;
    cluster.held.extend([early, late]);
    cluster.put("kept");
    cluster.clean_twice();
    assert_eq!(cluster.probe(leader).first, first, "only the leader has clean files");
    cluster.held.remove(&early);
    cluster.until("segments are removed", |cluster| cluster.probe(leader).first > first);
    cluster.pulses(30);
    assert_eq!(cluster.probe(late).first, first, "it has no clean files");
    cluster.finish();
}

#[test]
fn an_incomplete_replica_leads_if_no_other_can_and_hands_over() {
    let mut cluster = cluster(3, &[]);
    let [leader, incomplete, complete] = cluster.roles();
    cluster.make_incomplete(incomplete);
    let transfer = Call::Transfer { partition: partition(), to: node(incomplete) };
    assert!(matches!(cluster.call(leader, partition(), transfer), Reply::Transferring(Err(_))));
    cluster.stop(complete);
    cluster.put("new");
    cluster.stop(leader);
    cluster.world.start(complete);
    assert_eq!(cluster.leader(), incomplete, "only it has the last entry");
    assert!(cluster.is_damaged(incomplete), "its readers wait");
    cluster.until("it hands over", |cluster| cluster.leader_of(partition()) == Some(complete));
    cluster.finish();
}

#[test]
fn a_run_that_began_before_a_snapshot_installs_nothing() {
    let mut cluster = cluster(3, &[]);
    let [leader, follower, other] = cluster.roles();
    cluster.held.insert(follower);
    cluster.put("kept");
    cluster.until("a run is due", |cluster| cluster.has_task(follower));
    assert!(cluster.clean(follower) && cluster.clean(follower) && cluster.has_task(follower));
    for at in [leader, other] {
        cluster.world.network.cut(at, follower, true);
    }
    cluster.put("missed");
    cluster.clean_twice();
    cluster.block_fetches(true);
    cluster.world.network.heal();
    cluster.until("it gets a snapshot", |cluster| cluster.is_damaged(follower));
    while cluster.clean(follower) {}
    assert!(cluster.clean_files(follower, partition()).is_empty());
    cluster.finish();
}

#[test]
fn a_record_that_is_shown_but_not_committed_replaces_no_other() {
    let mut world = World::new(SEED, 3);
    world.memory = true;
    let mut cluster = Cluster::new(world, &[&EAGER[..], &[("memory.sync", "paced")]].concat());
    let [leader, followers @ ..] = cluster.roles();
    let committed = cluster.put("key");
    cluster.pulses(30);
    cluster.await_cleaning();
    followers.iter().for_each(|at| cluster.world.hosts[*at].slow_until = u64::MAX);
    let shown = cluster.put("key");
    cluster.pulses(100);
    let view = cluster.published(leader, partition()).expect("a view");
    assert_eq!((view.ready, view.committed.0, view.high_watermark.0), (true, shown, shown + 1));
    assert_eq!(cluster.offsets(leader).expect("records"), [committed]);
    (0..3).for_each(|at| cluster.world.crash_as(at, Crash::PowerDies));
    cluster.finish();
}
