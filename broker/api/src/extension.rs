//! For the crates that extend the API with queues and `Consume` streams. Listeners must not use this module.

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId, ShardId};
use caudal_broker_base::rights::UserId;
pub use caudal_broker_node::{Expired, Release};
use caudal_broker_runtime::lifecycle::Lifecycle;
use caudal_broker_runtime::meters::groups::QueueSurvey;
use caudal_broker_runtime::net::tls::Tls;
use caudal_broker_runtime::pacing::outstanding::Outstanding;
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{GroupReply, GroupRequest, Quota, Topic, TopicValues};
use caudal_proto::rpc::Method;
use prost::Message;

use crate::access::caller::Identity;
use crate::access::headers::ForwardHeaders;
use crate::access::{Allowed, Needs};
pub use crate::budget::by_client::ByClient;
use crate::errors::{Failed, Refusal};
pub use crate::groups::heartbeat::LEAVES;
pub use crate::records::plain::is_quick as is_quick_to_decode;
pub use crate::remote::decode as decode_response;
use crate::remote::{Connections, Policy, Repeat};
pub use crate::topics::coordinators::partitions as coordinator_partitions;
pub use crate::topics::locate::identified as topic_ref_by_id;
pub use crate::topics::messages::partitions as topic_partitions;
use crate::{Boxed, RequestContext};

/// The name of a stored caller who has not logged in.
const ANONYMOUS: &str = "(anonymous)";

/// The name of a stored caller who has the cluster key.
const OPERATOR: &str = "(operator)";

/// The name of a stored caller whose user does not exist.
pub const NOBODY: &str = "(nobody)";

/// No user has this id, so it is taken for a deleted one.
const NOBODY_ID: UserId = UserId(u64::MAX);

/// The settings that a request would give a topic.
pub struct TopicChange {
    pub name: String,
    /// `None` if the request creates it.
    pub before: Option<Arc<Topic>>,
    pub after: TopicValues,
}

/// The state of queues on a broker, with the two calls that this crate makes to them.
pub trait QueueExtension: Any + Send + Sync {
    /// The errors of those topics whose new settings conflict with a queue.
    fn topic_conflicts(
        &self,
        context: &RequestContext,
        changes: Vec<TopicChange>,
    ) -> Boxed<'static, BTreeMap<String, Refusal>>;

    /// Samples the queues that this broker coordinates, and updates their health warnings.
    fn survey(&self, context: &RequestContext) -> Boxed<'static, QueueSurvey>;
}

/// What a broker keeps for the two crates. Each installs its state before the broker serves requests.
pub struct Extensions {
    pub queues: OnceLock<Arc<dyn QueueExtension>>,
    pub consume: OnceLock<Box<dyn Any + Send + Sync>>,
    /// One for each shard. Streams cancel many long polls, which must not disturb the calls of other clients.
    stream_connections: Vec<Arc<Connections>>,
}

impl Extensions {
    pub(crate) fn new(tls: &Arc<Tls>, shards: usize) -> Extensions {
        Extensions {
            queues: OnceLock::new(),
            consume: OnceLock::new(),
            stream_connections: (0..shards).map(|_| Connections::new(tls)).collect(),
        }
    }

    pub fn installed_queues(&self) -> &Arc<dyn QueueExtension> {
        self.queues.get().expect("invariant: the server has installed queues")
    }
}

/// The broker's budgets that `Consume` streams share with other requests.
pub struct ClientBudgets {
    pub responses: Arc<Outstanding>,
    /// The state of open requests and streams.
    pub streams: Arc<Outstanding>,
}

/// A handle that can also read the catalog, act for another caller, and reach the shards and other brokers.
#[derive(Clone)]
pub struct Privileged(RequestContext);

impl Deref for Privileged {
    type Target = RequestContext;

    fn deref(&self) -> &RequestContext {
        &self.0
    }
}

/// The broker's state.
impl Privileged {
    pub fn new(context: RequestContext) -> Privileged {
        Privileged(context)
    }

    /// A handle for a long stream. The client's deadline and routing headers do not apply to the calls that are made for it.
    pub fn for_stream(context: RequestContext) -> Privileged {
        let connections = Arc::clone(&context.areas.extension.stream_connections[context.shard.0 as usize]);
        let context = context.with_parts(|parts| parts.connections = connections);
        Privileged(RequestContext { forwarding: ForwardHeaders::default(), ..context })
    }

    pub fn extensions(&self) -> &Extensions {
        &self.0.areas.extension
    }

    /// What the shards publish, whatever the caller may see.
    pub fn views(&self) -> &Views {
        &self.0.views
    }

    pub fn life(&self) -> &Arc<Lifecycle> {
        &self.0.life
    }

    pub fn shard_id(&self) -> ShardId {
        self.0.shard
    }

    /// The expired records of the partitions that this broker leads. They stay until [`Privileged::release`] names them.
    pub async fn expired_records(&self) -> Vec<Expired> {
        let stats = self.0.shards.all_stats(Duration::from_millis(crate::limits::USAGE_WAIT_MS)).await;
        stats.into_iter().flat_map(|shard| shard.expired).collect()
    }

    pub fn release(&self, release: Release) {
        self.0.shards.release(release);
    }

    pub fn client_budgets(&self) -> ClientBudgets {
        let clients = &self.0.slots.clients;
        ClientBudgets { responses: Arc::clone(&clients.responses), streams: Arc::clone(&clients.streams) }
    }

    /// Waits for the caller's turn to describe groups or queues, which lasts until the result is dropped.
    pub async fn turn_to_describe(&self) -> impl Send + use<> {
        self.0.describing.take(self.0.caller.address).await
    }
}

/// Callers.
impl Privileged {
    /// `None` unless the caller has logged in as a user.
    pub fn user_id(&self) -> Option<UserId> {
        self.0.caller.login().map(|login| login.user)
    }

    /// Counts what the caller has used of a quota.
    pub fn charge_quota(&self, quota: Quota, amount: u64) {
        self.0.security.charge(&self.0.caller, quota, amount);
    }

    /// See [`RequestContext::needing`].
    pub fn needing(&self, needs: Needs) -> Privileged {
        Privileged(self.0.needing(needs))
    }

    /// The handle for what the broker does by itself.
    pub fn as_broker(&self) -> Privileged {
        Privileged(self.0.as_broker())
    }

    /// The same handle without the request's slot, so that it can outlive the request.
    pub fn without_slot(self) -> Privileged {
        Privileged(RequestContext { slot: None, ..self.0 })
    }

    /// The caller, in a form that can be stored.
    pub fn stored_caller(&self) -> String {
        self.0.caller.header()
    }

    /// The same for the caller with this name; an empty name means this handle's. It checks no permission.
    ///
    /// # Errors
    /// No user has the name.
    pub fn stored_caller_named(&self, name: &str) -> Result<String, Refusal> {
        let mut caller = self.0.caller.clone();
        caller.identity = match name {
            "" => caller.identity,
            ANONYMOUS => Identity::Anonymous,
            OPERATOR => Identity::Operator,
            NOBODY => self.0.delegated(NOBODY_ID),
            user => self.0.delegated(self.0.views.catalog().access().named(user)?.id),
        };
        Ok(caller.header())
    }

    /// The current name of a stored caller.
    pub fn name_of_stored_caller(&self, stored: &str) -> String {
        match self.0.security.forwarded(stored, std::iter::empty()).map(|caller| caller.identity) {
            None | Some(Identity::Anonymous) => ANONYMOUS.to_owned(),
            Some(Identity::Broker | Identity::Operator) => OPERATOR.to_owned(),
            Some(Identity::User(login)) => {
                let catalog = self.0.views.catalog();
                catalog.access().user(login.user).map_or(NOBODY, |user| &*user.name).to_owned()
            }
        }
    }

    /// A handle with the current permissions of a stored caller.
    ///
    /// # Errors
    /// This is not a handle of the broker itself.
    pub fn as_stored_caller(&self, stored: &str) -> Result<Privileged, Refusal> {
        self.0.as_stored_caller(stored).map(Privileged)
    }

    /// Runs `work` even if the client goes away, and records the changes that it returns in the audit trail.
    ///
    /// # Errors
    /// The work has failed or panicked.
    pub async fn audited<T, F>(&self, work: F) -> Result<T, Refusal>
    where
        T: Send + 'static,
        F: Future<Output = Result<(Option<String>, T), Refusal>> + Send + 'static,
    {
        self.0.audited(|_| work).await
    }
}

/// Coordinators and other brokers.
impl Privileged {
    /// Makes attempts at a partition's leader, `None` being this broker, and another one whenever the leader changes. `wait`
    /// limits the whole call, and `retry` the attempts after the first failure.
    ///
    /// # Errors
    /// The last attempt has failed.
    pub fn repeat_at_leader<T, F: Future<Output = Result<T, Failed>>>(
        &self,
        id: PartitionId,
        wait: Duration,
        retry: Duration,
        attempt: impl Fn(Option<NodeId>) -> F,
    ) -> impl Future<Output = Result<T, Failed>> {
        self.0.at_leader(id, Policy::new(Repeat::OnNewLeader, wait, retry), attempt)
    }

    /// Makes one call to another broker, in the caller's name.
    ///
    /// # Errors
    /// That broker rejects the request, or does not respond.
    pub fn call_broker<Q: Message + 'static, R: Message + Default>(
        &self,
        node: NodeId,
        method: Method<Q, R>,
        request: Q,
    ) -> impl Future<Output = Result<R, Failed>> {
        self.0.call_broker(node, method, request)
    }

    /// Passes a request to a coordinator partition on this broker.
    ///
    /// # Errors
    /// This broker does not lead the partition, or the coordinator rejects the request.
    pub async fn call_coordinator(
        &self,
        allowed: Allowed,
        home: PartitionId,
        request: GroupRequest,
    ) -> Result<GroupReply, Refusal> {
        self.0.shards.with(allowed).group(home, request).await
    }
}
