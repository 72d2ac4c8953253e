//! `TransferService`: imports, and the export of credentials.

use caudal_proto::v1;
use caudal_proto::v1::transfer_service_server::TransferService;
use tonic::Request;

use crate::call::{Reply, reply, split};

pub(crate) struct Transfer;

#[tonic::async_trait]
impl TransferService for Transfer {
    async fn import(&self, request: Request<v1::ImportRequest>) -> Reply<v1::ImportResponse> {
        let (context, request) = split(request);
        reply(context.import(request).await)
    }

    async fn import_offsets(
        &self,
        request: Request<v1::ImportOffsetsRequest>,
    ) -> Reply<v1::CommitOffsetsResponse> {
        let (context, request) = split(request);
        reply(context.import_offsets(request).await)
    }

    async fn list_imports(&self, request: Request<v1::ListImportsRequest>) -> Reply<v1::ListImportsResponse> {
        let (context, request) = split(request);
        reply(context.list_imports(request))
    }

    async fn export_credentials(
        &self,
        request: Request<v1::ExportCredentialsRequest>,
    ) -> Reply<v1::ExportCredentialsResponse> {
        let (context, _) = split(request);
        reply(context.export_credentials().await)
    }
}
