//! Collects the committed entries and the snapshots of one partition from all replicas, before their logs are truncated.

use std::collections::BTreeSet;

use bytes::Bytes;
use caudal_broker::ids::{Index, PartitionId};
use caudal_broker::log::{Entry, Job};

use crate::agreement::entries;
use crate::hosts::Host;

pub(crate) struct Recorder {
    partition: PartitionId,
    next: Option<Index>,
    /// In order, and without gaps.
    pub(crate) entries: Vec<Entry>,
    pub(crate) snapshots: BTreeSet<(Index, Bytes)>,
}

impl Recorder {
    pub(crate) fn new(partition: PartitionId) -> Recorder {
        Recorder { partition, next: None, entries: Vec::new(), snapshots: BTreeSet::new() }
    }

    /// Called after each pass of a shard.
    pub(crate) fn follow(&mut self, host: &Host) {
        let Some(broker) = &host.broker else { return };
        let Some(probe) = broker.probe(self.partition) else { return };
        let next = self.next.get_or_insert(probe.first);
        if probe.first <= *next {
            for entry in entries(host, self.partition, *next, probe.commit.min(probe.persisted).next()) {
                *next = entry.index.next();
                self.entries.push(entry);
            }
        }
        self.snapshots.extend(broker.jobs().filter_map(|job| match job {
            Job::Snapshot { partition, index, data, .. } if *partition == self.partition => {
                Some((*index, data.clone()))
            }
            _ => None,
        }));
    }
}
