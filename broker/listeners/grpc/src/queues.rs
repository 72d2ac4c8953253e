//! `QueueService`.

use caudal_proto::v1;
use caudal_proto::v1::queue_service_server::QueueService;
use tonic::Request;

use crate::call::{Reply, reply, split};

pub(crate) struct Queues;

#[tonic::async_trait]
impl QueueService for Queues {
    async fn create_queue(&self, request: Request<v1::CreateQueueRequest>) -> Reply<v1::Queue> {
        let (context, request) = split(request);
        reply(context.create_queue(request).await)
    }

    async fn alter_queue(&self, request: Request<v1::AlterQueueRequest>) -> Reply<v1::Queue> {
        let (context, request) = split(request);
        reply(context.alter_queue(request).await)
    }

    async fn delete_queue(&self, request: Request<v1::DeleteQueueRequest>) -> Reply<v1::Queue> {
        let (context, request) = split(request);
        reply(context.delete_queue(request).await)
    }

    async fn list_queues(&self, request: Request<v1::ListQueuesRequest>) -> Reply<v1::ListQueuesResponse> {
        let (context, request) = split(request);
        reply(context.list_queues(request).await)
    }

    async fn describe_queue(
        &self,
        request: Request<v1::DescribeQueueRequest>,
    ) -> Reply<v1::QueueDescription> {
        let (context, request) = split(request);
        reply(context.describe_queue(request).await)
    }

    async fn seek_queue(&self, request: Request<v1::SeekQueueRequest>) -> Reply<v1::SeekGroupResponse> {
        let (context, request) = split(request);
        reply(context.seek_queue(request).await)
    }

    async fn receive(&self, request: Request<v1::ReceiveRequest>) -> Reply<v1::ReceiveResponse> {
        let (context, request) = split(request);
        reply(context.receive(request).await.map(|received| received.response))
    }

    async fn settle(&self, request: Request<v1::SettleRequest>) -> Reply<v1::SettleResponse> {
        let (context, request) = split(request);
        reply(context.settle(request).await)
    }

    async fn coordinate_queue(
        &self,
        request: Request<v1::CoordinatorMessage>,
    ) -> Reply<v1::CoordinatorMessage> {
        let (context, request) = split(request);
        reply(context.coordinate_queue(request).await)
    }
}
