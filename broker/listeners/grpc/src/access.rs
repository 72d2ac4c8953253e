//! `AccessService`: logins by SCRAM, users and rules.

use std::sync::Arc;
use std::time::Duration;

use caudal_proto::v1;
use caudal_proto::v1::access_service_server::AccessService;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use super::answers::{Answers, Outlet};
use crate::api::forward::ForwardHeaders;
use crate::api::{RequestContext, locate, rules, users};
use crate::limits::{LOGIN_MS, TOKEN_MS};
use crate::refusal::Refusal;
use crate::runtime::tls::{Mode, Tls};

/// The service, on one shard's connections.
pub struct Access {
    pub context: RequestContext,
    pub tls: Arc<Tls>,
    /// Where Kafka's clients reach the brokers.
    pub kafka_addresses: Box<dyn Fn() -> Vec<String> + Send + Sync>,
}

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl AccessService for Access {
    type AuthenticateStream = Answers<v1::AuthenticateResponse>;

    async fn authenticate(
        &self,
        request: Request<Streaming<v1::AuthenticateRequest>>,
    ) -> Answer<Self::AuthenticateStream> {
        let (context, requests) = (self.context.serving(&request), request.into_inner());
        context.security.check_can_log_in(&context.caller)?;
        Ok(Response::new(Answers::of(move |outlet| async move {
            let done = timeout(Duration::from_millis(LOGIN_MS), scram(context, requests, outlet)).await;
            done.map_err(|_| Refusal::TimedOut)?
        })))
    }

    async fn create_user(&self, request: Request<v1::CreateUserRequest>) -> Answer<v1::CreateUserResponse> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(users::create(&context, headers, request.into_inner()).await?))
    }

    async fn alter_user(&self, request: Request<v1::AlterUserRequest>) -> Answer<v1::AlterUserResponse> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(users::alter(&context, headers, request.into_inner()).await?))
    }

    async fn delete_user(&self, request: Request<v1::DeleteUserRequest>) -> Answer<v1::DeleteUserResponse> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(users::delete(&context, headers, request.into_inner()).await?))
    }

    async fn list_users(&self, request: Request<v1::ListUsersRequest>) -> Answer<v1::ListUsersResponse> {
        let context = self.context.serving(&request);
        let users = users::access(&context)?.users().map(|user| users::description(&context, user)).collect();
        Ok(Response::new(v1::ListUsersResponse { users }))
    }

    async fn alter_rules(&self, request: Request<v1::AlterRulesRequest>) -> Answer<v1::AlterRulesResponse> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        Ok(Response::new(rules::alter(&context, headers, request.into_inner()).await?))
    }

    async fn list_rules(&self, request: Request<v1::ListRulesRequest>) -> Answer<v1::ListRulesResponse> {
        Ok(Response::new(rules::list(&self.context.serving(&request), &request.get_ref().user)?))
    }

    async fn explain_access(
        &self,
        request: Request<v1::ExplainAccessRequest>,
    ) -> Answer<v1::ExplainAccessResponse> {
        Ok(Response::new(rules::explain(&self.context.serving(&request), request.get_ref())?))
    }

    async fn describe_security(
        &self,
        request: Request<v1::DescribeSecurityRequest>,
    ) -> Answer<v1::DescribeSecurityResponse> {
        let context = self.context.serving(&request);
        Ok(Response::new(v1::DescribeSecurityResponse {
            node_id: context.node(),
            authorities: self.tls.authorities(),
            required: context.security.mode == Mode::Required,
            plaintext_peers: u32::try_from(self.tls.plaintext_peers()).unwrap_or(u32::MAX),
            tolerated: context.security.tolerated(),
            caller: context.security.name(&context.caller.identity),
            revision: context.views.catalog().revision(),
            kafka_addresses: (self.kafka_addresses)(),
        }))
    }
}

async fn scram(
    context: RequestContext,
    mut requests: Streaming<v1::AuthenticateRequest>,
    outlet: Outlet<v1::AuthenticateResponse>,
) -> Result<(), Status> {
    let (security, caller) = (&context.security, &context.caller);
    let missing = || locate::invalid("message", "a login by SCRAM has two");
    let first = requests.message().await?.ok_or_else(missing)?;
    let (scram, challenge) =
        security.begin_scram(caller, users::mechanism(&first.mechanism)?, &first.message)?;
    outlet.put(v1::AuthenticateResponse { message: challenge.into(), ..Default::default() });
    let last = requests.message().await?.ok_or_else(missing)?;
    let (identity, signature) = security.by_scram(caller, scram, &last.message).await?;
    let token = security.token(&identity).unwrap_or_default();
    outlet.put(v1::AuthenticateResponse { message: signature.into(), token, expires_in_ms: TOKEN_MS });
    Ok(())
}
