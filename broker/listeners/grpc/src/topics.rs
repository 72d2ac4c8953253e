//! `TopicService`: topics and their configuration.

use caudal_proto::v1;
use caudal_proto::v1::topic_service_server::TopicService;
use tonic::{Request, Response};

use crate::call::{Reply, reply, split};

pub(crate) struct Topics;

#[tonic::async_trait]
impl TopicService for Topics {
    async fn create_topics(
        &self,
        request: Request<v1::CreateTopicsRequest>,
    ) -> Reply<v1::CreateTopicsResponse> {
        let (context, request) = split(request);
        reply(context.create_topics(request).await)
    }

    async fn delete_topics(
        &self,
        request: Request<v1::DeleteTopicsRequest>,
    ) -> Reply<v1::DeleteTopicsResponse> {
        let (context, request) = split(request);
        reply(context.delete_topics(request).await)
    }

    async fn list_topics(&self, request: Request<v1::ListTopicsRequest>) -> Reply<v1::ListTopicsResponse> {
        let (context, request) = split(request);
        Ok(Response::new(context.list_topics(request.internal)))
    }

    async fn describe_topics(
        &self,
        request: Request<v1::DescribeTopicsRequest>,
    ) -> Reply<v1::DescribeTopicsResponse> {
        let (context, request) = split(request);
        reply(context.describe_topics(&request.names).await)
    }

    async fn alter_topics(&self, request: Request<v1::AlterTopicsRequest>) -> Reply<v1::AlterTopicsResponse> {
        let (context, request) = split(request);
        reply(context.alter_topics(request).await)
    }

    async fn add_partitions(
        &self,
        request: Request<v1::AddPartitionsRequest>,
    ) -> Reply<v1::AddPartitionsResponse> {
        let (context, request) = split(request);
        reply(context.add_partitions(request).await)
    }

    async fn get_topic_annotations(
        &self,
        request: Request<v1::GetTopicAnnotationsRequest>,
    ) -> Reply<v1::GetTopicAnnotationsResponse> {
        let (context, request) = split(request);
        reply(context.topic_annotations(&request.names))
    }

    async fn annotate_topic(
        &self,
        request: Request<v1::AnnotateTopicRequest>,
    ) -> Reply<v1::AnnotateTopicResponse> {
        let (context, request) = split(request);
        reply(context.annotate_topic(request).await)
    }

    async fn trim_topic(&self, request: Request<v1::TrimTopicRequest>) -> Reply<v1::TrimTopicResponse> {
        let (context, request) = split(request);
        reply(context.trim_topic(request).await)
    }
}
