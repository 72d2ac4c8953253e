//! `Authenticate`: logins by SCRAM.

use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::admin::scram_mechanism;
use caudal_broker_api::errors::{Refusal, invalid};
use caudal_proto::v1;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use crate::answers::{Answers, Outlet};
use crate::call::{Reply, split};
use crate::limits::{LOGIN_MS, TOKEN_MS};
use crate::status::status;

pub(crate) fn authenticate(
    request: Request<Streaming<v1::AuthenticateRequest>>,
) -> Reply<Answers<v1::AuthenticateResponse>> {
    let (context, requests) = split(request);
    context.check_can_log_in().map_err(|refusal| status(&refusal))?;
    Ok(Response::new(Answers::of(move |outlet| async move {
        let done = timeout(Duration::from_millis(LOGIN_MS), scram(context, requests, outlet)).await;
        done.map_err(|_| status(&Refusal::TimedOut))?
    })))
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
