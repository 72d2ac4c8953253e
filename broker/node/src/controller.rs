//! Runs the reconciler on the controller: gives it the brokers' reports and the leaders' statuses, and proposes its commands.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_balancer::{Cluster, Disk, Leader, Reconciler, Status, Usage};
use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{BalancerCommand, BalancerRequest, Catalog, Command};
use caudal_proto::peer;

use super::Node;
use super::event::{DiskSpace, Now};
use crate::consensus::voters_from_peer;
use crate::limits::SECOND_TICKS;

impl Node {
    /// What the reconciler is doing; `None` unless this is the controller's first shard.
    pub fn balancer_status(&self) -> Option<Arc<Status>> {
        self.control.as_ref()?.reconciler.as_ref()?.status().cloned()
    }

    /// The reconciler's clock stands still while this broker does: it has observed nothing in that time.
    fn observed_ms(&self) -> u64 {
        self.shard.ticks * 1000 / SECOND_TICKS
    }

    /// For how long this broker has seen another one down as the controller.
    pub(super) fn down_ms(&self, node: NodeId) -> Option<u64> {
        let reconciler = self.control.as_ref()?.reconciler.as_ref()?;
        self.shard.down.contains(&node).then(|| reconciler.down_ms(node, self.observed_ms()).unwrap_or(0))
    }

    fn reconciler(&mut self) -> Option<&mut Reconciler> {
        self.control.as_mut()?.reconciler.as_deref_mut()
    }

    /// Called with every tick.
    pub(super) fn reconcile(&mut self, now: Now, disk: &mut dyn DiskSpace) {
        let now_ms = self.observed_ms();
        let Some(control) = self.control.as_mut().filter(|_| !self.shard.stopping) else { return };
        let Some(mut reconciler) = control.reconciler.take() else { return };
        reconciler.note_brokers(&control.catalog, &self.shard.down, now_ms);
        let current = self.control.as_ref().filter(|it| it.own_command <= it.catalog.applied());
        let commands = current.map(|it| reconciler.step(&it.catalog, self, now_ms)).unwrap_or_default();
        if let Some(control) = &mut self.control {
            control.reconciler = Some(reconciler);
        }
        commands.iter().for_each(|command| self.propose_own(now, command, disk));
        if self.shard.is_second() {
            self.place_control();
        }
    }

    /// The part of a request that depends on the controller's observations.
    pub(super) fn balancer_request(&mut self, request: &BalancerRequest) -> Result<(), Refusal> {
        self.find(PartitionId::CONTROL)?.0.check_writable()?;
        let now_ms = self.observed_ms();
        if matches!(request, BalancerRequest::Hold) {
            self.reconciler().ok_or(Refusal::LeaderNotReady)?.hold(now_ms);
        }
        Ok(())
    }

    /// Passes this broker's report to the controller.
    pub(super) fn report_usage(&mut self, usage: Usage) {
        let (here, now_ms) = (self.options.identity.node, self.observed_ms());
        if let Some(reconciler) = self.reconciler() {
            reconciler.note_usage(here, usage, now_ms);
        } else if let Some((mut message, to)) = self.to_control_leader() {
            let size = |(id, bytes): (PartitionId, u64)| peer::ReplicaSize {
                topic_id: bytes::Bytes::copy_from_slice(id.topic.as_bytes()),
                partition: id.partition,
                bytes,
            };
            let (capacity, used) = usage.disk.map_or((0, 0), |disk| (disk.capacity, disk.used));
            let replicas = usage.replicas.into_iter().map(size).collect();
            message.usage = Some(Box::new(peer::Usage { capacity, used, replicas }));
            self.shard.send(to, peer::Class::Bulk, message);
        }
    }

    /// Takes in the report of another broker.
    pub(super) fn usage_from(&mut self, from: NodeId, usage: peer::Usage) {
        let (peer::Usage { capacity, used, replicas }, now_ms) = (usage, self.observed_ms());
        let Some(reconciler) = self.reconciler() else { return };
        let size =
            |it: &peer::ReplicaSize| Some((PartitionId::of_fields(&it.topic_id, it.partition)?, it.bytes));
        let disk = (capacity > 0).then_some(Disk { capacity, used });
        reconciler.note_usage(
            from,
            Usage { disk, replicas: replicas.iter().filter_map(size).collect() },
            now_ms,
        );
    }

    /// Handles statuses of partitions from their leaders. A move ends when its new replicas vote.
    pub(super) fn statuses(
        &mut self,
        now: Now,
        statuses: &[peer::PartitionStatus],
        disk: &mut dyn DiskSpace,
    ) {
        let Some(control) = &mut self.control else { return };
        let mut moves = Vec::new();
        for status in statuses {
            let has_loss = control.heard.note_leader(&control.catalog, status, self.shard.ticks);
            let Some(reconciler) = &mut control.reconciler else { continue };
            if has_loss {
                reconciler.note_loss();
            }
            // The leader repeats its status, and a second command for the same move has no effect.
            moves.extend(finished(&control.catalog, status).map(|id| (id, status.placement_epoch)));
        }
        // The reconciler need not wait for this command.
        if !moves.is_empty() {
            let _ = self.propose_command(now, &Command::Balancer(BalancerCommand::FinishMoves(moves)), disk);
        }
    }
}

impl Cluster for Node {
    fn leader(&self, id: PartitionId) -> Option<Leader<'_>> {
        self.live_leader(id).map(|(_, leader)| leader)
    }

    fn lost_replica(&self, id: PartitionId) -> Option<ReplicaId> {
        let control = self.control.as_ref()?;
        control.heard.lost_replica(&control.catalog, id)
    }

    fn votes_in_control(&self, node: NodeId) -> bool {
        let Some(partition) = self.partitions.get(&PartitionId::CONTROL) else { return true };
        // A dead voter must not block removals. The majority that commits `Forget` without it has stored the current voters, and
        // has longer logs from then on, so no election depends on the voters that the dead one has stored.
        let is_down = |node| self.shard.down.contains(&node);
        let Some(replica) = partition.replica().filter(|_| partition.are_voters_settled(is_down)) else {
            return true;
        };
        let voters = replica.voters();
        partition.placement().nodes.iter().any(|(replica, home)| *home == node && voters.has(replica.0))
    }

    fn replica_limit(&self) -> u64 {
        self.options.replica_limit.most
    }
}

/// The partition whose move ends with this status.
fn finished(catalog: &Catalog, status: &peer::PartitionStatus) -> Option<PartitionId> {
    let partition = PartitionId::of_fields(&status.topic_id, status.partition)?;
    let placement = catalog.placement_of(partition)?;
    let target = placement.moving.as_ref()?;
    let voters = voters_from_peer(status.voters.clone()?);
    let settled = status.settled && voters.voters_outgoing.is_empty() && voters.learners.is_empty();
    let same = voters.voters.len() == target.len()
        && target.iter().all(|(_, replica)| voters.voters.contains(&replica.0));
    let leader = target.iter().any(|(_, replica)| replica.0 == status.leader);
    // The status is older than the last change of the placement, so it does not count for the current move.
    let all: BTreeSet<u64> = placement.all().map(|(_, replica)| replica.0).collect();
    let newest = status.wanted.iter().copied().eq(target.iter().map(|(_, replica)| replica.0))
        && status.replicas.iter().copied().eq(all);
    (settled && same && leader && newest).then_some(partition)
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::TopicId;
    use caudal_broker_state::{LEVEL, NewMember, TopicSpec};
    use uuid::Uuid;

    use super::*;

    const TOPIC: TopicId = TopicId(Uuid::from_u128(9));

    fn catalog(commands: impl IntoIterator<Item = Command>) -> Catalog {
        let member = |number: i32| NewMember {
            uuid: Uuid::from_u128(number as u128),
            address: format!("n{number}:7171"),
            peer_address: format!("n{number}:7172"),
            rack: None,
            level: LEVEL,
            name: None,
        };
        let nodes = (1..=3).map(NodeId).collect();
        let spec = TopicSpec {
            id: TOPIC,
            name: "t".into(),
            partitions: vec![nodes],
            values: Default::default(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        let found = Command::Found { members: (1..=4).map(member).collect() };
        let mut catalog = Catalog::default();
        for command in [found, Command::CreateTopics { topics: vec![spec], if_not_exists: false }]
            .into_iter()
            .chain(commands)
        {
            catalog.apply(command);
        }
        catalog
    }

    /// The status of a leader that knows this placement and has these voters.
    fn word(acts_on: &Catalog, voters: &[u64]) -> peer::PartitionStatus {
        let placement = &acts_on.topic_by_id(TOPIC).unwrap().partitions[0];
        let mut replicas: Vec<u64> = placement.all().map(|(_, replica)| replica.0).collect();
        replicas.sort_unstable();
        peer::PartitionStatus {
            topic_id: bytes::Bytes::copy_from_slice(TOPIC.as_bytes()),
            leader: voters[0],
            voters: Some(peer::Voters { voters: voters.to_vec(), ..Default::default() }),
            settled: true,
            replicas,
            wanted: placement.wanted().iter().map(|(_, replica)| replica.0).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn a_move_ends_by_the_word_of_a_leader_that_acts_on_it() {
        let id = PartitionId { topic: TOPIC, partition: 0 };
        let begin = || Command::StartMove { partition: id, to: [1, 2, 4].map(NodeId).to_vec(), rate: None };
        let cancel = || Command::CancelMove { partition: id };
        let (before, moving) = (catalog([]), catalog([begin()]));
        let cancelled = catalog([begin(), cancel()]);
        let ends = |catalog: &Catalog, status: peer::PartitionStatus| finished(catalog, &status).is_some();
        // The members have replicas 1 to 4 of the control partition. The topic has 5, 6 and 7, and 8 is new.
        assert!(!ends(&before, word(&before, &[5, 6, 7])), "nothing moves");
        assert!(!ends(&moving, word(&moving, &[5, 6, 7])));
        assert!(ends(&moving, word(&moving, &[5, 6, 8])));
        assert!(ends(&cancelled, word(&cancelled, &[5, 6, 7])));
        for old in [&before, &moving] {
            assert!(!ends(&cancelled, word(old, &[5, 6, 7])), "it may have moved on since");
        }
        let waits = peer::PartitionStatus { settled: false, ..word(&moving, &[5, 6, 8]) };
        assert!(!ends(&moving, waits));
        assert!(!ends(&moving, word(&moving, &[7, 5, 6, 8])));
    }
}
