//! Describes the brokers, the partitions and the control partition's quorum.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_runtime::health::demotion::cause_name;
use caudal_broker_runtime::host::process;
use caudal_broker_runtime::host::process::DiskReading;
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{LEVEL, Member, MoveReason, PartitionPlacement, Pin, Topic};
use caudal_proto::peer::{PartitionStatus, Voters};
use caudal_proto::v1;

use super::balancer::{reason_name, required_replicas};
use crate::RequestContext;
use crate::topics::locate;

/// The replicas of the control partition.
#[derive(Debug)]
pub struct Quorum {
    pub leader: NodeId,
    pub leader_epoch: i32,
    pub high_watermark: i64,
    /// Each with whether it is in sync.
    pub voters: Vec<(NodeId, bool)>,
    pub learners: Vec<(NodeId, bool)>,
}

/// A replica on this broker.
#[derive(Debug)]
pub struct LocalReplica {
    pub topic: Arc<str>,
    pub partition: i32,
    pub bytes: u64,
    /// How far its high watermark is behind the one that its leader reports.
    pub lag: i64,
}

impl RequestContext {
    /// Every broker, with the number of its replicas and leaderships.
    pub fn describe_cluster(&self) -> v1::DescribeClusterResponse {
        v1::DescribeClusterResponse {
            cluster_id: self.about.cluster.clone(),
            control_leader: self.views.reported_leader(PartitionId::CONTROL).0.map(|node| node.0),
            node_id: self.node(),
            nodes: self.views.catalog().members().map(|member| node(self, member)).collect(),
            format_level: self.views.catalog().level_in_use(),
            supported_format_level: self.views.catalog().level().min(LEVEL),
            node_format_level: LEVEL,
        }
    }

    /// The state of one topic's partitions, or of all that the caller may see.
    ///
    /// # Errors
    /// The topic does not exist, or the caller may not see it.
    pub fn list_partitions(
        &self,
        request: v1::ListPartitionsRequest,
    ) -> Result<v1::ListPartitionsResponse, Refusal> {
        let v1::ListPartitionsRequest { topic, internal } = request;
        if !topic.is_empty() {
            self.any_topic(&topic)?;
        }
        // The health of a cluster is that of all its partitions.
        let (catalog, shows_all) = (self.views.catalog(), self.may(Right::cluster(Operation::Describe)));
        let named = |known: &&Arc<Topic>| match topic.is_empty() {
            true => (internal || !known.internal) && (shows_all || self.shows_topic(&known.name)),
            false => *known.name == *topic,
        };
        let states = catalog.topics().filter(named).flat_map(|topic| {
            topic.placements().map(|(id, placement)| partition(self, topic, id, placement))
        });
        Ok(v1::ListPartitionsResponse { partitions: states.collect() })
    }

    /// `None` if the control partition has no leader, or the leader has not reported yet.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster.
    pub fn quorum(&self) -> Result<Option<Quorum>, Refusal> {
        self.on_cluster().map(|_| quorum(&self.views))
    }

    /// The replicas on this broker, except those of internal topics.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster.
    pub fn local_replicas(&self) -> Result<Vec<LocalReplica>, Refusal> {
        self.on_cluster()?;
        let catalog = self.views.catalog();
        let is_listed = |id: PartitionId| catalog.topic_by_id(id.topic).is_some_and(|topic| !topic.internal);
        let replicas = self.views.all().into_iter().filter(|view| is_listed(view.id)).map(|view| {
            let reported = self.views.status(view.id).map_or(0, |status| status.high_watermark);
            LocalReplica {
                topic: Arc::clone(&view.topic),
                partition: view.id.partition,
                bytes: view.reader().map_or(0, |reader| reader.bytes()) + self.views.discarded.of(view.id),
                lag: (reported - view.high_watermark().0).max(0),
            }
        });
        Ok(replicas.collect())
    }

    /// The size and the free space of the data directory's file system, if they can be read.
    pub async fn disk_usage(&self) -> Option<DiskReading> {
        let directory = self.about.data_dir.clone();
        // This takes long if the disk does.
        self.readers.run(move || process::disk(&directory)).await.ok().flatten()
    }
}

fn quorum(views: &Views) -> Option<Quorum> {
    let (leader, term) = views.reported_leader(PartitionId::CONTROL);
    let control = views.topic_by_id(PartitionId::CONTROL.topic)?;
    let homes: Vec<_> = control.partitions.iter().flat_map(|at| at.all()).collect();
    let status = match (views.status(PartitionId::CONTROL), &homes[..]) {
        (Some(status), _) => status,
        // A single replica sends no status.
        (None, [(_, only)]) => PartitionStatus {
            high_watermark: views.partition(PartitionId::CONTROL)?.high_watermark().0,
            voters: Some(Voters { voters: vec![only.0], ..Voters::default() }),
            ..PartitionStatus::default()
        },
        (None, _) => return None,
    };
    let replicas = |ids: &[u64]| {
        let known = homes.iter().filter(|(_, replica)| ids.contains(&replica.0));
        known
            .map(|(node, replica)| (*node, views.is_up(*node) && !status.behind.contains(&replica.0)))
            .collect()
    };
    let voters = status.voters.clone().unwrap_or_default();
    Some(Quorum {
        leader: leader?,
        leader_epoch: locate::epoch(term),
        high_watermark: status.high_watermark,
        voters: replicas(&voters.voters),
        learners: replicas(&voters.learners),
    })
}

fn node(context: &RequestContext, member: &Member) -> v1::NodeDescription {
    let catalog = context.views.catalog();
    let topics = catalog.topics().filter(|topic| !topic.is_control());
    let (mut leaders, mut replicas) = (0, 0);
    let placements = topics.flat_map(|topic| topic.placements());
    for (id, _) in placements.filter(|(_, placement)| placement.replica_on(member.id).is_some()) {
        replicas += 1;
        leaders += u32::from(context.views.reported_leader(id).0 == Some(member.id));
    }
    let standing = context.views.standing(member.id);
    v1::NodeDescription {
        node_id: member.id.0,
        address: member.address.clone(),
        peer_address: member.peer_address.clone(),
        rack: member.rack.clone().unwrap_or_default(),
        up: context.views.is_running(member.id),
        demotion: cause_name(standing).unwrap_or_default().to_owned(),
        recovering: standing.is_recovering,
        draining: member.draining,
        removing: member.removing,
        leaders,
        replicas,
        name: member.name.clone().unwrap_or_default(),
        replaced_by: member.replaced_by.map(|node| node.0),
        supported_format_level: if member.has_announced() { member.level } else { 0 },
    }
}

fn partition(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
    placement: &PartitionPlacement,
) -> v1::PartitionState {
    let (leader, epoch) = context.views.reported_leader(id);
    let (view, told) = (context.views.partition(id), context.views.status(id));
    let high_watermark = match (&view, &told) {
        (Some(view), _) => view.high_watermark().0,
        (None, Some(told)) => told.high_watermark,
        (None, None) => 0,
    };
    let bytes = view.as_ref().and_then(|view| view.reader()).map_or(0, |reader| reader.bytes());
    let closed = view.and_then(|view| view.state().closed.clone());
    let replicas = required_replicas(placement, told.as_ref()).into_iter().map(|(node, replica)| {
        let (voter, in_step) = voter_and_in_step(told.as_ref(), replica, leader.is_some());
        let in_step = in_step && context.views.is_running(node);
        v1::ReplicaState { node_id: node.0, replica_id: replica.0, voter, in_step }
    });
    let target: Vec<i32> = placement.moving.iter().flatten().map(|(node, _)| node.0).collect();
    let move_reason = if target.is_empty() { "" } else { reason_name(placement.reason) };
    // Any `moving_to` makes the cluster unhealthy, and balancing must not.
    let (moving_to, balancing_to) =
        if placement.reason.is_balancing() { (Vec::new(), target) } else { (target, Vec::new()) };
    let pin = match placement.pin {
        Pin::Nothing => "",
        Pin::Leader => "leader",
        Pin::Replicas => "replicas",
    };
    v1::PartitionState {
        topic: topic.name.to_string(),
        partition: id.partition,
        leader_node: leader.map(|node| node.0),
        leader_epoch: locate::epoch(epoch),
        replicas: replicas.collect(),
        high_watermark,
        moving_to,
        closed: closed.map_or(String::new(), |why| why.to_string()),
        bytes: Some(bytes),
        // `caudal cluster rebalance` adopts and cancels every move that has a rate.
        move_bytes_per_second: placement.move_rate.filter(|_| placement.reason == MoveReason::Manual),
        balancing_to,
        move_reason: move_reason.to_owned(),
        pin: pin.to_owned(),
    }
}

/// Whether a replica votes and is in step, by its leader's status. A new leader sends one within a second; until then the
/// replica counts as in step. Without a leader, the status is outdated, and no replica is.
fn voter_and_in_step(told: Option<&PartitionStatus>, replica: ReplicaId, led: bool) -> (bool, bool) {
    match told {
        Some(told) => {
            let voters = told.voters.clone().unwrap_or_default();
            let votes = voters.voters.contains(&replica.0) || voters.voters_outgoing.contains(&replica.0);
            let known = votes || voters.learners.contains(&replica.0);
            (votes, led && known && !told.behind.contains(&replica.0))
        }
        None => (led, led),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_stands_as_its_leader_says() {
        let told = PartitionStatus {
            voters: Some(Voters { voters: vec![1, 2], learners: vec![3], ..Default::default() }),
            behind: vec![2],
            ..PartitionStatus::default()
        };
        let of = |replica| voter_and_in_step(Some(&told), ReplicaId(replica), true);
        assert_eq!(
            (of(1), of(2), of(3), of(4)),
            ((true, true), (true, false), (false, true), (false, false))
        );
        assert_eq!(voter_and_in_step(Some(&told), ReplicaId(1), false), (true, false));
        assert_eq!(voter_and_in_step(None, ReplicaId(1), true), (true, true));
        assert_eq!(voter_and_in_step(None, ReplicaId(1), false), (false, false));
    }
}
