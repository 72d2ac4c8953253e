//! Objects that are deleted or damaged in the bucket.

use std::path::Path;

use caudal_broker::log::segment::SEGMENT_HEADER_BYTES;
use caudal_broker::log::{Fs, Head, OpenMode, UploadStatus, paths};
use caudal_broker::node::{Acks, CheckCause};
use caudal_broker_tiered::{Name, Objects, Store, Upload};
use caudal_harness::lying_fs::Crash;

use super::super::losses::{HARMS, Harm, Loss};
use super::*;
use crate::writer::Writer;

impl Scene {
    /// Waits until the head covers this offset.
    fn uploaded(&mut self, offset: i64) -> Head {
        self.until("the record is uploaded", |scene| scene.head().link.end.0 > offset);
        self.head()
    }

    /// Writes a record, and returns its own object.
    fn write_object(&mut self) -> Head {
        let offset = self.write();
        self.uploaded(offset)
    }

    fn harm(&mut self, head: Head, harm: Harm) {
        let tiers = self.tiers();
        tiers.losses.add(Loss::inflict(&tiers.bucket, partition(), head, harm));
    }

    fn upload_orphan(&mut self, parent: Head, until: Offset) {
        let reader = self.reader();
        let upload =
            Upload { parent: Some(parent), random: u64::MAX, until, max_bytes: 1 << 20, ..Upload::default() };
        let objects = Objects::new(&self.tiers().bucket, partition());
        objects.put(&objects.build(&reader, &upload).expect("an orphan")).expect("a write");
    }

    /// Flips a bit in the entry that has committed this head on a single broker. A second call undoes that.
    fn flip_entry(&mut self, head: Head) {
        let world = &mut self.cluster.world;
        world.rotten.insert(partition(), (0, world.newest_replica(0)));
        let fs = &*world.hosts[0].fs;
        let home = paths::partition_home(Path::new("/data"), partition());
        let payload = head.encode();
        let unchanged = &payload[..payload.len() - 1];
        for segment in crate::rot::segments(fs, &home).expect("a log") {
            let file = fs.open(&segment, OpenMode::Read).expect("a segment");
            let mut bytes = vec![0; 16 << 10];
            file.read_at(&mut bytes, 0).expect("a read");
            if let Some(position) = bytes.windows(unchanged.len()).position(|window| window == unchanged) {
                fs.flip(&segment, (position + unchanged.len()) as u64, 1).expect("a segment");
                return;
            }
        }
        panic!("no segment has {head:?}");
    }

    fn is_restored(&mut self) -> bool {
        let tiers = self.tiers();
        tiers.losses.open(&tiers.bucket, partition()).next().is_none()
    }

    fn status(&mut self) -> UploadStatus {
        self.reader().upload_status()
    }

    fn local_starts(&self) -> Vec<i64> {
        let readers =
            (0..self.cluster.world.hosts.len()).map(|at| self.cluster.world.reader_at(at, partition()));
        readers.flatten().map(|reader| reader.local_start().0).collect()
    }

    /// Lets the first sweep pass, so that the next one is minutes away.
    fn with_objects(brokers: usize, count: usize) -> (Scene, Vec<Head>) {
        let mut scene = Scene::new(brokers, &[EAGER[0]]);
        let heads = (0..count).map(|_| scene.write_object()).collect();
        scene.cluster.pulses(30);
        (scene, heads)
    }

    /// A single broker with three records, each in its own object and its own segment.
    fn with_three_segments() -> (Scene, Vec<Head>) {
        let mut scene = Scene::new(1, &[EAGER[0], ("segment.ms", "1000")]);
        let mut heads = Vec::new();
        for _ in 0..3 {
            heads.push(scene.write_object());
            // The age of segments is checked every 100 pulses.
            scene.cluster.pulses(120);
        }
        (scene, heads)
    }
}

#[test]
fn lost_objects_are_uploaded_again_before_their_local_copies_are_deleted() {
    for (harm, brokers) in HARMS.into_iter().zip([1, 3, 1]) {
        // The last two leave no header that names the one before the head.
        let (mut scene, heads) = Scene::with_objects(brokers, 5);
        [1, 3, 4].into_iter().for_each(|at| scene.harm(heads[at], harm));
        scene.alter(EAGER[1].0, EAGER[1].1);
        scene.until("no replica has a copy", |scene| scene.local_starts().iter().all(|start| *start == 5));
        assert!(scene.is_restored(), "{harm:?}");
        scene.finish(&[0, 1, 2, 3, 4]);
    }
}

#[test]
fn an_object_that_was_uploaded_without_its_parent_is_restored_with_the_same_links() {
    let (mut scene, heads) = Scene::with_objects(1, 3);
    scene.harm(heads[2], Harm::Delete);
    let child = scene.write_object();
    scene.harm(child, Harm::Delete);
    scene.reader().note_remote_verified();
    scene.until("a sweep finds both, and they are restored", Scene::is_restored);
    scene.finish(&[0, 1, 2, 3]);
}

#[test]
fn a_missing_object_is_restored_after_the_damaged_parents_that_no_sweep_finds() {
    let (mut scene, heads) = Scene::with_objects(1, 5);
    heads[1..3].iter().for_each(|head| scene.harm(*head, Harm::FlipInHeader));
    scene.harm(heads[3], Harm::Delete);
    scene.reader().note_remote_verified();
    scene.until("all three are restored", Scene::is_restored);
}

#[test]
fn an_orphan_does_not_pass_for_a_lost_object() {
    let (mut scene, heads) = Scene::with_objects(1, 3);
    scene.upload_orphan(heads[0], heads[1].link.end);
    heads[1..].iter().for_each(|head| scene.harm(*head, Harm::Delete));
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.until("the records leave the disk", |scene| scene.local_starts() == [3]);
    assert!(scene.is_restored());
}

#[test]
fn an_object_that_only_a_listing_names_does_not_replace_a_local_copy() {
    for harm in HARMS {
        let (mut scene, heads) = Scene::with_three_segments();
        scene.upload_orphan(heads[0], heads[1].link.end);
        scene.harm(heads[1], harm);
        scene.harm(heads[2], Harm::Delete);
        scene.flip_entry(heads[1]);
        scene.alter(EAGER[1].0, EAGER[1].1);
        // This includes sweeps, for which the orphan looks committed, and further checks.
        scene.cluster.pulses(100);
        assert_eq!(scene.local_starts(), [1], "{harm:?}");
        assert_eq!(scene.status().kept_from, Some(Offset(1)), "{harm:?}");

        scene.flip_entry(heads[1]);
        scene.until("the records leave the disk", |scene| scene.local_starts() == [3]);
        assert!(scene.is_restored(), "{harm:?}");
        assert_eq!(scene.status().defects, []);
        assert_eq!(scene.offsets(), [0, 1, 2]);
    }
}

#[test]
fn an_object_that_the_log_names_replaces_its_local_copy_although_the_next_one_is_lost() {
    let (mut scene, heads) = Scene::with_three_segments();
    scene.upload_orphan(heads[0], heads[1].link.end);
    scene.harm(heads[2], Harm::Delete);
    // Without its entry, the lost object cannot be rebuilt.
    scene.flip_entry(heads[2]);
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.cluster.pulses(100);
    assert_eq!(scene.local_starts(), [2]);
    assert_eq!(scene.status().defective_objects, 1);
}

#[test]
fn a_sweep_that_finds_a_longer_orphan_does_not_permit_a_deletion() {
    let (mut scene, heads) = Scene::with_three_segments();
    // This has the number of the second object, and the record of the third too.
    scene.upload_orphan(heads[0], heads[2].link.end);
    scene.harm(heads[2], Harm::Delete);
    scene.flip_entry(heads[2]);
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.cluster.pulses(100);
    assert_eq!(scene.local_starts(), [2]);

    scene.flip_entry(heads[2]);
    scene.until("the record leaves the disk", |scene| scene.local_starts() == [3]);
    assert!(scene.is_restored());
}

#[test]
fn a_follower_restores_an_object_that_is_lost_after_the_leader_has_checked_it() {
    let (mut scene, heads) = Scene::with_objects(3, 2);
    let follower = (scene.leader() + 1) % 3;
    scene.stop(follower);
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.until("the others have no copy", |scene| scene.local_starts() == [2, 2]);
    scene.harm(heads[0], Harm::Delete);
    scene.cluster.world.start(follower);
    scene.until("the follower restores it", Scene::is_restored);
    scene.finish(&[0, 1]);
}

#[test]
fn an_object_that_cannot_be_rebuilt_keeps_its_local_copy_until_a_trim() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    let parent = scene.head();
    scene.alter(EAGER[1].0, "-2");
    let child = scene.write_object();
    [parent, child].into_iter().for_each(|head| scene.harm(head, Harm::Delete));
    scene.tiers().conditions.is_disk_nearly_full = true;
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.write_object();
    scene.cluster.pulses(100);
    let status = scene.status();
    assert_eq!(
        (scene.local_starts(), status.kept_from, status.defective_objects),
        (vec![1], Some(Offset(1)), 2)
    );
    for _ in 0..30 {
        scene.cluster.pulses(1);
        for job in &scene.tiers().jobs {
            let work = job.task.job.work;
            assert!(
                !matches!(work, TierWork::Check { cause: CheckCause::Deletion, .. }),
                "{work:?} is in vain"
            );
        }
    }
    scene.trim(2);
    scene.until("the rest leaves the disk", |scene| scene.local_starts() == [3]);
    assert_eq!(scene.status().defects, []);
    scene.finish(&[2]);
}

#[test]
fn an_object_with_other_bytes_is_never_written_under_an_old_name() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    scene.alter(EAGER[1].0, "-2");
    let first = scene.write_object();
    let second = scene.write_object();
    // Without the parent's header, the links of the second object are unknown.
    scene.trim(2);
    scene.until("the parent expires", |scene| {
        Objects::new(&scene.tiers().bucket, partition()).header(&first.link).is_err()
    });
    scene.harm(second, Harm::Delete);
    scene.reader().note_remote_verified();
    scene.cluster.pulses(40);
    let names = Objects::new(&scene.tiers().bucket, partition()).list("").expect("a listing");
    assert!(!names.contains(&Name::Object(second.link.object)), "{names:?}");
    assert_eq!(scene.status().kept_from, Some(Offset(2)));
}

#[test]
fn a_damaged_block_of_a_large_object_is_restored_on_evidence_that_arrives_during_the_check() {
    let mut scene = Scene::new(1, &[EAGER[0]]);
    let mut writer = Writer::new(98, 0, false, Acks::All);
    scene.tiers().conditions.is_store_verified = false;
    for value in 900..920 {
        let batch = writer.make(vec![value], scene.cluster.world.now.wall_ms, 60_000).batch;
        scene.produce(batch);
    }
    scene.tiers().conditions.is_store_verified = true;
    let head = scene.uploaded(19);
    scene.harm(head, Harm::FlipInBlock);
    scene.cluster.world.ask_to_alter(EAGER[1].0, EAGER[1].1);
    let check = scene
        .take_job(|job| matches!(job.task.job.work, TierWork::Check { cause: CheckCause::Deletion, .. }));
    scene.reader().note_unreadable_object(Offset(19));
    scene.tiers().jobs.push(check);
    scene.until("the records leave the disk", |scene| scene.local_starts() == [20]);
    assert!(scene.is_restored());
}

#[test]
fn a_lost_object_without_a_local_copy_is_reported_until_it_is_back() {
    for harm in HARMS {
        let mut scene = Scene::new(1, &EAGER);
        scene.write_cold();
        let lost = scene.head();
        let path = Objects::new(&scene.tiers().bucket, partition()).path(Name::Object(lost.link.object));
        let bytes = scene.tiers().bucket.get(&path, None).expect("an object");
        scene.write_cold();
        scene.harm(lost, harm);
        scene.tiers().conditions.is_store_verified = false;
        scene.reader().note_unreadable_object(Offset(0));
        scene.until("the failed read is reported without a check", |scene| scene.status().error.is_some());
        scene.tiers().conditions.is_store_verified = true;
        scene.cluster.pulses(30);
        scene.reader().note_remote_verified();
        scene.cluster.pulses(30);
        let UploadStatus { defects, kept_from, .. } = scene.status();
        assert!(defects.len() == 1 && defects[0].message.contains(&path), "{harm:?}: {defects:?}");
        assert_eq!((&defects[0].offsets, kept_from), (&(Offset(0)..Offset(1)), None));
        scene.write_cold();
        scene.tiers().bucket.put(&path, bytes).expect("a write");
        scene.until("the report ends", |scene| scene.status().defects.is_empty());
        scene.finish(&[0, 1, 2]);
    }
}

#[test]
fn a_late_check_does_not_upload_an_expired_object_again() {
    let (mut scene, heads) = Scene::with_objects(3, 2);
    let leader = scene.leader();
    scene.cluster.world.ask_to_alter(EAGER[1].0, EAGER[1].1);
    let late =
        scene.take_job(|job| job.host != leader && matches!(job.task.job.work, TierWork::Check { .. }));
    scene.cluster.world.hosts[late.host].paused = true;
    scene.trim(1);
    let is_gone =
        |scene: &mut Scene| Objects::new(&scene.tiers().bucket, partition()).header(&heads[0].link).is_err();
    scene.until("the first object expires", is_gone);
    let _ = late.task.step(late.stage, &scene.tiers().bucket);
    assert!(is_gone(&mut scene));
}

#[test]
fn without_checks_local_retention_ignores_a_lost_object() {
    let (mut scene, heads) = Scene::with_objects(1, 1);
    scene.tiers().conditions.checks_before_delete = false;
    scene.harm(heads[0], Harm::Delete);
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.until("the record leaves the disk", |scene| scene.local_starts() == [1]);
    assert!(!scene.is_restored());
}

#[test]
fn a_follower_skips_an_uploaded_record_that_its_leader_cannot_repair() {
    let (mut scene, _) = Scene::with_objects(3, 0);
    let follower = (scene.leader() + 1) % 3;
    scene.stop(follower);
    for _ in 0..3 {
        scene.write_object();
    }
    let world = &mut scene.cluster.world;
    for at in (0..3).filter(|at| *at != follower) {
        // Neither the journal nor the memory may keep a copy.
        world.hosts[at].broker.as_mut().expect("a broker").settle().expect("a disk that works");
        world.crash_as(at, Crash::ProcessDies);
        world.start(at);
    }
    (0..60).for_each(|_| world.pulse());
    let leader = scene.leader();
    let third = 3 - leader - follower;
    scene.stop(third);
    let world = &mut scene.cluster.world;
    world.rotten.insert(partition(), (leader, world.newest_replica(leader)));
    let fs = &*world.hosts[leader].fs;
    let home = paths::partition_home(Path::new("/data"), partition());
    let segments = crate::rot::segments(fs, &home).expect("a log");
    fs.flip(&segments[0], SEGMENT_HEADER_BYTES + 500, 1).expect("a segment");
    world.start(follower);
    (0..60).for_each(|_| world.pulse());
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.until("the follower starts a new log", |scene| {
        let reader = scene.cluster.world.reader_at(follower, partition());
        reader.is_some_and(|reader| reader.local_start().0 == 3)
    });
    scene.cluster.world.start(third);
    scene.finish(&[0, 1, 2]);
}
