//! The disk space and replica sizes that brokers report. They are nominal: the logs stay small, so copies take no time.

use caudal_broker::ids::{NodeId, PartitionId};
use caudal_broker::node::Input;
use caudal_broker::node::balancer::limits::USAGE_REPORT_MS;
use caudal_broker::node::balancer::{Disk, Usage};
use caudal_broker::shard::ShardInput;

use super::cluster::{Cluster, TOPIC};

pub(super) const GIB: u64 = 1 << 30;

impl Cluster {
    fn size(&self, id: PartitionId) -> u64 {
        self.sizes.get(id.partition as usize).filter(|_| id.topic == TOPIC).copied().unwrap_or(0)
    }

    fn replica_sizes(&self, at: usize) -> impl Iterator<Item = (PartitionId, u64)> {
        self.hosts[at].broker.iter().flat_map(|broker| broker.views.keys()).map(|id| (*id, self.size(*id)))
    }

    pub(super) fn disk(&self, at: usize) -> Disk {
        let Disk { capacity, used } = self.hosts[at].disk;
        Disk {
            capacity,
            used: capacity.min(used + self.replica_sizes(at).map(|(_, bytes)| bytes).sum::<u64>()),
        }
    }

    /// Whether a running broker would have more than 5% free with a replica of the partition.
    pub(super) fn has_space(&self, node: NodeId, id: PartitionId) -> bool {
        let disk = self.disk(self.running[&node]);
        disk.used + self.size(id) < disk.capacity / 100 * 95
    }

    pub(super) fn report_usage(&mut self) {
        if !self.now().mono_ms.is_multiple_of(USAGE_REPORT_MS) {
            return;
        }
        for at in 0..self.hosts.len() {
            let usage = Usage { disk: Some(self.disk(at)), replicas: self.replica_sizes(at).collect() };
            self.input(at, PartitionId::CONTROL, ShardInput::Machine(Input::Usage(usage)));
        }
    }
}
