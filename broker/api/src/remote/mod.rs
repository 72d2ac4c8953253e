//! Calls other brokers. Only this module chooses connections, stops waiting for a response, and repeats a call.
//!
//! | to call | use |
//! |---|---|
//! | the leader of one partition | [`RequestContext::forward`], [`RequestContext::at_leader`] |
//! | the leaders of many partitions | [`Leaders`] |
//! | particular brokers | [`RequestContext::query`], [`RequestContext::query_others`] |
//! | the broker that a client names | [`RequestContext::pass_call`] |
//!
//! # Invariants
//! * A request takes one hop, and names its caller, whose permissions the other broker checks.
//! * A write that may have arrived is repeated only if that is harmless. Otherwise it fails with `UnknownOutcome`.
//! * A client that cancels a write of records, or whose deadline passes, does not cancel the attempt that is in progress.

mod connections;
mod leaders;
pub(crate) mod outages;
pub(crate) mod passage;

use std::convert::identity;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_state::Member;
use caudal_proto::methods;
use caudal_proto::rpc::{self, Call, Idempotency, Method};
use futures_util::future::join_all;
use prost::Message;
use tokio::time::timeout;
use tonic::metadata::MetadataMap;

pub(crate) use self::connections::Connections;
pub(crate) use self::leaders::{Leaders, Policy, Repeat};
use crate::access::headers::TIMEOUT;
use crate::errors::{Failed, Refusal};
use crate::limits::{FORWARD_MS, QUERY_MS};
use crate::{Boxed, RequestContext};

impl RequestContext {
    /// The response of a partition's leader; `None` if this broker is or becomes the leader, and must serve the request.
    pub(crate) async fn forward<Q: Message + Clone + 'static, R: Message + Default>(
        &self,
        id: PartitionId,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<Option<R>, Failed> {
        self.forward_call(id, method.call(request.clone())).await?.map(decode).transpose()
    }

    /// As [`RequestContext::forward`], for a call whose fields determine whether it may be repeated.
    pub(crate) fn forward_call(
        &self,
        id: PartitionId,
        call: Call,
    ) -> Boxed<'_, Result<Option<Bytes>, Failed>> {
        Box::pin(async move {
            let call = &call;
            let is_ready = || self.views.partition(id).is_some_and(|view| view.state().ready);
            let first = self.views.leader(id).0;
            let leads = first.is_some() && first == self.views.node();
            if is_ready() || (leads && (self.forwarding.forwarded || !is_read(call))) {
                return Ok(None);
            }
            if self.forwarding.forwarded {
                return Err(Refusal::LeaderNotReady.into());
            }
            let attempt = |other| async move {
                let Some(leader) = other else {
                    let is_closed =
                        self.views.partition(id).is_some_and(|view| view.state().closed.is_some());
                    return (is_ready() || is_closed)
                        .then_some(Ok(None))
                        .ok_or(Refusal::LeaderNotReady.into());
                };
                match self.send(leader, call).await {
                    // Without an election the cause may last, and the client must learn it before its own timeout hides it.
                    Err(rejection @ Failed::There(_)) if other == first && !is_read(call) => {
                        Ok(Err(rejection))
                    }
                    response => response.map(|response| Ok(Some(response))),
                }
            };
            let outcome =
                self.at_leader(id, Policy::forward(Repeat::of(call)), attempt).await.and_then(identity);
            if id == PartitionId::CONTROL { outcome.map_err(Failed::of_controller) } else { outcome }
        })
    }

    /// Whether another broker has sent this request.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.forwarding.forwarded
    }

    /// Calls a broker once, for a response that the caller can do without. Waits briefly, and not at all for a dead broker.
    pub(crate) async fn query<Q: Message + 'static, R: Message + Default>(
        &self,
        node: NodeId,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Failed> {
        self.query_within(QUERY_MS, node, method, request).await
    }

    /// As [`RequestContext::query`], for a response that takes longer.
    pub(crate) async fn query_within<Q: Message + 'static, R: Message + Default>(
        &self,
        wait_ms: u64,
        node: NodeId,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Failed> {
        let calling = outages::unless(|| self.is_dead(node), self.call_broker(node, method, request));
        let response = timeout(Duration::from_millis(wait_ms), calling).await;
        response.ok().flatten().unwrap_or(Err(Refusal::TimedOut.into()))
    }

    /// Queries the other brokers that `filter` accepts. Returns their responses, or why they are missing, in the order of ids.
    pub(crate) async fn query_others<Q: Message + Clone + 'static, R: Message + Default>(
        &self,
        method: Method<Q, R>,
        request: &Q,
        filter: impl Fn(&Member) -> bool,
    ) -> Vec<(NodeId, Result<R, Failed>)> {
        let mut others = self.brokers();
        others.retain(|member| member.id.0 != self.node() && filter(member));
        let query = |it: Member| async move { (it.id, self.query(it.id, method, request.clone()).await) };
        join_all(others.into_iter().map(query)).await
    }

    /// Why a query has failed, as a statement about its broker.
    pub(crate) fn why_missing(&self, node: NodeId, failed: &Failed) -> String {
        match failed {
            Failed::There(status) => status.message(),
            Failed::Here(Refusal::OldBroker { .. }) => "its release does not support this: upgrade it",
            _ if self.views.has_broken_link_to(node) => "the link to it does not work",
            _ if self.is_up(node) => "it does not respond",
            _ => "it is down",
        }
        .to_owned()
    }

    /// One attempt without a deadline, for [`Leaders`] and [`RequestContext::at_leader`] to supervise.
    pub(crate) async fn call_broker<Q: Message + 'static, R: Message + Default>(
        &self,
        node: NodeId,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Failed> {
        // Boxed: most requests that could make this call are served here.
        decode(Box::pin(self.send(node, &method.call(request))).await?)
    }

    async fn send(&self, node: NodeId, call: &Call) -> Result<Bytes, Failed> {
        let member = self.views.catalog().member(node).cloned().ok_or(Refusal::LeaderNotReady)?;
        let headers = self.forwarding.for_caller(&self.caller, self.cluster_id());
        if call.method == methods::PRODUCE.info {
            return self.send_detached(member, call.clone(), headers).await;
        }
        self.connections.send(&member, self.shard, call, headers).await
    }

    /// Sends a call that outlives its caller. Too many cancellations would close the connection, and the outcome of every other
    /// client's write on it would be unknown.
    async fn send_detached(
        &self,
        member: Member,
        call: Call,
        mut headers: MetadataMap,
    ) -> Result<Bytes, Failed> {
        headers.remove(TIMEOUT);

        // The handle keeps the request's slot, so abandoned calls still count against their client.
        let context = self.clone();
        let attempt = tokio::spawn(async move {
            let sending = context.connections.send(&member, context.shard, &call, headers);
            let sending = outages::unless(|| context.is_dead(member.id), sending);
            timeout(Duration::from_millis(FORWARD_MS), sending).await.ok().flatten()
        });
        attempt.await.ok().flatten().unwrap_or(Err(Refusal::UnknownOutcome.into()))
    }
}

/// Decodes another broker's response.
///
/// # Errors
/// It is malformed.
pub fn decode<R: Message + Default>(response: Bytes) -> Result<R, Failed> {
    rpc::decode(response).map_err(|status| Refusal::Internal { why: status.message().to_owned() }.into())
}

fn is_read(call: &Call) -> bool {
    call.method.idempotency == Idempotency::NoSideEffects
}
