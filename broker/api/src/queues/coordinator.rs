//! Passes requests to a queue's coordinator, on this broker or another one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Action, Definition, Exchange, Request, Response};
use caudal_broker_state::{GroupReply, GroupRequest};
use caudal_proto::v1::{self, Reason};
use parking_lot::Mutex;
use prost::Message;
use tokio::time::{sleep, timeout};

use super::limits::{COORDINATOR_WAIT, DEFINITIONS_MAX, PATIENCE};
use crate::cluster::forward::{self, answered};
use crate::errors::{Failed, invalid, mismatched_reply};
use crate::limits::{DEAD_CHECK_MS, RELAY_PAUSE_MS};
use crate::{Boxed, RequestContext};

/// The definitions that this broker has last seen. A request names the revision, so an old one does no harm.
#[derive(Default)]
pub(super) struct Definitions(Mutex<BTreeMap<String, Arc<Definition>>>);

impl Definitions {
    pub(super) fn get(&self, name: &str) -> Option<Arc<Definition>> {
        self.0.lock().get(name).cloned()
    }

    pub(super) fn remember(&self, name: &str, definition: Definition) -> Arc<Definition> {
        let (mut known, definition) = (self.0.lock(), Arc::new(definition));
        if known.len() >= DEFINITIONS_MAX {
            known.pop_first();
        }
        known.insert(name.to_owned(), Arc::clone(&definition));
        definition
    }
}

pub(super) fn nonce() -> u64 {
    let (high, low) = uuid::Uuid::new_v4().as_u64_pair();
    high ^ low
}

/// Sends a request if it is dropped, which happens when a client goes away while it waits.
pub(super) struct Cleanup<'a> {
    context: &'a RequestContext,
    request: Option<Request>,
}

impl<'a> Cleanup<'a> {
    pub(super) fn new(context: &'a RequestContext, queue: &str, nonce: u64, action: Action) -> Cleanup<'a> {
        Cleanup { context, request: Some(Request { nonce, ..Request::new(queue, action) }) }
    }

    pub(super) fn dismiss(mut self) {
        self.request = None;
    }
}

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        if let (Some(request), Ok(runtime)) = (self.request.take(), tokio::runtime::Handle::try_current()) {
            // The handle keeps the request's slot, which bounds the number of these tasks.
            let context = self.context.clone();
            runtime.spawn(async move { context.at_coordinator(request).await });
        }
    }
}

impl RequestContext {
    /// The current definition of a queue.
    pub(super) async fn definition(&self, name: &str) -> Result<Definition, Failed> {
        let response = self.at_coordinator(Request::new(name, Action::Get(()))).await?;
        Ok(response.definition.ok_or_else(mismatched_reply)?)
    }

    /// Makes a request as the broker, and repeats it through elections. Every request to a coordinator can be repeated.
    pub(super) async fn at_coordinator(&self, request: Request) -> Result<Response, Failed> {
        let (context, mut failing_since) = (self.for_queues(), None);
        loop {
            let attempt = tokio::select! {
                biased;
                attempt = context.attempt(&request) => attempt,
                () = self.stopping(), if is_lease(&request) => return Err(Refusal::ShuttingDown.into()),
            };
            let failed = match attempt {
                // The queue was created while its absence was being confirmed.
                Ok(response) if response.outdated && request.revision == 0 => Refusal::LeaderNotReady.into(),
                Ok(response) => return Ok(response),
                Err(failed) => failed,
            };
            let error = failed.error();
            let failed = match error.reason() {
                Reason::DiskFull | Reason::Throttled => return Err(failed),
                // The client has not chosen the broker that said this.
                Reason::NotCoordinator | Reason::NotLeader | Reason::PartitionClosed => {
                    Refusal::LeaderNotReady.into()
                }
                // A stream that was reset has no reason of its own.
                Reason::Internal if matches!(failed, Failed::There(_)) => Refusal::UnknownOutcome.into(),
                _ if error.retriable => failed,
                _ => return Err(failed),
            };
            let now = self.clock.micros();
            let is_over = Duration::from_micros(now - *failing_since.get_or_insert(now)) > PATIENCE;
            if is_over || timeout(Duration::from_millis(RELAY_PAUSE_MS), self.stopping()).await.is_ok() {
                return Err(failed);
            }
        }
    }

    fn home(&self, request: &Request) -> Result<PartitionId, Refusal> {
        match request.action {
            Some(Action::List(partition) | Action::ListDead(partition)) => {
                Ok(PartitionId { topic: TopicId::GROUPS, partition })
            }
            _ => self.views.catalog().coordinator_partition(&request.queue).ok_or(Refusal::LeaderNotReady),
        }
    }

    /// The broker that coordinates a queue, if it is known.
    pub(super) fn queue_coordinator(&self, name: &str) -> Option<NodeId> {
        self.views.leader(self.views.catalog().coordinator_partition(name)?).0
    }

    async fn attempt(&self, request: &Request) -> Result<Response, Failed> {
        let home = self.home(request)?;
        let leader = self.views.leader(home).0.ok_or(Refusal::LeaderNotReady)?;
        if Some(leader) == self.views.node() {
            let response = timeout(COORDINATOR_WAIT, self.coordinate_here(request.clone())).await;
            return Ok(response.unwrap_or(Err(Refusal::TimedOut))?);
        }
        let (context, payload) = (self.for_long_poll(), request.encode_to_vec().into());
        let mut service = forward::queues(context.relay_channel(leader)?);
        let call =
            answered(service.coordinate_queue(self.forward_as_broker(v1::CoordinatorMessage { payload })));
        let replaced = async {
            while self.views.leader(home).0.is_none_or(|now| now == leader) {
                sleep(Duration::from_millis(DEAD_CHECK_MS)).await;
            }
        };
        let response = tokio::select! {
            response = timeout(COORDINATOR_WAIT, Box::pin(call)) => response.map_err(|_| Refusal::TimedOut)?,
            () = replaced => return Err(Refusal::UnknownOutcome.into()),
        };
        match response {
            Err(Failed::There(status)) if status.code() == tonic::Code::Unimplemented => {
                Err(Refusal::OldBroker { node: leader }.into())
            }
            response => Ok(Response::decode(response?.payload).map_err(|_| mismatched_reply())?),
        }
    }

    /// Serves another broker's request to a coordinator.
    ///
    /// # Errors
    /// The caller is no broker, this broker is not the coordinator, or the coordinator rejects the request.
    pub fn coordinate_queue(
        &self,
        message: v1::CoordinatorMessage,
    ) -> Boxed<'_, Result<v1::CoordinatorMessage, Refusal>> {
        Box::pin(async move {
            self.check_broker()?;
            let request =
                Request::decode(message.payload).map_err(|why| invalid("payload", why.to_string()))?;
            let context = self.for_queues();
            // Only the wait ends: the other broker may repeat the request, and must then get the same lease.
            let cancel = is_lease(&request)
                .then(|| Cleanup::new(self, &request.queue, request.nonce, Action::Cancel(())));
            let response = context.coordinate_here(request).await;
            cancel.into_iter().for_each(Cleanup::dismiss);
            Ok(v1::CoordinatorMessage { payload: response?.encode_to_vec().into() })
        })
    }

    /// For a handle of the broker itself.
    pub(super) async fn coordinate_here(&self, request: Request) -> Result<Response, Refusal> {
        let (allowed, home) = (self.check(Right::cluster(Operation::ClusterAction))?, self.home(&request)?);
        if self.views.partition(home).is_none() {
            return Err(Refusal::LeaderNotReady);
        }
        if is_lease(&request) {
            self.queues.feeders.keep_feeding(self, &request.queue);
        }
        let reply = self.shards.with(allowed).group(home, GroupRequest::Queue(Box::new(request))).await?;
        let GroupReply::Queue(mut response) = reply else { return Err(mismatched_reply()) };
        for status in &mut response.statuses {
            self.queues.feeders.report(status);
            self.queues.movers.report(status);
        }
        Ok(*response)
    }
}

fn is_lease(request: &Request) -> bool {
    matches!(request.action, Some(Action::Exchange(Exchange { lease: Some(_), .. })))
}
