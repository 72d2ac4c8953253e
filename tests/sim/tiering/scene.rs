//! One tiered partition on a network, disks and a bucket that work unless a test says otherwise.

use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::{Head, Reader};
use caudal_broker::node::{Acks, Batch, Call, Input, Reply};
use caudal_broker::shard::ShardInput;
use caudal_harness::lying_fs::Crash;

use super::tiers::{Job, Tiers};
use crate::agreement::catalog;
use crate::hosts::node;
use crate::replies::Waiting;
use crate::transactions::cluster::Cluster;
use crate::world::{PARTITIONS, World, partition_id};
use crate::writer::Writer;

/// Settings with which records leave the disks within seconds.
pub(super) const EAGER: [(&str, &str); 2] =
    [("remote.storage.enable", "true"), ("local.retention.ms", "500")];

/// With this seed the world has no peculiarity.
pub(super) const SEED: u64 = 7;

pub(super) fn partition() -> PartitionId {
    partition_id(0)
}

pub(super) struct Scene {
    pub(super) cluster: Cluster,
}

impl Scene {
    pub(super) fn new(brokers: usize, settings: &[(&str, &str)]) -> Scene {
        Scene::of(World::new(SEED, brokers), settings)
    }

    pub(super) fn of(world: World, settings: &[(&str, &str)]) -> Scene {
        let mut cluster = Cluster::new(world, settings);
        cluster.tiers = Some(Tiers::new(SEED));
        Scene { cluster }
    }

    pub(super) fn tiers(&mut self) -> &mut Tiers {
        self.cluster.tiers.as_mut().expect("a bucket")
    }

    #[track_caller]
    pub(super) fn until(&mut self, what: &str, mut holds: impl FnMut(&mut Scene) -> bool) {
        for _ in 0..600 {
            if holds(self) {
                return;
            }
            self.cluster.pulses(1);
        }
        panic!("this never happens: {what}; {:?}", self.cluster.world.wrong);
    }

    pub(super) fn leader(&mut self) -> usize {
        self.until("a leader is elected", |scene| !scene.cluster.leaders(partition()).is_empty());
        self.cluster.leaders(partition()).pop().expect("a leader")
    }

    /// The leader's log.
    pub(super) fn reader(&mut self) -> Reader {
        let at = self.leader();
        self.cluster.world.reader_at(at, partition()).expect("a log")
    }

    pub(super) fn head(&mut self) -> Head {
        self.reader().head().unwrap_or_default()
    }

    pub(super) fn alter(&mut self, key: &str, value: &str) {
        self.cluster.world.ask_to_alter(key, value);
        self.cluster.pulses(3);
    }

    pub(super) fn call(&mut self, call: Call) -> Reply {
        let (at, world) = (self.leader(), &mut self.cluster.world);
        world.answers.clear();
        let ticket = world.ticket(at, Waiting::Scene);
        world.input(at, partition(), ShardInput::Machine(Input::Call(ticket, call)));
        self.until("the broker responds", |scene| !scene.cluster.world.answers.is_empty());
        self.cluster.world.answers.remove(0)
    }

    pub(super) fn produce(&mut self, batch: Batch) -> i64 {
        match self.call(Call::Produce { partition: partition(), batch, acks: Acks::All }) {
            Reply::Produced(Ok(receipt)) => receipt.base_offset.0,
            reply => panic!("{reply:?}"),
        }
    }

    /// Writes a record of about 1,000 bytes, and returns its offset.
    pub(super) fn write(&mut self) -> i64 {
        let world = &mut self.cluster.world;
        world.records += 1;
        let batch =
            Writer::new(99, 0, false, Acks::All).make(vec![world.records], world.now.wall_ms, 1000).batch;
        self.produce(batch)
    }

    /// Writes a record, and waits until only the bucket has it.
    pub(super) fn write_cold(&mut self) -> i64 {
        let offset = self.write();
        self.until("the record leaves the disk", |scene| scene.reader().local_start().0 > offset);
        offset
    }

    pub(super) fn trim(&mut self, before: i64) {
        let reply =
            self.call(Call::Trim { partition: partition(), before: Offset(before), validate_only: false });
        assert!(matches!(reply, Reply::Trimmed(Ok(_))), "{reply:?}");
    }

    /// The offsets that a consumer receives from the leader.
    pub(super) fn offsets(&mut self) -> Vec<i64> {
        let at = self.leader();
        self.cluster.read(at, partition(), 0).expect("records").iter().map(|(offset, _)| *offset).collect()
    }

    /// Pauses the next such job, until it is put back into [`Tiers::jobs`].
    pub(super) fn take_job(&mut self, is_wanted: impl Fn(&Job) -> bool) -> Job {
        self.until("the job gets there", |scene| scene.tiers().jobs.iter().any(&is_wanted));
        let jobs = &mut self.tiers().jobs;
        jobs.remove(jobs.iter().position(is_wanted).expect("a job"))
    }

    pub(super) fn lead(&mut self, to: usize) {
        self.until("the leadership moves", |scene| {
            scene.call(Call::Transfer { partition: partition(), to: node(to) });
            scene.cluster.pulses(3);
            scene.leader() == to
        });
    }

    /// The power fails, and the other brokers notice it.
    pub(super) fn stop(&mut self, at: usize) {
        let world = &mut self.cluster.world;
        world.crash_as(at, Crash::PowerDies);
        for other in 0..world.hosts.len() {
            world.tell(other, &|| ShardInput::Machine(Input::PeerDown(node(at))));
        }
    }

    /// No garbage may remain, and a consumer must receive these offsets.
    #[track_caller]
    pub(super) fn finish(mut self, offsets: &[i64]) {
        self.cluster.drain_tiers();
        assert!(self.cluster.world.wrong.is_empty(), "{:#?}", self.cluster.world.wrong);
        assert_eq!(self.offsets(), offsets);
    }
}

impl Cluster {
    /// Without faults, every record must reach the bucket, and all garbage must leave it.
    pub(super) fn drain_tiers(&mut self) {
        let check = |cluster: &Cluster| {
            (0..PARTITIONS as u32).try_for_each(|number| cluster.check_drained(partition_id(number)))
        };
        for _ in 0..60 {
            if !self.world.wrong.is_empty() || check(self).is_ok() {
                return;
            }
            self.pulses(10);
        }
        let failure = check(self).err();
        self.world.wrong.extend(failure);
    }

    pub(crate) fn check_drained(&self, id: PartitionId) -> Result<(), String> {
        let (tiers, at) =
            (self.tiers.as_ref().expect("a bucket"), self.leaders(id).pop().ok_or("no leader")?);
        let (view, reader) = self.published(at, id).zip(self.world.reader_at(at, id)).ok_or("no log")?;
        let catalog = catalog(&self.world.hosts).ok_or("no controller")?;
        let uploads = catalog.topic_by_id(id.topic).is_some_and(|topic| topic.config.tiering.uploads());
        let (head, status) = (reader.head().unwrap_or_default(), reader.tier_status());
        let is_behind = uploads && head.link.end.max(view.log_start) < view.committed;
        if is_behind || head.log_start < view.log_start.min(head.link.end) || status.uploads.error.is_some() {
            return Err(format!("the uploads of {id} do not finish: {status:?}, {head:?}, {view:?}"));
        }
        if let Some((first, lost)) = tiers.checker.first_loss(id, &tiers.bucket, &tiers.losses) {
            // A rebuild of the catalog drops local retention. Then only a reader would notice the loss.
            if catalog.topic_by_id(id.topic).is_some_and(|topic| topic.config.tiering.local_retention_ms < 0)
            {
                reader.note_unreadable_object(Offset(lost.link.end.0 - 1));
            }
            // A trim may have taken its first records or its parent, or an adoption its local copy. The leader must say so.
            let is_excused = (view.log_start >= first.max(Offset(1)) || head.adopted_end > first)
                && status.uploads.defective_objects > 0;
            return if is_excused {
                Ok(())
            } else {
                Err(format!("{lost:?} of {id} is never restored: {status:?}"))
            };
        }
        tiers
            .checker
            .garbage(id, &tiers.bucket)
            .map_or(Ok(()), |name| Err(format!("{name} of {id} is never deleted")))
    }
}
