//! Local retention, total retention, trims, and changes of the settings.

use caudal_broker::node::{Acks, Call, Import, Input};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::Request;

use super::*;
use crate::replies::Waiting;
use crate::tiering::scene::SEED;
use crate::world::{PARTITIONS, World, partition_id};
use crate::writer::Writer;

fn with_cold_records(count: usize) -> Scene {
    let mut scene = Scene::new(1, &EAGER);
    for _ in 0..count {
        scene.write_cold();
    }
    scene
}

#[test]
fn retention_by_size_and_by_age_empties_the_bucket() {
    let mut scene = with_cold_records(4);
    scene.alter("retention.bytes", "2000");
    scene.cluster.pulses(30);
    assert_eq!(scene.offsets(), [2, 3]);
    scene.alter("retention.bytes", "-1");
    scene.cluster.pulses(250);
    scene.write_cold();
    scene.alter("retention.ms", "20000");
    scene.cluster.pulses(30);
    assert_eq!(scene.offsets(), [4]);
    scene.until("the last record expires", |scene| scene.head().bytes == 0);
    scene.finish(&[]);
}

#[test]
fn retention_that_is_extended_during_a_search_deletes_nothing() {
    let mut scene = with_cold_records(2);
    scene.cluster.world.ask_to_alter("retention.bytes", "1");
    let job =
        scene.take_job(|job| matches!(job.task.job.work, TierWork::Retention { keep_bytes: Some(_), .. }));
    scene.alter("retention.bytes", "-1");
    scene.tiers().jobs.push(job);
    scene.cluster.pulses(10);
    scene.finish(&[0, 1]);
}

#[test]
fn trimmed_objects_stay_until_a_head_records_the_log_start() {
    let mut scene = with_cold_records(2);
    scene.tiers().conditions.upload_interval_ms = 0;
    scene.tiers().bucket.is_down = true;
    scene.trim(1);
    scene.stop(0);
    scene.cluster.world.start(0);
    let sweep = scene.take_job(|job| job.task.job.work == TierWork::Sweep);
    assert_eq!((sweep.task.job.log_start, scene.head().log_start), (Offset(1), Offset(0)));
    scene.tiers().end_faults();
    scene.tiers().jobs.push(sweep);
    scene.finish(&[1]);
}

#[test]
fn a_nearly_full_disk_gives_up_uploaded_segments_once_the_store_is_verified() {
    let mut scene = Scene::new(1, &[EAGER[0], ("segment.ms", "500")]);
    scene.write();
    scene.cluster.pulses(150);
    scene.tiers().conditions.is_store_verified = false;
    scene.tiers().conditions.is_disk_nearly_full = true;
    scene.cluster.pulses(30);
    assert_eq!((scene.head().link.end, scene.reader().local_start()), (Offset(1), Offset(0)));
    scene.tiers().conditions.is_store_verified = true;
    scene.until("the segment is deleted", |scene| scene.reader().local_start() == Offset(1));
    scene.finish(&[0]);
}

#[test]
fn tiering_can_be_paused_disabled_and_enabled_again() {
    let mut scene = with_cold_records(1);
    scene.alter("local.retention.ms", "-2");
    scene.alter("remote.log.copy.disable", "true");
    scene.write();
    // Rejected without consent.
    scene.alter("remote.storage.enable", "false");
    scene.alter("remote.log.delete.on.disable", "true");
    scene.cluster.pulses(40);
    assert_eq!((scene.offsets(), scene.head().link.end), (vec![0, 1], Offset(1)));
    scene.alter("remote.storage.enable", "false");
    scene.until("the bucket has no records", |scene| scene.head().bytes == 0);
    for (key, value) in [("remote.log.copy.disable", "false"), EAGER[0], EAGER[1]] {
        scene.alter(key, value);
    }
    scene.write_cold();
    scene.finish(&[1, 2]);
}

#[test]
fn the_clean_files_of_a_formerly_compacted_topic_are_uploaded_and_deleted() {
    let mut scene = Scene::new(
        3,
        &[("cleanup.policy", "compact"), ("segment.ms", "500"), ("min.cleanable.dirty.ratio", "0")],
    );
    scene.write();
    scene.write();
    scene.until("the log is cleaned", |scene| scene.reader().clean_status().clean_end == Offset(2));
    scene.cluster.pulses(30);
    let mut offsets = scene.offsets();
    assert!(!offsets.is_empty());
    // The checker knows the batches from before the cleaning.
    scene.tiers().checker = Default::default();
    for (key, value) in [("cleanup.policy", "delete"), EAGER[0], EAGER[1]] {
        scene.alter(key, value);
    }
    offsets.push(scene.write_cold());
    let other = (scene.leader() + 1) % 3;
    scene.lead(other);
    scene.cluster.pulses(30);
    let status = scene.reader().clean_status();
    assert_eq!((status.clean_bytes, status.stuck), (0, None));
    scene.finish(&offsets);
}

#[test]
fn import_mode_suspends_retention_but_not_uploads() {
    let mut world = World::new(SEED, 1);
    world.settings = vec![("import.source", "elsewhere"), ("retention.ms", "1000")];
    let mut scene = Scene::of(world, &EAGER);
    let batch = Writer::new(99, 0, false, Acks::All).make(vec![1], 1, 0).batch;
    let import =
        Import { batches: vec![(batch.header, batch.bytes)], advance_to: Offset(50), ..Import::default() };
    scene.call(Call::Import(partition(), import));
    scene.cluster.pulses(150);
    assert_eq!(scene.reader().local_start(), Offset(50));
    scene.finish(&[0]);
}

#[test]
fn tiering_that_is_enabled_while_a_log_is_being_created_applies_to_it() {
    let (mut scene, partition) = (Scene::new(1, &[EAGER[1]]), partition_id(PARTITIONS as u32));
    let fs = scene.cluster.world.hosts[0].fs.clone();
    fs.set_quota(Some(0));
    let growth = Request::AddPartitions {
        name: "t".into(),
        count: 1,
        from: None,
        chosen: vec![],
        validate_only: false,
    };
    scene.cluster.world.ask_control(Waiting::Other, growth);
    scene.alter("remote.storage.enable", "true");
    assert!(scene.cluster.leaders(partition).is_empty());
    fs.set_quota(None);
    scene.until("the log opens", |scene| !scene.cluster.leaders(partition).is_empty());
    let batch = Writer::new(99, 0, false, Acks::All).make(vec![1], 1, 0).batch;
    let (ticket, call) =
        (scene.cluster.world.ticket(0, Waiting::Scene), Call::Produce { partition, batch, acks: Acks::All });
    scene.cluster.world.input(0, partition, ShardInput::Machine(Input::Call(ticket, call)));
    scene.take_job(|job| job.task.partition == partition);
}
