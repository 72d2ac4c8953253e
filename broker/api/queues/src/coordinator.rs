//! Passes requests to a queue's coordinator, on this broker or another one.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, invalid, mismatched_reply};
use caudal_broker_api::extension::decode_response;
use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Action, Definition, Exchange, Request, Response};
use caudal_broker_state::{GroupReply, GroupRequest};
use caudal_proto::methods;
use caudal_proto::v1::{self, Reason};
use parking_lot::Mutex;
use prost::Message;

use super::backlogs::Resolver;
use super::limits::{COORDINATOR_WAIT, DEFINITIONS_MAX, PATIENCE};
use crate::QueueContext;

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
    context: &'a QueueContext,
    request: Option<Request>,
}

impl<'a> Cleanup<'a> {
    pub(super) fn new(context: &'a QueueContext, queue: &str, nonce: u64, action: Action) -> Cleanup<'a> {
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

impl QueueContext {
    /// The current definition of a queue.
    pub(super) async fn definition(&self, name: &str) -> Result<Definition, Failed> {
        let response = self.at_coordinator(Request::new(name, Action::Get(()))).await?;
        Ok(response.definition.ok_or_else(mismatched_reply)?)
    }

    /// The same, or `None` if the queue does not exist.
    pub(crate) async fn find_queue(&self, name: &str) -> Result<Option<Definition>, Failed> {
        match self.definition(name).await {
            Err(failed) if failed.error().reason() == Reason::UnknownQueue => Ok(None),
            found => found.map(Some),
        }
    }

    /// Makes a request as the broker, and repeats it through elections. Every request to a coordinator can be repeated.
    pub(super) async fn at_coordinator(&self, request: Request) -> Result<Response, Failed> {
        if self.home(&request).is_err() {
            self.api.wait_for_catalog(&|| self.home(&request).is_ok()).await;
        }
        let (context, home) = (self.for_queues(), self.home(&request)?);
        let attempt = |leader| context.attempt(leader, &request);
        tokio::select! {
            biased;
            response = context.api.repeat_at_leader(home, COORDINATOR_WAIT, PATIENCE, attempt) => response,
            () = self.api.stopping(), if is_lease(&request) => Err(Refusal::ShuttingDown.into()),
        }
    }

    fn home(&self, request: &Request) -> Result<PartitionId, Refusal> {
        match request.action {
            Some(Action::List(partition) | Action::ListDead(partition)) => {
                Ok(PartitionId { topic: TopicId::GROUPS, partition })
            }
            _ => self
                .api
                .views()
                .catalog()
                .coordinator_partition(&request.queue)
                .ok_or(Refusal::LeaderNotReady),
        }
    }

    /// The broker that coordinates a queue, if it is known.
    pub(super) fn queue_coordinator(&self, name: &str) -> Option<NodeId> {
        self.api.views().leader(self.api.views().catalog().coordinator_partition(name)?).0
    }

    async fn attempt(&self, leader: Option<NodeId>, request: &Request) -> Result<Response, Failed> {
        let response = match leader {
            None => self.coordinate_here(request.clone()).await.map_err(Failed::Here),
            Some(leader) => {
                let message = v1::CoordinatorMessage { payload: request.encode_to_vec().into() };
                self.api
                    .call_broker(leader, methods::COORDINATE_QUEUE, message)
                    .await
                    .and_then(|it| decode_response(it.payload))
            }
        };
        match response.as_ref().map_err(|failed| failed.error().reason()) {
            // The queue was created while its absence was being confirmed.
            Ok(response) if response.outdated && request.revision == 0 => Err(Refusal::LeaderNotReady.into()),
            // The client has not chosen the broker that said this.
            Err(Reason::NotCoordinator | Reason::NotLeader | Reason::PartitionClosed) => {
                Err(Refusal::LeaderNotReady.into())
            }
            _ => response,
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
            self.api.check_broker()?;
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
    pub(crate) async fn coordinate_here(&self, mut request: Request) -> Result<Response, Refusal> {
        let (allowed, home) =
            (self.api.check(Right::cluster(Operation::ClusterAction))?, self.home(&request)?);
        if self.api.views().partition(home).is_none() {
            return Err(Refusal::LeaderNotReady);
        }
        if is_lease(&request) {
            self.memory.feeders.keep_feeding(self, &request.queue);
        }
        let resolver = Resolver::new(self, &request);
        // Before the commit, because the mover may see a rejection before this task does.
        let replaced = self.memory.reasons.take_from(&mut request);
        let mut response =
            match self.api.call_coordinator(allowed, home, GroupRequest::Queue(Box::new(request))).await {
                Ok(GroupReply::Queue(response)) => response,
                other => {
                    self.memory.reasons.undo_all(replaced);
                    return Err(other.err().unwrap_or_else(mismatched_reply));
                }
            };
        self.memory.reasons.undo(replaced, &response.failures);
        for status in &mut response.statuses {
            self.memory.feeders.report(status);
            self.memory.movers.report(status);
            self.memory.forwarders.report(status, self);
            status.early = self.early_records(&status.name, status.definition.created_ms);
            self.memory.subscriptions.report(status, self);
            if let Some(resolver) = &resolver {
                Box::pin(resolver.resolve(status)).await;
            }
        }
        Ok(*response)
    }
}

fn is_lease(request: &Request) -> bool {
    matches!(request.action, Some(Action::Exchange(Exchange { lease: Some(_), .. })))
}
