//! `ClusterService`: describes brokers and partitions, moves replicas and leaderships.

use caudal_proto::v1;
use caudal_proto::v1::cluster_service_server::ClusterService;
use tonic::{Request, Response};

use crate::call::{Reply, reply, split};

pub(crate) struct Cluster;

#[tonic::async_trait]
impl ClusterService for Cluster {
    async fn describe_cluster(
        &self,
        request: Request<v1::DescribeClusterRequest>,
    ) -> Reply<v1::DescribeClusterResponse> {
        let (context, _) = split(request);
        Ok(Response::new(context.describe_cluster()))
    }

    async fn list_problems(
        &self,
        request: Request<v1::ListProblemsRequest>,
    ) -> Reply<v1::ListProblemsResponse> {
        let (context, request) = split(request);
        reply(context.list_problems(request.own).await)
    }

    async fn get_statistics(
        &self,
        request: Request<v1::GetStatisticsRequest>,
    ) -> Reply<v1::GetStatisticsResponse> {
        let (context, request) = split(request);
        reply(context.statistics(request).await)
    }

    async fn scrub(&self, request: Request<v1::ScrubRequest>) -> Reply<v1::ScrubResponse> {
        let (context, request) = split(request);
        reply(context.scrub(request).await)
    }

    async fn list_partitions(
        &self,
        request: Request<v1::ListPartitionsRequest>,
    ) -> Reply<v1::ListPartitionsResponse> {
        let (context, request) = split(request);
        reply(context.list_partitions(request))
    }

    async fn move_partition(
        &self,
        request: Request<v1::MovePartitionRequest>,
    ) -> Reply<v1::MovePartitionResponse> {
        let (context, request) = split(request);
        reply(context.move_partition(request).await.map(|()| v1::MovePartitionResponse {}))
    }

    async fn cancel_move(&self, request: Request<v1::CancelMoveRequest>) -> Reply<v1::CancelMoveResponse> {
        let (context, request) = split(request);
        reply(context.cancel_move(request).await.map(|()| v1::CancelMoveResponse {}))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Reply<v1::TransferLeaderResponse> {
        let (context, request) = split(request);
        reply(context.transfer_leader(request).await.map(|()| v1::TransferLeaderResponse {}))
    }

    async fn recover_partition(
        &self,
        request: Request<v1::RecoverPartitionRequest>,
    ) -> Reply<v1::RecoverPartitionResponse> {
        let (context, request) = split(request);
        reply(context.recover_partition(request).await)
    }

    async fn skip_lost_offsets(
        &self,
        request: Request<v1::SkipLostOffsetsRequest>,
    ) -> Reply<v1::SkipLostOffsetsResponse> {
        let (context, request) = split(request);
        reply(context.skip_lost_offsets(request).await)
    }

    async fn drain_node(&self, request: Request<v1::DrainNodeRequest>) -> Reply<v1::DrainNodeResponse> {
        let (context, request) = split(request);
        reply(context.drain_node(request).await.map(|()| v1::DrainNodeResponse {}))
    }

    async fn remove_node(&self, request: Request<v1::RemoveNodeRequest>) -> Reply<v1::RemoveNodeResponse> {
        let (context, request) = split(request);
        reply(context.remove_node(request).await.map(|()| v1::RemoveNodeResponse {}))
    }
}
