//! Leaders that hand over. A leader drops proposals meanwhile, and continues to lead if the handover fails.

use caudal_broker::ids::PartitionId;
use caudal_broker::node::{Call, Input};
use caudal_broker::shard::ShardInput;

use crate::agreement::partitions;
use crate::hosts::node;
use crate::replies::Waiting;
use crate::runner::Runner;
use crate::runner::scenario::WorkloadKind;
use crate::world::World;

impl World {
    /// Sends a request to a broker that considers itself the leader, and ignores the response.
    pub(crate) fn call_leader(&mut self, id: PartitionId, call: Call) {
        let leads =
            |at: &usize| !self.hosts[*at].paused && self.probe(*at, id).is_some_and(|probe| probe.ready);
        let Some(at) = (0..self.hosts.len()).find(leads) else { return };
        let ticket = self.ticket(at, Waiting::Other);
        self.input(at, id, ShardInput::Machine(Input::Call(ticket, call)));
    }

    pub(crate) fn transfer_leadership(&mut self, partition: PartitionId, to: usize) {
        tracing::info!("{partition} is asked to hand over to host {to}");
        self.call_leader(partition, Call::Transfer { partition, to: node(to) });
    }

    pub(super) fn transfer_some_leaderships(&mut self, to: usize) {
        for id in partitions() {
            if self.faults.once_in(2) {
                self.transfer_leadership(id, to);
            }
        }
    }
}

impl Runner<'_> {
    pub(super) fn fail_handover(&mut self, to: usize) {
        let has_groups = self.scenario.workload == WorkloadKind::Records;
        let world = self.world();
        for id in partitions() {
            // Usually the controller stays, so that it can change the topics.
            if id != PartitionId::CONTROL || world.faults.once_in(4) {
                world.transfer_leadership(id, to);
            }
        }
        world.crash(to);
        if has_groups {
            world.change_topics();
        }
        world.exchange(12);
    }
}
