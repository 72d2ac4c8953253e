//! Recovers a partition that lost its majority. A command of the control partition makes a successor take over the log of a
//! remaining replica; it leads, and skips the lost offsets. That command deletes the other replicas, so the remaining one first
//! fetches its damaged entries from them.

use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Answered, Command, Evidence, Recovery, RemoteConflict, Reply as ControlReply};
use caudal_proto::peer;

use super::Node;
use super::event::{DiskSpace, Now, Ticket};
use super::partition::new_message;
use super::reply::Reply;
use super::shard_message::ShardMessage;

impl Node {
    /// Says what recovery would lose, and recovers the partition unless the request only validates.
    pub(super) fn recover(
        &mut self,
        now: Now,
        ticket: Ticket,
        partition: (&str, i32, Option<RemoteConflict>),
        validate_only: bool,
        disk: &mut dyn DiskSpace,
    ) {
        let recovered = self.begin_recovery(now, ticket, partition, validate_only, disk);
        if let Some(result) = recovered.transpose() {
            self.shard.reply(ticket, Reply::Control(Ok(ControlReply::Recovered(result))));
        }
    }

    /// `None` if the answer follows when the command is committed.
    fn begin_recovery(
        &mut self,
        now: Now,
        ticket: Ticket,
        (topic, partition, conflict): (&str, i32, Option<RemoteConflict>),
        validate_only: bool,
        disk: &mut dyn DiskSpace,
    ) -> Result<Option<Recovery>, Refusal> {
        if self.shard.stopping {
            return Err(Refusal::ShuttingDown);
        }
        self.find(PartitionId::CONTROL)?.0.check_writable()?;
        let Some(control) = &self.control else { return Err(Refusal::LeaderNotReady) };
        let evidence = |id| Evidence { conflict, ..self.evidence(id) };
        let (recovery, spec) = control.catalog.plan_recovery(topic, partition, &evidence)?;
        let is_failure_new = self.note_failed_fetch(&recovery);
        if validate_only {
            return Ok(Some(recovery));
        }

        let (name, node) = (format!("{topic}:{partition}"), recovery.node);
        if is_failure_new {
            return Err(Refusal::RecoveryIncomplete { partition: name, node });
        }
        if let Some(replica) = recovery.replica.filter(|_| !recovery.sources.is_empty()) {
            self.order_final_repair(spec.partition, replica, recovery);
            return Err(Refusal::RecoveryWaits { partition: name, node });
        }
        let index = self.propose_command(now, &Command::Recover(spec), disk)?;
        let answered = Answered::whole(ControlReply::Recovered(Ok(recovery)));
        self.with(PartitionId::CONTROL, |partition, _| partition.await_command(ticket, index, answered));
        Ok(None)
    }

    /// Returns whether the plan loses more than the last one that an operator has seen, because its final repair has failed.
    fn note_failed_fetch(&mut self, recovery: &Recovery) -> bool {
        let Some((control, replica)) = self.control.as_mut().zip(recovery.replica) else { return false };
        if recovery.has_failed_to_fetch {
            return control.reported_failures.insert(replica);
        }
        control.reported_failures.remove(&replica);
        false
    }

    /// The order may be lost. Each repeated request sends it again.
    fn order_final_repair(&mut self, partition: PartitionId, replica: ReplicaId, recovery: Recovery) {
        let Recovery { node, sources, .. } = recovery;
        if node == self.options.identity.node {
            return self.tell_shard(partition, ShardMessage::FinalRepair { partition, replica, sources });
        }
        let order = peer::FinalRepairOrder { sources: sources.iter().map(|source| source.0).collect() };
        let mut message = new_message(partition, ReplicaId(0), replica);
        message.final_repair = Some(Box::new(order));
        self.shard.send(node, peer::Class::Control, message);
    }

    /// Handles that order on another broker.
    pub(super) fn final_repair_ordered(
        &mut self,
        id: PartitionId,
        replica: u64,
        order: &peer::FinalRepairOrder,
    ) {
        let sources = order.sources.iter().map(|source| ReplicaId(*source)).collect();
        self.with(id, |partition, shard| partition.order_final_repair(ReplicaId(replica), sources, shard));
    }
}
