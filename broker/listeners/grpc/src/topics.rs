//! `TopicService`: topics and their configuration.

use caudal_proto::v1;
use caudal_proto::v1::topic_service_server::TopicService;
use tonic::{Request, Response, Status};

use super::describe;
use super::status::status;
use crate::api::forward::ForwardHeaders;
use crate::api::{RequestContext, topics, trim};

/// The service, on one shard's connections.
pub struct Topics {
    pub context: RequestContext,
}

#[tonic::async_trait]
impl TopicService for Topics {
    async fn create_topics(
        &self,
        request: Request<v1::CreateTopicsRequest>,
    ) -> Result<Response<v1::CreateTopicsResponse>, Status> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(topics::create(&context, headers, request.into_inner()).await?))
    }

    async fn delete_topics(
        &self,
        request: Request<v1::DeleteTopicsRequest>,
    ) -> Result<Response<v1::DeleteTopicsResponse>, Status> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(topics::delete(&context, headers, request.into_inner()).await?))
    }

    async fn list_topics(
        &self,
        request: Request<v1::ListTopicsRequest>,
    ) -> Result<Response<v1::ListTopicsResponse>, Status> {
        Ok(Response::new(describe::list(&self.context.serving(&request), request.into_inner().internal)))
    }

    async fn describe_topics(
        &self,
        request: Request<v1::DescribeTopicsRequest>,
    ) -> Result<Response<v1::DescribeTopicsResponse>, Status> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        let described = describe::describe(&context, headers, &request.get_ref().names).await;
        described.map(Response::new).map_err(|refusal| status(&refusal))
    }

    async fn alter_topics(
        &self,
        request: Request<v1::AlterTopicsRequest>,
    ) -> Result<Response<v1::AlterTopicsResponse>, Status> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(topics::alter(&context, headers, request.into_inner()).await?))
    }

    async fn add_partitions(
        &self,
        request: Request<v1::AddPartitionsRequest>,
    ) -> Result<Response<v1::AddPartitionsResponse>, Status> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(topics::add_partitions(&context, headers, request.into_inner()).await?))
    }

    async fn trim_topic(
        &self,
        request: Request<v1::TrimTopicRequest>,
    ) -> Result<Response<v1::TrimTopicResponse>, Status> {
        let headers = ForwardHeaders::of(&request);
        trim::trim(&self.context.serving(&request), &headers, request.into_inner())
            .await
            .map(Response::new)
            .map_err(|refusal| status(&refusal))
    }
}
