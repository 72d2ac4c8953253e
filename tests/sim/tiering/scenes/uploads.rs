//! Uploads and deletions that are late, and replicas that lose what they knew.

use std::path::Path;

use caudal_broker::log::{Epoch, Fs, paths};
use caudal_broker::node::{Acks, TierDone};
use caudal_broker_tiered::{Name, Objects, Store};
use caudal_harness::lying_fs::ROOT;

use super::*;
use crate::writer::Writer;

const LATER_EPOCH: Epoch = Epoch { takeovers: 1, suffix: 0, revision: 0 };

#[test]
fn a_record_that_is_shown_but_not_committed_is_not_uploaded() {
    let mut scene = Scene::new(3, &[EAGER[0], EAGER[1], ("durability", "memory"), ("memory.sync", "paced")]);
    let (committed, leader) = (scene.write_cold(), scene.leader());
    (1..3).for_each(|other| scene.cluster.world.hosts[(leader + other) % 3].slow_until = u64::MAX);
    let shown = scene.write();
    scene.cluster.pulses(40);
    assert_eq!(scene.offsets(), [committed, shown]);
    scene.cluster.world.hosts.iter_mut().for_each(|host| host.slow_until = 0);
    scene.finish(&[committed, shown]);
}

#[test]
fn a_late_write_of_a_deposed_leader_replaces_nothing() {
    let mut scene = Scene::new(3, &EAGER);
    scene.write();
    let late = scene.take_job(|job| matches!(job.stage, Stage::Put(_)));
    scene.write();
    scene.lead((late.host + 1) % 3);
    scene.until("the new leader uploads", |scene| scene.head().link.end == Offset(2));
    scene.tiers().jobs.push(late);
    scene.cluster.pulses(3);
    scene.finish(&[0, 1]);
}

#[test]
fn a_late_sweep_keeps_newer_objects() {
    let mut scene = Scene::new(3, &EAGER);
    scene.write();
    let late = scene.take_job(|job| job.task.job.work == TierWork::Sweep);
    scene.lead((late.host + 1) % 3);
    scene.write_cold();
    scene.tiers().jobs.push(late);
    scene.cluster.pulses(3);
    scene.finish(&[0, 1]);
}

#[test]
fn an_orphan_with_the_number_of_the_head_outlives_that_head() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write();
    let Stage::Confirm(orphan) = scene.take_job(|job| matches!(job.stage, Stage::Confirm(_))).stage else {
        unreachable!()
    };
    scene.stop(0);
    scene.cluster.world.start(0);
    scene.until("the upload is repeated", |scene| scene.head().link.end == Offset(1));
    // A recovery may be adopting the orphan.
    let head = scene.head();
    let sweep = Objects::new(&scene.tiers().bucket, partition()).sweep(&head).expect("a listing");
    assert_eq!((head.link.object.rank(), sweep.garbage), (orphan.link.object.rank(), vec![]));
    scene.finish(&[0]);
}

#[test]
fn an_upload_whose_parent_was_replaced_does_not_apply() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write();
    let job = scene.take_job(|job| matches!(job.stage, Stage::Confirm(_)));
    let Stage::Confirm(head) = job.stage else { unreachable!() };
    let repeated = job.task.done(Ok(TierDone::Uploaded { head, has_sibling: false }));
    scene.tiers().jobs.push(job);
    scene.write_cold();
    scene.cluster.world.input(0, partition(), repeated);
    scene.cluster.pulses(3);
    scene.finish(&[0, 1]);
}

#[test]
fn a_later_epoch_stops_uploads_and_keeps_the_object_that_it_may_adopt() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write();
    let job = scene.take_job(|job| matches!(job.stage, Stage::Confirm(_)));
    let Stage::Confirm(adopted) = job.stage else { unreachable!() };
    let tiers = scene.tiers();
    let claim = Objects::new(&tiers.bucket, partition()).path(Name::Claim(LATER_EPOCH));
    tiers.bucket.put(&claim, "".into()).expect("a claim");
    tiers.jobs.push(job);
    scene.cluster.pulses(100);
    let status = scene.reader().tier_status();
    assert_eq!((status.remote_end, status.local_start), (Offset(0), Offset(0)));
    assert!(status.uploads.error.is_some_and(|error| error.contains(&claim)));
    let names = Objects::new(&scene.tiers().bucket, partition()).list("").expect("a listing");
    assert_eq!(names, [Name::Object(adopted.link.object), Name::Claim(LATER_EPOCH)], "retries write nothing");
}

#[test]
fn a_head_of_another_epoch_deletes_nothing() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write();
    let mut job = scene.take_job(|_| true);
    job.task.job.epoch = LATER_EPOCH;
    scene.tiers().jobs.push(job);
    scene.cluster.pulses(50);
    assert_eq!(scene.head().link.object.epoch, LATER_EPOCH);
    assert!(scene.cluster.world.wrong.is_empty(), "{:#?}", scene.cluster.world.wrong);
}

#[test]
fn an_outage_deletes_no_local_record() {
    let mut scene = Scene::new(1, &[EAGER[0], EAGER[1], ("segment.ms", "500")]);
    scene.write_cold();
    scene.write();
    let job = scene.take_job(|job| matches!(job.stage, Stage::Put(_)));
    scene.tiers().jobs.push(job);
    scene.tiers().bucket.is_down = true;
    scene.tiers().conditions.is_disk_nearly_full = true;
    scene.cluster.pulses(150);
    let (status, now_ms) = (scene.reader().tier_status(), scene.cluster.world.now.wall_ms);
    assert!(status.pending_bytes > 1000 && status.uploads.error.is_some(), "{status:?}");
    assert!(status.uploads.pending_since_ms.is_some_and(|since| since <= now_ms - 15_000), "{status:?}");
    scene.tiers().end_faults();
    scene.finish(&[0, 1]);
}

#[test]
fn a_replica_that_begins_at_a_snapshot_knows_the_head_and_the_producers() {
    let mut scene = Scene::new(3, &EAGER);
    let follower = (scene.leader() + 1) % 3;
    scene.stop(follower);
    let mut writer = Writer::new(98, 0, true, Acks::All);
    let batch = writer.make(vec![77], scene.cluster.world.now.wall_ms, 0).batch;
    scene.produce(batch.clone());
    scene.write_cold();
    scene.cluster.pulses(10);
    scene.cluster.world.maintain();
    scene.lead(follower);
    assert!(scene.cluster.snapshots.get() > 0 && scene.reader().bytes() < 1000);
    assert_eq!(scene.produce(batch), 0, "a duplicate");
    scene.finish(&[0, 1]);
}

#[test]
fn a_broker_that_lost_its_meta_log_keeps_its_history() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    scene.write_cold();
    scene.cluster.pulses(10);
    scene.stop(0);
    for sequence in [1, 2] {
        scene.cluster.world.hosts[0]
            .fs
            .remove_file(&paths::meta_path(Path::new(ROOT), sequence))
            .expect("a file");
    }
    scene.cluster.world.start(0);
    let last = scene.write();
    scene.finish(&[0, 1, last]);
}
