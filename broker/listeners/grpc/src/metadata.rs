//! `MetadataService`: the leader of each partition, and the leader's shard.

use caudal_proto::v1;
use caudal_proto::v1::metadata_service_server::MetadataService;
use tonic::Request;

use crate::call::{Reply, reply, split};

pub(crate) struct Metadata;

#[tonic::async_trait]
impl MetadataService for Metadata {
    async fn get_metadata(&self, request: Request<v1::GetMetadataRequest>) -> Reply<v1::GetMetadataResponse> {
        let (context, request) = split(request);
        reply(context.metadata(request).await)
    }
}
