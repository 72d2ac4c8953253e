//! A world whose topic is compacted: it runs the cleaners, and keeps a model of each partition.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::{Fs, ReadError, inspect_clean_file, paths};
use caudal_broker::node::Published;
use caudal_broker::shard::cleaner::KeyMapConfig;
use caudal_broker::state::{Request, TopicAlteration};
use caudal_harness::lying_fs::ROOT;

use super::model::{Model, Record, read};
use crate::agreement::catalog;
use crate::replies::Waiting;
use crate::world::{PARTITIONS, World, partition_id};

/// A key map that is never full.
pub(super) const LARGE_MAP: KeyMapConfig = KeyMapConfig { bytes: 1 << 20, secret: [7; 16] };

/// Settings with which everything is cleaned within seconds.
pub(super) const EAGER: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "1000"),
    ("delete.retention.ms", "1000"),
    ("min.cleanable.dirty.ratio", "0"),
];

#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Counts {
    /// Runs of the cleaner that a crash ended.
    pub(super) interrupted: u64,
    /// Runs that ended before their target.
    pub(super) full_maps: u64,
    /// Clean files with records from another replica.
    pub(super) fetched: u64,
}

pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) models: BTreeMap<PartitionId, Model>,
    pub(super) counts: Counts,
    pub(super) key_map: KeyMapConfig,
    /// The hosts whose cleaners do nothing during a pulse.
    pub(super) held: BTreeSet<usize>,
    /// The hosts in the middle of a run, and how often each had been started then.
    running: BTreeMap<usize, u64>,
    fetched: BTreeSet<(usize, PartitionId, Offset, Offset)>,
}

pub(super) fn partitions() -> impl Iterator<Item = PartitionId> {
    (0..PARTITIONS as u32).map(partition_id)
}

pub(super) fn home(partition: PartitionId) -> PathBuf {
    paths::partition_home(Path::new(ROOT), partition)
}

impl Cluster {
    /// Starts the brokers and configures the topic. The network works afterwards.
    pub(super) fn new(mut world: World, settings: &[(&str, &str)]) -> Cluster {
        world.found();
        world.network.faulty = false;
        let mut cluster = Cluster {
            world,
            models: partitions().map(|partition| (partition, Model::default())).collect(),
            counts: Counts::default(),
            key_map: LARGE_MAP,
            held: BTreeSet::new(),
            running: BTreeMap::new(),
            fetched: BTreeSet::new(),
        };
        // The first request only brings the level of compaction into use.
        for _ in 0..3 {
            cluster.alter(settings);
            cluster.pulses(4);
        }
        // The first task of each cleaner only takes its reserve of disk space.
        cluster.pulses(20);
        cluster
    }

    pub(super) fn alter(&mut self, settings: &[(&str, &str)]) {
        let set = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        // A rebuilt catalog may have lost the name.
        let name = catalog(&self.world.hosts)
            .and_then(|catalog| Some(catalog.topic_by_id(partition_id(0).topic)?.name.to_string()));
        let topics = vec![TopicAlteration { name: name.unwrap_or_default(), set, unset: Vec::new() }];
        self.world.ask_control(Waiting::Other, Request::AlterTopics { topics, validate_only: false });
    }

    /// Tenths of a second in which every broker and cleaner has time for everything.
    pub(super) fn pulses(&mut self, count: usize) {
        for _ in 0..count {
            self.world.pulse();
            self.observe();
            for at in 0..self.world.hosts.len() {
                while !self.held.contains(&at) && self.clean(at) {}
            }
        }
    }

    /// One step of a cleaner. Returns whether it had work.
    pub(super) fn clean(&mut self, at: usize) -> bool {
        let now = self.world.now_at(at);
        let host = &mut self.world.hosts[at];
        let stepped = host.broker.as_mut().and_then(|broker| broker.clean(now, &self.key_map));
        let Some((partition, goes_on)) = stepped else { return false };
        if goes_on {
            self.running.insert(at, host.lives);
            return true;
        }
        self.running.remove(&at);
        let newest = self.clean_files(at, partition).pop();
        let file = newest.and_then(|path| inspect_clean_file(&*self.world.hosts[at].fs, &path).ok());
        let ended_early =
            file.is_some_and(|file| (1..file.summary.clean_to).contains(&file.summary.mapped_to));
        self.counts.full_maps += u64::from(ended_early);
        true
    }

    /// Updates the models and the counts.
    pub(super) fn observe(&mut self) {
        for (at, host) in self.world.hosts.iter().enumerate() {
            if self.running.get(&at).is_some_and(|lives| host.broker.is_none() || *lives != host.lives) {
                self.running.remove(&at);
                self.counts.interrupted += 1;
            }
            for (id, model) in &mut self.models {
                let (Some(probe), Some(reader)) = (self.world.probe(at, *id), self.world.reader_at(at, *id))
                else {
                    continue;
                };
                let view = host.broker.as_ref().and_then(|broker| broker.views.get(id)?.published.as_ref());
                model.learn(&reader, &probe, view.map_or(0, |view| view.log_start.0));
                let fetched = reader.clean_pieces().into_iter().filter(|piece| piece.mapped_to == Offset(0));
                self.fetched.extend(fetched.map(|piece| (at, *id, piece.first, piece.next)));
            }
        }
        self.counts.fetched = self.fetched.len() as u64;
    }

    /// The oldest first.
    pub(super) fn clean_files(&self, at: usize, partition: PartitionId) -> Vec<PathBuf> {
        let mut names = self.world.hosts[at].fs.list(&home(partition)).unwrap_or_default();
        names.retain(|name| paths::clean_number(name).is_some());
        names.sort();
        names.iter().map(|name| home(partition).join(name)).collect()
    }

    pub(super) fn published(&self, at: usize, partition: PartitionId) -> Option<Published> {
        self.world.hosts[at].broker.as_ref()?.views.get(&partition)?.published.clone()
    }

    /// The hosts whose replicas take part in a partition.
    pub(super) fn replicas(&self, partition: PartitionId) -> Vec<usize> {
        (0..self.world.hosts.len()).filter(|at| self.world.probe(*at, partition).is_some()).collect()
    }

    /// All committed records of a replica.
    pub(super) fn read_all(&self, at: usize, partition: PartitionId) -> Result<Vec<Record>, ReadError> {
        let absent = || std::io::Error::other("the replica is not open");
        let (reader, view) =
            self.world.reader_at(at, partition).zip(self.published(at, partition)).ok_or_else(absent)?;
        read(&reader, view.log_start.0, view.committed.0, 64 * 1024)
    }
}
