//! The upload workers of all brokers. A job takes one step per pulse, and may pause after any of them.

use std::ops::ControlFlow;

use caudal_broker::ids::Offset;
use caudal_broker::log::{ReadBatches, ReadError, ReadLimit, Reader, Visibility};
use caudal_broker::node::{TierConditions, TierDone};
use caudal_broker::shard::uploads::Stage;
use caudal_broker::shard::{ShardInput, TierTask};
use caudal_broker_tiered::Objects;

use super::bucket::Bucket;
use super::checker::Checker;
use super::losses::Losses;
use crate::rng::Rng;
use crate::world::World;

pub(crate) struct Job {
    pub(crate) host: usize,
    /// How often the host had been started.
    lives: u64,
    pub(crate) task: TierTask,
    pub(crate) stage: Stage,
    paused_until_ms: u64,
}

pub(crate) struct Tiers {
    pub(crate) bucket: Bucket,
    pub(crate) conditions: TierConditions,
    pub(crate) jobs: Vec<Job>,
    pub(crate) checker: Checker,
    pub(super) losses: Losses,
    rng: Rng,
}

impl Tiers {
    pub(crate) fn new(seed: u64) -> Tiers {
        Tiers {
            bucket: Bucket::new(seed),
            conditions: TierConditions {
                upload_interval_ms: 500,
                is_store_verified: true,
                is_disk_nearly_full: false,
                checks_before_delete: true,
            },
            jobs: Vec::new(),
            checker: Checker::default(),
            losses: Losses::new(seed),
            rng: Rng::new(seed, "jobs"),
        }
    }

    pub(super) fn faulty(seed: u64) -> Tiers {
        let mut tiers = Tiers::new(seed);
        tiers.bucket.is_faulty = true;
        tiers.losses.is_enabled = seed % 4 >= 2;
        // Sweeps follow the interval, and should also happen between elections.
        tiers.conditions.upload_interval_ms = if seed.is_multiple_of(2) { 10 } else { 500 };
        tiers
    }

    pub(crate) fn end_faults(&mut self) {
        (self.bucket.is_faulty, self.bucket.is_down) = (false, false);
        self.jobs.iter_mut().for_each(|job| job.paused_until_ms = 0);
    }

    pub(crate) fn pulse(&mut self, world: &mut World) {
        if self.bucket.is_faulty && self.rng.once_in(if self.bucket.is_down { 20 } else { 200 }) {
            self.bucket.is_down ^= true;
        }
        self.bucket.deliver_late();
        (0..world.hosts.len()).for_each(|at| self.adopt(at, world));
        for job in std::mem::take(&mut self.jobs) {
            let rest = self.step(job, world);
            self.jobs.extend(rest);
        }
        for (at, host) in world.hosts.iter_mut().enumerate() {
            let Some(broker) = &mut host.broker else { continue };
            broker.shards.iter_mut().for_each(|shard| shard.set_tier_conditions(self.conditions));
            for task in broker.tier_tasks.drain(..) {
                let view = broker.views.get(&task.partition).and_then(|view| view.published.as_ref());
                world.wrong.extend(self.checker.check_job(&task, view).err());
                let stage = Stage::Begin { random: self.rng.next() };
                self.jobs.push(Job { host: at, lives: host.lives, task, stage, paused_until_ms: 0 });
            }
        }
        if world.wrong.is_empty() {
            let checked = self.checker.check(world, &self.bucket, &self.losses);
            world.wrong.extend(checked.err());
        }
    }

    fn adopt(&self, at: usize, world: &mut World) {
        let Some(broker) = &mut world.hosts[at].broker else { return };
        for task in std::mem::take(&mut broker.adoptions) {
            let result = Objects::new(&self.bucket, task.partition).adopt(task.epoch);
            world.input(
                at,
                task.partition,
                ShardInput::Adopted(task, result.map_err(|error| error.to_string())),
            );
        }
    }

    /// Returns the job unless it has ended. A request of a process that has died may still arrive.
    fn step(&mut self, mut job: Job, world: &mut World) -> Option<Job> {
        let host = &world.hosts[job.host];
        let is_alive = host.broker.is_some() && host.lives == job.lives;
        if !is_alive && !matches!(job.stage, Stage::Put(_) | Stage::Delete(..)) {
            return None;
        }
        if host.paused || world.now.mono_ms < job.paused_until_ms {
            return Some(job);
        }
        match job.task.step(job.stage, &self.bucket) {
            ControlFlow::Continue(stage) => job.stage = stage,
            ControlFlow::Break(result) => {
                if let Ok(TierDone::Uploaded { head, .. }) = &result {
                    self.losses.after_upload(&self.bucket, &job.task, head);
                }
                if is_alive {
                    world.input(job.host, job.task.partition, job.task.done(result));
                }
                return None;
            }
        }
        if self.bucket.is_faulty && self.rng.once_in(12) {
            self.bucket.count("paused jobs");
            job.paused_until_ms = world.now.mono_ms + self.rng.below(6000);
        }
        Some(job)
    }

    /// Reads from the bucket. `None` if the replica has not yet learned that the records are deleted.
    pub(crate) fn read(
        &self,
        reader: &Reader,
        range: (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
    ) -> Result<Option<ReadBatches>, ReadError> {
        if range.0 < self.checker.newest(reader.partition()).unwrap_or_default().log_start {
            return Ok(None);
        }
        self.bucket.count("cold reads");
        let objects = Objects::new(&self.bucket.objects, reader.partition());
        let read = objects.read(&reader.head().expect("a head"), range, limit, visibility);
        // While an index is lost, readers find its predecessors by a listing, and may take an orphan that ends early.
        if read.is_err()
            && self.losses.open(&self.bucket, reader.partition()).next().is_some()
            && self.losses.is_enabled
        {
            return Ok(None);
        }
        Ok(Some(read.map_err(std::io::Error::other)?))
    }
}
