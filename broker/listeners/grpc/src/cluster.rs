//! `ClusterService`: describes brokers and partitions, moves replicas and leaderships.

use caudal_proto::peer::PartitionStatus;
use caudal_proto::v1;
use caudal_proto::v1::cluster_service_server::ClusterService;
use tonic::{Request, Response, Status};

use super::forward::{answered, forwarded};
use super::status::status;
use super::{problems, recover, scrub};
use crate::api::forward::ForwardHeaders;
use crate::api::{RequestContext, forward, locate, moves};
use crate::ids::{NodeId, PartitionId, ReplicaId};
use crate::rights::{Operation, Right};
use crate::state::{Member, PartitionPlacement, Request as ControlRequest, Topic};

/// The service, on one shard's connections.
pub struct Cluster {
    pub context: RequestContext,
}

#[tonic::async_trait]
impl ClusterService for Cluster {
    async fn describe_cluster(
        &self,
        _: Request<v1::DescribeClusterRequest>,
    ) -> Result<Response<v1::DescribeClusterResponse>, Status> {
        let (context, catalog) = (&self.context, self.context.views.catalog());
        let nodes = catalog.members().map(|member| node(context, member)).collect();
        let (leader, _) = context.views.leader(PartitionId::CONTROL);
        Ok(Response::new(v1::DescribeClusterResponse {
            cluster_id: context.about.cluster.clone(),
            control_leader: leader.map(|node| node.0),
            node_id: context.node(),
            nodes,
        }))
    }

    async fn list_problems(
        &self,
        request: Request<v1::ListProblemsRequest>,
    ) -> Result<Response<v1::ListProblemsResponse>, Status> {
        let mut found = problems::here(&self.context);
        if !request.get_ref().own {
            found.extend(problems::elsewhere(&self.context).await);
        }
        Ok(Response::new(v1::ListProblemsResponse { problems: found }))
    }

    async fn scrub(&self, request: Request<v1::ScrubRequest>) -> Result<Response<v1::ScrubResponse>, Status> {
        let v1::ScrubRequest { begin, own } = *request.get_ref();
        if begin {
            self.context.serving(&request).check(Right::cluster(Operation::Alter))?;
        }
        let mut nodes = vec![scrub::here(&self.context, begin)];
        if !own {
            nodes.extend(scrub::elsewhere(&self.context, begin).await);
            nodes.sort_by_key(|node| node.node_id);
        }
        Ok(Response::new(v1::ScrubResponse { nodes }))
    }

    async fn list_partitions(
        &self,
        request: Request<v1::ListPartitionsRequest>,
    ) -> Result<Response<v1::ListPartitionsResponse>, Status> {
        let context = &self.context.serving(&request);
        let v1::ListPartitionsRequest { topic, internal } = request.into_inner();
        if !topic.is_empty() {
            locate::any_topic(context, &topic)?;
        }
        // The health of a cluster is that of all its partitions.
        let (catalog, shows_all) =
            (context.views.catalog(), context.may(Right::cluster(Operation::Describe)));
        let named = |known: &&std::sync::Arc<Topic>| match topic.is_empty() {
            true => (internal || !known.internal) && (shows_all || context.shows_topic(&known.name)),
            false => *known.name == *topic,
        };
        let states = catalog.topics().filter(named).flat_map(|topic| {
            topic
                .placements()
                .map(|(id, placement)| partition(context, topic, id, placement))
                .collect::<Vec<_>>()
        });
        Ok(Response::new(v1::ListPartitionsResponse { partitions: states.collect() }))
    }

    async fn move_partition(
        &self,
        request: Request<v1::MovePartitionRequest>,
    ) -> Result<Response<v1::MovePartitionResponse>, Status> {
        moves::begin(&self.context.serving(&request), ForwardHeaders::of(&request), request.into_inner())
            .await?;
        Ok(Response::new(v1::MovePartitionResponse {}))
    }

    async fn cancel_move(
        &self,
        request: Request<v1::CancelMoveRequest>,
    ) -> Result<Response<v1::CancelMoveResponse>, Status> {
        moves::cancel(&self.context.serving(&request), ForwardHeaders::of(&request), request.into_inner())
            .await?;
        Ok(Response::new(v1::CancelMoveResponse {}))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::TransferLeaderResponse>, Status> {
        moves::transfer(&self.context.serving(&request), ForwardHeaders::of(&request), request.into_inner())
            .await?;
        Ok(Response::new(v1::TransferLeaderResponse {}))
    }

    async fn recover_partition(
        &self,
        request: Request<v1::RecoverPartitionRequest>,
    ) -> Result<Response<v1::RecoverPartitionResponse>, Status> {
        if let Some(leader) = self.context.control_elsewhere(&request)? {
            return answered(forward::cluster(leader).recover_partition(forwarded(request))).await;
        }
        let headers = ForwardHeaders::of(&request);
        let recovered =
            recover::recover(&self.context.serving(&request), headers, request.into_inner()).await;
        recovered.map(Response::new).map_err(|refusal| status(&refusal))
    }

    async fn drain_node(
        &self,
        request: Request<v1::DrainNodeRequest>,
    ) -> Result<Response<v1::DrainNodeResponse>, Status> {
        if let Some(leader) = self.context.control_elsewhere(&request)? {
            return answered(forward::cluster(leader).drain_node(forwarded(request))).await;
        }
        let v1::DrainNodeRequest { node_id, drain } = *request.get_ref();
        moves::decide(
            &self.context.serving(&request),
            ControlRequest::Drain { node: NodeId(node_id), on: drain },
        )
        .await?;
        Ok(Response::new(v1::DrainNodeResponse {}))
    }

    async fn remove_node(
        &self,
        request: Request<v1::RemoveNodeRequest>,
    ) -> Result<Response<v1::RemoveNodeResponse>, Status> {
        if let Some(leader) = self.context.control_elsewhere(&request)? {
            return answered(forward::cluster(leader).remove_node(forwarded(request))).await;
        }
        let v1::RemoveNodeRequest { node_id, validate_only } = *request.get_ref();
        moves::decide(
            &self.context.serving(&request),
            ControlRequest::RemoveNode { node: NodeId(node_id), validate_only },
        )
        .await?;
        Ok(Response::new(v1::RemoveNodeResponse {}))
    }
}

fn node(context: &RequestContext, member: &Member) -> v1::NodeDescription {
    let catalog = context.views.catalog();
    let topics = catalog.topics().filter(|topic| !topic.is_control());
    let (mut leaders, mut replicas) = (0, 0);
    for (id, placement) in topics.flat_map(|topic| topic.placements()) {
        replicas += u32::from(placement.all().any(|(home, _)| home == member.id));
        leaders += u32::from(context.views.leader(id).0 == Some(member.id));
    }
    v1::NodeDescription {
        node_id: member.id.0,
        address: member.address.clone(),
        peer_address: member.peer_address.clone(),
        rack: member.rack.clone().unwrap_or_default(),
        up: context.views.is_up(member.id),
        draining: member.draining,
        removing: member.removing,
        leaders,
        replicas,
    }
}

fn partition(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
    placement: &PartitionPlacement,
) -> v1::PartitionState {
    let (leader, epoch) = context.views.leader(id);
    let (view, told) = (context.views.partition(id), context.views.status(id));
    let high_watermark = match (&view, &told) {
        (Some(view), _) => view.high_watermark().0,
        (None, Some(told)) => told.high_watermark,
        (None, None) => 0,
    };
    let closed = view.and_then(|view| view.state().closed.clone());
    let replicas = placement.all().map(|(node, replica)| {
        let (voter, in_step) = voter_and_in_step(told.as_ref(), replica, leader.is_some());
        v1::ReplicaState { node_id: node.0, replica_id: replica.0, voter, in_step }
    });
    v1::PartitionState {
        topic: topic.name.to_string(),
        partition: id.partition,
        leader_node: leader.map(|node| node.0),
        leader_epoch: locate::epoch(epoch),
        replicas: replicas.collect(),
        high_watermark,
        moving_to: placement.moving.iter().flatten().map(|(node, _)| node.0).collect(),
        closed: closed.map_or(String::new(), |why| why.to_string()),
    }
}

/// Whether a replica votes and is in step, by its leader's status. A new leader sends one within a second; until then the
/// replica counts as in step.
fn voter_and_in_step(told: Option<&PartitionStatus>, replica: ReplicaId, led: bool) -> (bool, bool) {
    match told {
        Some(told) => {
            let voters = told.voters.clone().unwrap_or_default();
            let votes = voters.voters.contains(&replica.0) || voters.voters_outgoing.contains(&replica.0);
            let known = votes || voters.learners.contains(&replica.0);
            (votes, known && !told.behind.contains(&replica.0))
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
            voters: Some(caudal_proto::peer::Voters {
                voters: vec![1, 2],
                learners: vec![3],
                ..Default::default()
            }),
            behind: vec![2],
            ..PartitionStatus::default()
        };
        let of = |replica| voter_and_in_step(Some(&told), ReplicaId(replica), false);
        assert_eq!(
            (of(1), of(2), of(3), of(4)),
            ((true, true), (true, false), (false, true), (false, false))
        );
        assert_eq!(voter_and_in_step(None, ReplicaId(1), true), (true, true));
        assert_eq!(voter_and_in_step(None, ReplicaId(1), false), (false, false));
    }
}
