//! Recovers a partition that lost its majority. A command of the control partition makes a successor take over the log of a
//! remaining replica; it leads, and skips the lost offsets. If that log is damaged, all replicas are first held out of Raft, and
//! the successor completes it from what the others have set aside.

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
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
        if validate_only {
            return Ok(Some(recovery));
        }

        if let Some(waits_for) = recovery.waits_for {
            // An order may be lost, and a hold expires. Each repeated request renews all of them.
            let placement = control.catalog.placement_of(spec.partition);
            let replicas: Vec<_> = placement.iter().flat_map(|placement| placement.all()).collect();
            for (node, replica) in replicas {
                self.order_hold(spec.partition, node, replica);
            }
            return Err(Refusal::RecoveryWaits {
                partition: format!("{topic}:{partition}"),
                node: waits_for,
            });
        }
        let index = self.propose_command(now, &Command::Recover(spec), disk)?;
        let answered = Answered::whole(ControlReply::Recovered(Ok(recovery)));
        self.with(PartitionId::CONTROL, |partition, _| partition.await_command(ticket, index, answered));
        Ok(None)
    }

    fn order_hold(&mut self, partition: PartitionId, node: NodeId, replica: ReplicaId) {
        if node == self.options.identity.node {
            return self.tell_shard(partition, ShardMessage::Hold { partition, replica });
        }
        let message =
            peer::Message { hold: Some(peer::Hold {}), ..new_message(partition, ReplicaId(0), replica) };
        self.shard.send(node, peer::Class::Control, message);
    }
}
