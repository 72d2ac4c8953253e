//! What happened in a life beside crashes: a run whose faults had no effect proves nothing.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::{Index, PartitionId, ReplicaId};

use crate::agreement::{catalog, partitions};
use crate::hosts::Host;

/// How often each event has occurred.
#[derive(Debug, Default)]
pub(crate) struct Counts(BTreeMap<&'static str, u64>);

impl Counts {
    pub(crate) fn add(&mut self, event: &'static str, times: u64) {
        if times > 0 {
            *self.0.entry(event).or_default() += times;
        }
    }

    pub(crate) fn add_all(&mut self, events: impl IntoIterator<Item = (&'static str, u64)>) {
        for (event, times) in events {
            self.add(event, times);
        }
    }

    pub(crate) fn get(&self, event: &str) -> u64 {
        self.0.get(event).copied().unwrap_or_default()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(event, times)| (*event, *times))
    }
}

struct Seen {
    life: u64,
    replica: ReplicaId,
    last: Index,
    joint: bool,
}

/// Looks after every step.
#[derive(Default)]
pub(crate) struct Coverage {
    pub(crate) counts: Counts,
    seen: BTreeMap<(usize, PartitionId), Seen>,
    moving: BTreeSet<PartitionId>,
    revision: u64,
}

impl Coverage {
    pub(crate) fn look(&mut self, hosts: &[Host]) {
        for partition in partitions() {
            for (at, host) in hosts.iter().enumerate() {
                let Some(broker) = &host.broker else { continue };
                let Some(probe) = broker.probe(partition) else { continue };
                let joint = probe.leads
                    && broker.voters(partition).is_some_and(|voters| !voters.voters_outgoing.is_empty());
                let seen = Seen { life: host.lives, replica: probe.replica, last: probe.last, joint };
                let Some(before) = self.seen.insert((at, partition), seen) else { continue };
                if before.replica != probe.replica {
                    continue;
                }
                self.counts.add("joint configurations", u64::from(joint && !before.joint));
                if before.life == host.lives {
                    let jumped = probe.first > before.last.next();
                    self.counts.add("jumps", u64::from(jumped));
                    self.counts
                        .add("jumps of topics", u64::from(jumped && partition != PartitionId::CONTROL));
                    self.counts.add("truncations", u64::from(probe.last < before.last));
                }
            }
        }
        let Some(catalog) = catalog(hosts).filter(|catalog| catalog.revision() > self.revision) else {
            return;
        };
        let moving: BTreeSet<PartitionId> = catalog.moving().collect();
        self.counts.add("moves", self.moving.difference(&moving).count() as u64);
        (self.moving, self.revision) = (moving, catalog.revision());
    }
}
