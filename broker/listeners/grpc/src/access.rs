//! `AccessService`: logins by SCRAM, users and rules.

use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::scram_mechanism;
use caudal_broker_api::errors::{Refusal, invalid};
use caudal_proto::v1;
use caudal_proto::v1::access_service_server::AccessService;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use crate::answers::{Answers, Outlet};
use crate::call::{Reply, reply, split};
use crate::limits::{LOGIN_MS, TOKEN_MS};
use crate::status::status;

pub(crate) struct Access;

#[tonic::async_trait]
impl AccessService for Access {
    type AuthenticateStream = Answers<v1::AuthenticateResponse>;

    async fn authenticate(
        &self,
        request: Request<Streaming<v1::AuthenticateRequest>>,
    ) -> Reply<Self::AuthenticateStream> {
        let (context, requests) = split(request);
        context.check_can_log_in().map_err(|refusal| status(&refusal))?;
        Ok(Response::new(Answers::of(move |outlet| async move {
            let done = timeout(Duration::from_millis(LOGIN_MS), scram(context, requests, outlet)).await;
            done.map_err(|_| status(&Refusal::TimedOut))?
        })))
    }

    async fn create_user(&self, request: Request<v1::CreateUserRequest>) -> Reply<v1::CreateUserResponse> {
        let (context, request) = split(request);
        reply(context.create_user(request).await)
    }

    async fn alter_user(&self, request: Request<v1::AlterUserRequest>) -> Reply<v1::AlterUserResponse> {
        let (context, request) = split(request);
        reply(context.alter_user(request).await)
    }

    async fn delete_user(&self, request: Request<v1::DeleteUserRequest>) -> Reply<v1::DeleteUserResponse> {
        let (context, request) = split(request);
        reply(context.delete_user(request).await)
    }

    async fn list_users(&self, request: Request<v1::ListUsersRequest>) -> Reply<v1::ListUsersResponse> {
        let (context, _) = split(request);
        reply(context.list_users())
    }

    async fn create_user_key(
        &self,
        request: Request<v1::CreateUserKeyRequest>,
    ) -> Reply<v1::CreateUserKeyResponse> {
        let (context, request) = split(request);
        reply(context.create_user_key(request).await)
    }

    async fn list_user_keys(
        &self,
        request: Request<v1::ListUserKeysRequest>,
    ) -> Reply<v1::ListUserKeysResponse> {
        let (context, _) = split(request);
        reply(context.list_user_keys())
    }

    async fn revoke_user_key(
        &self,
        request: Request<v1::RevokeUserKeyRequest>,
    ) -> Reply<v1::RevokeUserKeyResponse> {
        let (context, request) = split(request);
        reply(context.revoke_user_key(request).await)
    }

    async fn alter_rules(&self, request: Request<v1::AlterRulesRequest>) -> Reply<v1::AlterRulesResponse> {
        let (context, request) = split(request);
        reply(context.alter_rules(request).await)
    }

    async fn list_rules(&self, request: Request<v1::ListRulesRequest>) -> Reply<v1::ListRulesResponse> {
        let (context, request) = split(request);
        reply(context.list_rules(&request.user))
    }

    async fn explain_access(
        &self,
        request: Request<v1::ExplainAccessRequest>,
    ) -> Reply<v1::ExplainAccessResponse> {
        let (context, request) = split(request);
        reply(context.explain_access(&request))
    }

    async fn describe_security(
        &self,
        request: Request<v1::DescribeSecurityRequest>,
    ) -> Reply<v1::DescribeSecurityResponse> {
        let (context, _) = split(request);
        Ok(Response::new(context.describe_security()))
    }
}

async fn scram(
    context: RequestContext,
    mut requests: Streaming<v1::AuthenticateRequest>,
    outlet: Outlet<v1::AuthenticateResponse>,
) -> Result<(), Status> {
    let rejected = |refusal| status(&refusal);
    let missing = || rejected(invalid("message", "SCRAM authentication requires two messages"));
    let first = requests.message().await?.ok_or_else(missing)?;
    let mechanism = scram_mechanism(&first.mechanism).map_err(rejected)?;
    let (scram, challenge) = context.begin_scram(mechanism, &first.message).map_err(rejected)?;
    outlet.put(v1::AuthenticateResponse { message: challenge.into(), ..Default::default() });
    let last = requests.message().await?.ok_or_else(missing)?;
    let (user, signature) = context.verify_scram(scram, &last.message).await.map_err(rejected)?;
    let token = context.issue_token(&user).unwrap_or_default();
    outlet.put(v1::AuthenticateResponse { message: signature.into(), token, expires_in_ms: TOKEN_MS });
    Ok(())
}
